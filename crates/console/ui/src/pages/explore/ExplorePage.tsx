import { Button, SegmentedControl } from '@mantine/core';
import { useState } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { may } from '~/api/caller';
import { QueryEditor } from '~/components/editor/QueryEditor';
import { Failure, Loaded } from '~/components/Loaded';
import { PageHead } from '~/components/PageHead';
import { LANGUAGE_NAMES, queryLink, readLanguage, runQuery, type Query } from '~/query/run';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { stepFor } from '~/state/range';
import { refresh, setParams, useParams } from '~/state/route';
import { AddToDashboard } from '../dashboards/AddToDashboard';
import { Examples } from './Examples';
import { MetricBrowser } from './MetricBrowser';
import { Result } from './Result';

export default function ExplorePage() {
  const params = useParams();
  const language = readLanguage(params.get('lang'));
  const ran: Query = { language, text: params.get('q') ?? '' };
  const [draft, setDraft] = useDraft<string>(`explore:${language}:${ran.text}`);
  // Each language remembers its query while the reader looks at another.
  const [lastRun, setLastRun] = useDraft<Record<string, string>>('explore');
  const [dialog, setDialog] = useState<'metrics' | 'dashboard'>();
  const typed: Query = { language, text: draft ?? ran.text };
  const isBlank = !typed.text.trim();

  const answer = useRangeAnswer(
    ['explore', ran],
    (call, range) => runQuery(call, ran, range, stepFor(range, 240)),
    { enabled: ran.text !== '' },
  );

  function run(text: string) {
    setDraft(undefined);
    setDialog(undefined);
    refresh();
    setParams({ q: text || undefined });
  }
  function switchLanguage(next: string) {
    setLastRun({ ...lastRun, [language]: ran.text });
    setParams({ lang: next, q: lastRun?.[next] || undefined });
  }

  return (
    <>
      <PageHead title={t('Explore', '탐색')}>
        <SegmentedControl
          size="xs"
          aria-label={t('Query language', '쿼리 언어')}
          value={language}
          onChange={switchLanguage}
          data={Object.entries(LANGUAGE_NAMES).map(([value, label]) => ({ value, label }))}
        />
      </PageHead>
      <QueryEditor
        query={typed}
        error={typed.text === ran.text ? answer.error?.message : undefined}
        onChange={setDraft}
        onRun={() => run(typed.text)}
      />
      <div className="row">
        <Button
          variant="filled"
          disabled={isBlank}
          title="Ctrl Enter"
          onClick={() => run(typed.text)}
        >
          {t('Run', '실행')}
        </Button>
        {language === 'promql' && (
          <Button onClick={() => setDialog('metrics')}>
            {t('Browse metrics', '메트릭 찾아보기')}
          </Button>
        )}
        <span className="grow desktop-only" />
        {!isBlank && (
          <Button component="a" href={queryLink(['rules', 'new'], typed)}>
            {t('Alert on this', '알림 만들기')}
          </Button>
        )}
        {!isBlank && may('alerts') && (
          <Button onClick={() => setDialog('dashboard')}>
            {t('Add to a dashboard', '대시보드에 추가')}
          </Button>
        )}
      </div>
      {ran.text === '' && <Examples language={language} onChoose={run} />}
      {ran.text !== '' &&
        (answer.error ? (
          <Failure error={answer.error} />
        ) : (
          <Loaded answer={answer} height={280}>
            {(result) => <Result result={result} />}
          </Loaded>
        ))}
      {dialog === 'metrics' && (
        <MetricBrowser onChoose={run} onClose={() => setDialog(undefined)} />
      )}
      {dialog === 'dashboard' && (
        <AddToDashboard query={typed} onClose={() => setDialog(undefined)} />
      )}
    </>
  );
}
