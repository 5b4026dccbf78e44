import { ActionIcon, Button, NativeSelect, Popover } from '@mantine/core';
import { useIsFetching } from '@tanstack/react-query';
import { IconLink, IconMenu2, IconRefresh, IconSearch } from '@tabler/icons-react';
import { useState } from 'react';
import { useAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { CopyButton } from '~/components/CodeBlock';
import { partSql } from '~/query/service';
import { rowsSql } from '~/query/spans';
import { t } from '~/state/language';
import { MINUTE, useRange } from '~/state/range';
import { changedLink, refresh, setParams, useParams } from '~/state/route';
import { Rail } from './Rail';
import { RangePicker } from './RangePicker';
import { Settings } from './Settings';

export function TopBar({ onSearch }: { onSearch: () => void }) {
  const range = useRange();
  const [showsMenu, setShowsMenu] = useState(false);
  const isFetching = useIsFetching() > 0;
  const frozenLink = () => new URL(changedLink({ ...range }), location.href).href;

  return (
    <header className="top-bar" data-fetching={isFetching || undefined}>
      <Popover
        opened={showsMenu}
        onChange={setShowsMenu}
        position="bottom-start"
        shadow="md"
        width={220}
        trapFocus
      >
        <Popover.Target>
          <ActionIcon
            className="phone-only"
            aria-label={t('Menu', '메뉴')}
            onClick={() => setShowsMenu(!showsMenu)}
          >
            <IconMenu2 size={20} />
          </ActionIcon>
        </Popover.Target>
        <Popover.Dropdown p={8}>
          <Rail onNavigate={() => setShowsMenu(false)} />
        </Popover.Dropdown>
      </Popover>
      <Button
        className="desktop-only"
        c="dimmed"
        leftSection={<IconSearch size={14} />}
        rightSection={<kbd className="tag">Ctrl K</kbd>}
        onClick={onSearch}
      >
        {t('Go to a service, page or trace', '서비스, 페이지, 트레이스로 이동')}
      </Button>
      <span className="grow" />
      <EnvironmentSelect />
      <RangePicker />
      <ActionIcon
        aria-label={t('Refresh', '새로 고침')}
        title={t('Refresh', '새로 고침')}
        onClick={refresh}
      >
        <IconRefresh size={17} className="refresh-icon" />
      </ActionIcon>
      <CopyButton
        label={t('Copy a link to this view and time', '현재 화면과 시각의 링크 복사')}
        text={frozenLink}
        icon={<IconLink size={17} />}
      />
      <Settings />
    </header>
  );
}

/** Offers the environments of the range's last minutes, which keeps the query cheap. */
function EnvironmentSelect() {
  const chosen = useParams().get('env');
  const { to } = useRange();
  const answer = useAnswer(['environments'], (call) => {
    const recent = { from: to - 15 * MINUTE, to };
    const selects = (['spans', 'logs'] as const).map(
      (table) => `SELECT DISTINCT ${partSql('env')} AS env ${rowsSql(table, {}, recent)}`,
    );
    return sql<{ env: string }>(call, `${selects.join(' UNION ')} LIMIT 100`);
  });
  const names = new Set([
    ...(answer.data?.value ?? []).map(({ env }) => env),
    ...(chosen === null ? [] : [chosen]),
  ]);
  if (chosen === null && ![...names].some(Boolean)) return null;

  // The prefix tells the environment without a name from the choice of all environments.
  const choices = [...names]
    .sort()
    .map((name) => ({ value: `=${name}`, label: name || t('No environment', '환경 없음') }));
  return (
    <NativeSelect
      size="xs"
      maw={150}
      miw={0}
      aria-label={t('Environment', '환경')}
      value={chosen === null ? '' : `=${chosen}`}
      data={[{ value: '', label: t('All envs', '모든 환경') }, ...choices]}
      onChange={({ currentTarget: { value } }) =>
        setParams({ env: value ? value.slice(1) : undefined })
      }
    />
  );
}
