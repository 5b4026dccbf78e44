import { useRangeAnswer } from '~/api/answer';
import { searchLines } from '~/api/loki';
import { Card } from '~/components/Card';
import { Loaded } from '~/components/Loaded';
import { LogList } from '~/components/logs/LogList';
import type { Scope } from '~/query/service';
import { t } from '~/state/language';
import { buildLogQuery } from '../logs/logQuery';

export function RecentErrorLines({ scope }: { scope: Scope }) {
  const text = `${buildLogQuery('', scope, [])} | detected_level=~"error|critical|fatal"`;
  const answer = useRangeAnswer(
    ['error-lines', text],
    async (call, range) => (await searchLines(call, text, range, { limit: 50 })).lines,
  );
  return (
    <Card title={t('Newest error logs', '최근 오류 로그')} query={{ language: 'logql', text }}>
      <Loaded
        answer={answer}
        empty={t('No error was logged in this time range.', '이 기간에 오류 로그가 없습니다.')}
      >
        {(lines) => <LogList lines={lines} maxHeight={260} />}
      </Loaded>
    </Card>
  );
}
