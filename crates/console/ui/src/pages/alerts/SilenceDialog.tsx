import { Button, NativeSelect, Textarea, TextInput } from '@mantine/core';
import { createSilence } from '~/api/alerts';
import { useChange } from '~/api/answer';
import { caller } from '~/api/caller';
import type { Labels } from '~/api/series';
import { Failure } from '~/components/Loaded';
import { Dialog } from '~/components/overlays';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { HOUR } from '~/state/range';
import { parseMatchers, printMatcher } from './matchers';

interface Form {
  matchers: string;
  hours: string;
  comment: string;
}

export function SilenceDialog({ labels, onClose }: { labels: Labels; onClose: () => void }) {
  const given = Object.entries(labels)
    .map(([name, value]) => printMatcher({ name, value, isRegex: false }))
    .join('\n');
  const [draft, setDraft] = useDraft<Form>(`silence:${given}`);
  const form = draft ?? { matchers: given, hours: '1', comment: '' };
  const { matchers, hours, comment } = form;
  const change = (changes: Partial<Form>) => setDraft({ ...form, ...changes });

  function close() {
    setDraft(undefined);
    onClose();
  }

  const create = useChange(
    async () =>
      createSilence({
        matchers: parseMatchers(matchers),
        startsAt: new Date().toISOString(),
        endsAt: new Date(Date.now() + Number(hours) * HOUR).toISOString(),
        createdBy: caller.get()?.caller ?? 'console',
        comment: comment || t('Silenced in the console', '콘솔에서 알림을 껐습니다'),
      }),
    ['alerts', 'silences'],
  );

  const durations = [
    { value: '1', label: t('1 hour', '1시간') },
    { value: '4', label: t('4 hours', '4시간') },
    { value: '24', label: t('1 day', '1일') },
    { value: '168', label: t('1 week', '1주') },
  ];
  return (
    <Dialog title={t('Silence alerts', '알림 끄기')} onClose={close}>
      <Textarea
        label={t('Alerts with these labels', '다음 레이블을 가진 알림')}
        description={t(
          'One a line. Remove a line to silence more.',
          '한 줄에 하나씩 씁니다. 줄을 지우면 범위가 넓어집니다.',
        )}
        placeholder={'service="orders"'}
        rows={6}
        classNames={{ input: 'mono' }}
        value={matchers}
        onChange={(event) => change({ matchers: event.currentTarget.value })}
      />
      <NativeSelect
        label={t('For', '기간')}
        data={durations}
        value={hours}
        onChange={(event) => change({ hours: event.currentTarget.value })}
      />
      <TextInput
        label={t('Reason', '이유')}
        value={comment}
        onChange={(event) => change({ comment: event.currentTarget.value })}
      />
      <Failure error={create.error} />
      <Button
        variant="filled"
        loading={create.isPending}
        onClick={() => create.mutate(undefined, { onSuccess: close })}
      >
        {t('Start the silence', '알림 끄기 시작')}
      </Button>
    </Dialog>
  );
}
