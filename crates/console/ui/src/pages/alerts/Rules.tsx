import { Button, Textarea } from '@mantine/core';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { serverUrl } from '~/api/client';
import {
  CONSOLE_NAMESPACE,
  deleteRuleGroup,
  replaceRuleGroup,
  ruleGroups,
  ruleGroupYaml,
  type Rule,
  type RuleGroup,
} from '~/api/rules';
import { Card } from '~/components/Card';
import { CodeBlock } from '~/components/CodeBlock';
import { DataTable } from '~/components/DataTable';
import { Failure, Loaded } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { DeleteButton, DetailDrawer } from '~/components/overlays';
import { Properties } from '~/components/Properties';
import { formatSeconds } from '~/format/units';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { changedLink, setParams, useParams } from '~/state/route';
import { ALERT_POLL } from './AlertList';

interface ListedRule extends Rule {
  id: string;
  group: RuleGroup;
}

const PACK_NAMESPACE = 'rule-pack';

export function Rules() {
  const openId = useParams().get('rule');
  const answer = useAnswer(
    ['rules'],
    async (call) => {
      const rules = (await ruleGroups(call)).flatMap((group) =>
        group.rules.map((rule, at) => ({
          ...rule,
          group,
          id: `${group.file}/${group.name}/${at}`,
        })),
      );
      return rules.sort(
        (a, b) => Number(a.group.file === PACK_NAMESPACE) - Number(b.group.file === PACK_NAMESPACE),
      );
    },
    ALERT_POLL,
  );
  const opened = answer.data?.value.find(({ id }) => id === openId);

  return (
    <Card title={t('Rules', '규칙')}>
      <Loaded
        answer={answer}
        empty={t(
          'There are no rules. The built-in rules start when the server has a receiver, such as Telegram.',
          '규칙이 없습니다. 서버에 Telegram 같은 수신처를 설정하면 기본 규칙이 시작됩니다.',
        )}
      >
        {(rules) => (
          <DataTable
            rows={rules}
            link={({ id }) => changedLink({ rule: id })}
            columns={[
              {
                title: t('Rule', '규칙'),
                kind: 'main',
                sortBy: (rule) => rule.name,
                cell: (rule) => (
                  <>
                    <b>{rule.name}</b> <span className="bad">{rule.lastError}</span>
                  </>
                ),
              },
              { title: t('State', '상태'), cell: (rule) => <RuleState rule={rule} /> },
              {
                title: t('Source', '출처'),
                cell: ({ group }) =>
                  group.file === PACK_NAMESPACE ? t('Built in', '기본 제공') : group.file,
              },
              { title: t('Group', '그룹'), desktopOnly: true, cell: ({ group }) => group.name },
              {
                title: t('Every', '주기'),
                desktopOnly: true,
                kind: 'numeric',
                cell: ({ group }) => formatSeconds(group.interval),
              },
            ]}
          />
        )}
      </Loaded>
      {opened && <RuleDrawer rule={opened} />}
    </Card>
  );
}

function RuleState({ rule }: { rule: Rule }) {
  if (rule.health === 'err') return <Tag tone="bad">{t('Query fails', '쿼리 오류')}</Tag>;
  if (rule.state === 'firing') return <Tag tone="bad">{t('Firing', '발생')}</Tag>;
  if (rule.state === 'pending') return <Tag tone="warn">{t('Pending', '대기')}</Tag>;
  return <Tag>{rule.type === 'recording' ? t('Recording', '기록') : t('Quiet', '정상')}</Tag>;
}

function RuleDrawer({ rule }: { rule: ListedRule }) {
  const { watcher, ...annotations } = rule.annotations ?? {};
  const isEditable = rule.group.file === CONSOLE_NAMESPACE && may('alerts');
  return (
    <DetailDrawer title={rule.name} onClose={() => setParams({ rule: undefined })}>
      {rule.lastError && <div className="failure">{rule.lastError}</div>}
      {watcher ? (
        <p>
          {t(
            'The server evaluates this rule in code. Its settings are under ruler.pack.',
            '서버가 코드로 평가하는 규칙입니다. 설정은 ruler.pack에 있습니다.',
          )}
        </p>
      ) : (
        <CodeBlock text={rule.query} />
      )}
      <Properties entries={Object.entries(annotations)} />
      {rule.group.file === PACK_NAMESPACE && (
        <a className="link" href={serverUrl(`runbooks/${encodeURIComponent(rule.name)}`).href}>
          {t('Runbook', '런북')}
        </a>
      )}
      {isEditable && <GroupEditor name={rule.group.name} />}
    </DetailDrawer>
  );
}

function GroupEditor({ name }: { name: string }) {
  const stored = useAnswer(['rules', name], (call) => ruleGroupYaml(call, name));
  const [draft, setDraft] = useDraft<string>(`rule-group:${name}`);
  const save = useChange(replaceRuleGroup, ['rules']);
  const remove = useChange(() => deleteRuleGroup(name), ['rules']);
  return (
    <Loaded answer={stored}>
      {(yaml) => (
        <>
          <Textarea
            label="YAML"
            rows={14}
            classNames={{ input: 'mono' }}
            value={draft ?? yaml}
            onChange={(event) => setDraft(event.currentTarget.value)}
          />
          <Failure error={save.error ?? remove.error} />
          <div className="row">
            <Button
              variant="filled"
              disabled={draft === undefined}
              loading={save.isPending}
              onClick={() => save.mutate(draft ?? yaml, { onSuccess: () => setDraft(undefined) })}
            >
              {t('Save', '저장')}
            </Button>
            <DeleteButton name={name} onDelete={() => remove.mutate()} />
          </div>
        </>
      )}
    </Loaded>
  );
}
