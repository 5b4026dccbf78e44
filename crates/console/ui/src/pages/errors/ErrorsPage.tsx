import { SegmentedControl, TextInput } from '@mantine/core';
import { useState } from 'react';
import { useAnswer } from '~/api/answer';
import { errorGroups, type ErrorGroup } from '~/api/errors';
import { Card } from '~/components/Card';
import { DataTable, numberColumn } from '~/components/DataTable';
import { Empty, Loaded } from '~/components/Loaded';
import { ServiceName, Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { formatAgo } from '~/format/time';
import { formatCount } from '~/format/units';
import { isInScope, useScope } from '~/query/service';
import { t } from '~/state/language';
import { changedLink, replaceParams, useParams } from '~/state/route';
import { ALERT_POLL } from '../alerts/AlertList';
import { ServiceSelect } from '../home/ServiceSelect';
import { ErrorDrawer, errorScope, errorTitle } from './ErrorDrawer';

export function ErrorsPage() {
  const params = useParams();
  const scope = useScope();
  const [search, setSearch] = useState('');
  const state = params.get('state') ?? 'open';
  const answer = useAnswer(['errors'], errorGroups, ALERT_POLL);
  const opened = answer.data?.value.find(({ id }) => id === params.get('group'));

  const isListed = (group: ErrorGroup) =>
    group.state === state &&
    isInScope(errorScope(group), scope) &&
    Object.values(group.sample).join(' ').toLowerCase().includes(search.toLowerCase());
  const states = [
    { value: 'open', label: t('Open', '미해결') },
    { value: 'resolved', label: t('Resolved', '해결됨') },
    { value: 'ignored', label: t('Ignored', '무시됨') },
  ];
  return (
    <>
      <PageHead title={t('Errors', '오류')} />
      <div className="row">
        <SegmentedControl
          size="xs"
          aria-label={t('State', '상태')}
          data={states}
          value={state}
          onChange={(value) => replaceParams({ state: value })}
        />
        <ServiceSelect />
        <TextInput
          size="xs"
          data-search
          aria-label={t('Find an error', '오류 찾기')}
          placeholder={t('Find an error', '오류 찾기')}
          value={search}
          onChange={(event) => setSearch(event.currentTarget.value)}
        />
      </div>
      <Card title={t('Kinds of errors, of the last 30 days', '최근 30일의 오류 종류')}>
        <Loaded
          answer={answer}
          empty={t(
            'No errors are known. The server groups exceptions and ERROR lines once it has a receiver, such as Telegram.',
            '알려진 오류가 없습니다. 서버에 Telegram 같은 수신처를 설정하면 예외와 ERROR 로그를 묶어 줍니다.',
          )}
        >
          {(groups) => <ErrorTable groups={groups.filter(isListed)} />}
        </Loaded>
      </Card>
      {opened && <ErrorDrawer group={opened} />}
    </>
  );
}

function ErrorTable({ groups }: { groups: ErrorGroup[] }) {
  if (groups.length === 0)
    return <Empty>{t('No error matches these filters.', '조건에 맞는 오류가 없습니다.')}</Empty>;
  return (
    <DataTable<ErrorGroup>
      rows={groups}
      link={({ id }) => changedLink({ group: id })}
      columns={[
        {
          title: t('Error', '오류'),
          kind: 'main',
          cell: (group) => (
            <>
              <span className="line">
                {group.firing && <Tag tone="bad">{t('Firing', '발생')}</Tag>}
                <b className="clip">{errorTitle(group)}</b>
              </span>
              <div className="muted mono clip">
                <span className="phone-only">{group.service} </span>
                {group.sample.frame}
              </div>
            </>
          ),
        },
        {
          title: t('Service', '서비스'),
          desktopOnly: true,
          sortBy: (group) => group.service,
          cell: (group) => <ServiceName name={group.service} />,
        },
        { title: t('Version', '버전'), desktopOnly: true, cell: (group) => group.versions.at(-1) },
        numberColumn(t('Count', '횟수'), (group) => group.count, formatCount),
        numberColumn(
          t('First seen', '처음 발생'),
          (group) => Date.parse(group.first_seen),
          formatAgo,
          true,
        ),
        numberColumn(
          t('Last seen', '마지막 발생'),
          (group) => Date.parse(group.last_seen),
          formatAgo,
          true,
        ),
      ]}
    />
  );
}
