import { TextInput } from '@mantine/core';
import { useState } from 'react';
import { Dialog } from '~/components/overlays';
import { useServices } from '~/pages/home/services';
import { serviceLink } from '~/query/service';
import { t } from '~/state/language';
import { navigate, pageLink } from '~/state/route';
import { sections } from './Rail';

const MAX_CHOICES = 10;

/** Jumps to a page, a service, a trace by its id, or a search in the logs. */
export function Palette({ onClose }: { onClose: () => void }) {
  const [typed, setTyped] = useState('');
  const services = useServices({}).data?.value ?? [];
  const text = typed.trim();

  const choices = [
    ...sections().map(({ id, title }) => ({
      title,
      kind: t('Page', '페이지'),
      link: pageLink([id]),
    })),
    ...[...new Set(services.map(({ service }) => service))].map((service) => ({
      title: service,
      kind: t('Service', '서비스'),
      link: serviceLink({ service }),
    })),
  ]
    .filter(({ title }) => title.toLowerCase().includes(text.toLowerCase()))
    .slice(0, MAX_CHOICES);
  if (/^([\da-f]{16}){1,2}$/i.test(text))
    choices.unshift({
      title: text,
      kind: t('Trace', '트레이스'),
      link: pageLink(['traces', text]),
    });
  if (text)
    choices.push({
      title: text,
      kind: t('Search the logs', '로그 검색'),
      link: pageLink(['logs'], { q: text }),
    });

  function openFirst() {
    navigate(choices[0]!.link);
    onClose();
  }
  return (
    <Dialog title={t('Go to', '이동')} onClose={onClose}>
      <form action={openFirst}>
        <TextInput
          data-autofocus
          aria-label={t('Service, page or trace id', '서비스, 페이지 또는 트레이스 ID')}
          value={typed}
          onChange={(event) => setTyped(event.currentTarget.value)}
        />
      </form>
      <div>
        {choices.map(({ title, kind, link }, at) => (
          <a
            key={link}
            className="rail-link"
            href={link}
            aria-current={at === 0 || undefined}
            onClick={onClose}
          >
            <span className="grow clip">{title}</span>
            {kind}
          </a>
        ))}
      </div>
    </Dialog>
  );
}
