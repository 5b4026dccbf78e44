import { ActionIcon } from '@mantine/core';
import { useTimeout } from '@mantine/hooks';
import { IconCheck, IconCopy } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import { copyText } from '~/format/export';
import { formatCount } from '~/format/units';
import { t } from '~/state/language';
import { Note } from './Loaded';

const MAX_SHOWN_CHARACTERS = 20_000;

export function CodeBlock({ text }: { text: string }) {
  const length = formatCount(text.length);
  return (
    <div className="code-block">
      <pre tabIndex={0}>{text.slice(0, MAX_SHOWN_CHARACTERS)}</pre>
      <CopyButton label={t('Copy', '복사')} text={() => text} icon={<IconCopy size={16} />} />
      {text.length > MAX_SHOWN_CHARACTERS && (
        <Note>
          {t(
            `Only the start is shown. Copy takes all ${length} characters.`,
            `앞부분만 표시합니다. 복사하면 ${length}자 전체가 복사됩니다.`,
          )}
        </Note>
      )}
    </div>
  );
}

export function CopyButton({
  label,
  text,
  icon,
}: {
  label: string;
  text: () => string;
  icon: ReactNode;
}) {
  const [isCopied, setCopied] = useState(false);
  const reset = useTimeout(() => setCopied(false), 1500);

  async function copy() {
    await copyText(text());
    setCopied(true);
    reset.start();
  }
  return (
    <ActionIcon
      aria-label={isCopied ? t('Copied', '복사됨') : label}
      title={label}
      onClick={() => void copy()}
    >
      {isCopied ? <IconCheck size={16} className="good" /> : icon}
    </ActionIcon>
  );
}
