import { Button } from '@mantine/core';
import { useState } from 'react';
import { endSilence, listSilences, type Silence } from '~/api/alerts';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { Card } from '~/components/Card';
import { Failure, Loaded } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { formatMinute, formatMoment } from '~/format/time';
import { t } from '~/state/language';
import { printMatcher } from './matchers';
import { SilenceDialog } from './SilenceDialog';

export function Silences() {
  const [isCreating, setCreating] = useState(false);
  const answer = useAnswer(['silences'], async (call) =>
    (await listSilences(call)).filter(({ status }) => status.state !== 'expired'),
  );
  return (
    <Card
      title={t('Silences', '알림 끄기')}
      actions={
        may('alerts') && (
          <Button onClick={() => setCreating(true)}>{t('New silence', '새로 만들기')}</Button>
        )
      }
    >
      <Loaded answer={answer} empty={t('No alert is silenced.', '꺼 둔 알림이 없습니다.')}>
        {(silences) => silences.map((silence) => <SilenceRow key={silence.id} silence={silence} />)}
      </Loaded>
      {isCreating && <SilenceDialog labels={{}} onClose={() => setCreating(false)} />}
    </Card>
  );
}

function SilenceRow({ silence }: { silence: Silence }) {
  const end = useChange(() => endSilence(silence.id), ['alerts', 'silences']);
  const until = formatMoment(Date.parse(silence.endsAt), formatMinute);
  return (
    <div className="alert-row">
      <div className="row">
        <Tag>
          {silence.status.state === 'pending'
            ? t('Planned', '예정')
            : t(`Until ${until}`, `${until}까지`)}
        </Tag>
        <span className="grow wrap">
          {silence.comment} <span className="muted">· {silence.createdBy}</span>
        </span>
        {may('alerts') && (
          <Button loading={end.isPending} onClick={() => end.mutate()}>
            {t('End now', '지금 끝내기')}
          </Button>
        )}
      </div>
      <code className="muted wrap">{silence.matchers.map(printMatcher).join(', ')}</code>
      <Failure error={end.error} />
    </div>
  );
}
