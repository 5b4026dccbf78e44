// "Alert on this": tries a threshold on history, and saves the rule.
import { Button, NativeSelect, SegmentedControl, TextInput } from '@mantine/core';
import { useMemo } from 'react';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { createRuleGroup } from '~/api/rules';
import { Card } from '~/components/Card';
import { CodeBlock } from '~/components/CodeBlock';
import { Failure, Loaded } from '~/components/Loaded';
import { PageHead } from '~/components/PageHead';
import { reduce } from '~/format/reduce';
import { queryLink, readLanguage } from '~/query/run';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { DAY, parseDuration } from '~/state/range';
import { navigate, now, pageLink, replaceParams, useParams } from '~/state/route';
import { Backtest, MessagePreview } from './Backtest';
import { loadHistory } from './history';
import { metricQuery, ruleGroup, toYaml, type RuleSettings } from './rule';
import './rule.css';

/** The threshold is text while the user types it. */
type Form = Omit<RuleSettings, 'threshold'> & { threshold?: string };

export default function NewRulePage() {
  const params = useParams();
  const source = { language: readLanguage(params.get('lang')), text: params.get('q') ?? '' };
  const query = metricQuery(source);
  const past = params.get('past') ?? '7d';
  const answer = useAnswer(['rule-history', query, past], (call) =>
    loadHistory(call, query, { from: now.get() - (parseDuration(past) ?? DAY), to: now.get() }),
  );
  const history = answer.data?.value;

  const [draft, setDraft] = useDraft<Form>(`rule:${query.text}`);
  const form: Form = draft ?? {
    name: '',
    operator: '>',
    forMinutes: 0,
    severity: 'warning',
    summary: t('The value is {{ $value | humanize }}', '현재 값: {{ $value | humanize }}'),
  };
  const change = (changes: Partial<Form>) => setDraft({ ...form, ...changes });

  // The first threshold lies a little below the highest value, so the reader sees an example.
  const highest = useMemo(
    () =>
      reduce(
        history?.series.flatMap(({ points }) =>
          points.map(([, value]) => value).filter(Number.isFinite),
        ) ?? [],
        'max',
      ) ?? 0,
    [history],
  );
  const thresholdText = form.threshold ?? String(Number((highest * 0.8).toPrecision(2)));
  const settings = {
    ...form,
    name: form.name.trim() || 'MyAlert',
    threshold: Number(thresholdText) || 0,
  };
  const group = ruleGroup(query, settings, history?.columns);
  const save = useChange(() => createRuleGroup(settings.name, toYaml(group)), ['rules']);

  function leave() {
    setDraft(undefined);
    navigate(pageLink(['rules']));
  }
  const periods = [
    { value: '1h', label: t('Hour', '1시간') },
    { value: '1d', label: t('Day', '1일') },
    { value: '7d', label: t('Week', '1주') },
  ];
  return (
    <>
      <PageHead
        parent={{ title: t('Rules', '규칙'), link: pageLink(['rules']) }}
        title={t('New rule', '새 규칙')}
      >
        <Button component="a" href={queryLink(['explore'], source)}>
          {t('Change the query', '쿼리 수정')}
        </Button>
      </PageHead>
      <Card
        title={t('Tried on history', '과거 데이터로 시험')}
        query={query}
        actions={
          <SegmentedControl
            size="xs"
            aria-label={t('History', '기간')}
            data={periods}
            value={past}
            onChange={(value) => replaceParams({ past: value })}
          />
        }
      >
        <Loaded answer={answer} height={280}>
          {(loaded) => (
            <Backtest
              history={loaded}
              settings={settings}
              onThreshold={(value) => change({ threshold: String(value) })}
            />
          )}
        </Loaded>
      </Card>
      <div className="columns two">
        <Card title={t('Rule', '규칙')}>
          <div className="padded stack">
            <TextInput
              required
              label={t('Name', '이름')}
              placeholder="MyAlert"
              value={form.name}
              onChange={(event) => change({ name: event.currentTarget.value })}
            />
            <div className="rule-fields">
              <NativeSelect
                label={t('Fires if the value is', '발생 조건')}
                value={form.operator}
                data={[
                  { value: '>', label: t('above', '초과') },
                  { value: '<', label: t('below', '미만') },
                ]}
                onChange={(event) =>
                  change({ operator: event.currentTarget.value as Form['operator'] })
                }
              />
              <TextInput
                type="number"
                step="any"
                label={t('Threshold', '임계값')}
                value={thresholdText}
                onChange={(event) => change({ threshold: event.currentTarget.value })}
              />
              <NativeSelect
                label={t('For at least', '지속 시간')}
                value={String(form.forMinutes)}
                data={[0, 1, 5, 10, 30, 60].map((minutes) => ({
                  value: String(minutes),
                  label: t(`${minutes} min`, `${minutes}분`),
                }))}
                onChange={(event) => change({ forMinutes: Number(event.currentTarget.value) })}
              />
              <NativeSelect
                label={t('Severity', '심각도')}
                data={['warning', 'critical']}
                value={form.severity}
                onChange={(event) => change({ severity: event.currentTarget.value })}
              />
            </div>
            <TextInput
              label={t('Summary', '요약')}
              value={form.summary}
              onChange={(event) => change({ summary: event.currentTarget.value })}
            />
            <Failure error={save.error} />
            {may('alerts') && (
              <Button
                variant="filled"
                size="sm"
                disabled={!form.name.trim() || !history}
                loading={save.isPending}
                onClick={() => save.mutate(undefined, { onSuccess: leave })}
              >
                {t('Save the rule', '규칙 저장')}
              </Button>
            )}
          </div>
        </Card>
        <div className="stack">
          {history && <MessagePreview history={history} settings={settings} />}
          <Card title={t('As a rule file', '규칙 파일')}>
            <div className="padded">
              <CodeBlock text={toYaml({ groups: [group] })} />
            </div>
          </Card>
        </div>
      </div>
    </>
  );
}
