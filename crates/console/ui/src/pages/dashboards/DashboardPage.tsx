import { Button } from '@mantine/core';
import { useEffect, useState } from 'react';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { currentTenant } from '~/api/client';
import { deleteDashboard } from '~/api/dashboards';
import { Failure, Loaded } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { DeleteButton } from '~/components/overlays';
import { PageHead } from '~/components/PageHead';
import { download } from '~/format/export';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { parseDuration, SECOND } from '~/state/range';
import { navigate, pageLink, refresh } from '~/state/route';
import { DashboardEditor } from './DashboardEditor';
import { DashboardView } from './DashboardView';
import { ImportReport } from './ImportReport';
import { openDashboard, sourceTitle, type Opened } from './library';

const MIN_REFRESH = 30 * SECOND;

export default function DashboardPage({ uid }: { uid: string }) {
  const answer = useAnswer(['dashboards', uid], (call) => openDashboard(call, uid));
  // The draft keeps the version that it began with, so that saving notices a colleague's change.
  const [draft, setDraft] = useDraft<Opened>(`dashboard:${currentTenant()}:${uid}`);
  if (draft) return <DashboardEditor draft={draft} onChange={setDraft} />;
  return (
    <Loaded answer={answer} height={300}>
      {(opened) => <Viewer opened={opened} onEdit={() => setDraft(opened)} />}
    </Loaded>
  );
}

function Viewer({ opened: { dashboard, source }, onEdit }: { opened: Opened; onEdit: () => void }) {
  const [showsReport, setShowsReport] = useState(false);
  const remove = useChange(async () => {
    await deleteDashboard(dashboard.uid);
    navigate(pageLink(['dashboards']));
  }, []);

  const interval = parseDuration(String(dashboard.refresh));
  useEffect(() => {
    if (!interval) return;
    const timer = setInterval(() => document.hidden || refresh(), Math.max(MIN_REFRESH, interval));
    return () => clearInterval(timer);
  }, [interval]);

  return (
    <>
      <PageHead
        parent={{ title: t('Dashboards', '대시보드'), link: pageLink(['dashboards']) }}
        title={dashboard.title}
        details={source !== 'stored' && <Tag>{sourceTitle(source)}</Tag>}
      >
        <Button aria-expanded={showsReport} onClick={() => setShowsReport(!showsReport)}>
          {t('Report', '보고서')}
        </Button>
        <Button
          onClick={() =>
            download(
              `${dashboard.uid}.json`,
              JSON.stringify(dashboard, null, 2),
              'application/json',
            )
          }
        >
          {t('Export', '내보내기')}
        </Button>
        {may('alerts') && source === 'stored' && (
          <DeleteButton name={dashboard.title} onDelete={() => remove.mutate()} />
        )}
        {may('alerts') && (
          <Button onClick={onEdit}>
            {source === 'stored' ? t('Edit', '편집') : t('Edit a copy', '사본 편집')}
          </Button>
        )}
      </PageHead>
      <Failure error={remove.error} />
      {showsReport && <ImportReport dashboard={dashboard} />}
      <DashboardView dashboard={dashboard} />
    </>
  );
}
