import { Button, FileButton } from '@mantine/core';
import { useMutation } from '@tanstack/react-query';
import { useState, type DragEvent } from 'react';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { hasStatus } from '~/api/client';
import { listDashboards } from '~/api/dashboards';
import { Card } from '~/components/Card';
import { DataTable } from '~/components/DataTable';
import { Failure, Loaded, Note } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { t } from '~/state/language';
import { navigate, pageLink } from '~/state/route';
import './dashboards.css';
import { DashboardView } from './DashboardView';
import { BUILT_IN, sourceTitle, storeDashboard, type Source } from './library';
import { emptyDashboard, newUid, parseDashboard } from './model/read';
import type { Dashboard } from './model/types';
import { ImportReport } from './ImportReport';

/** A larger file would freeze the tab while it is parsed. */
const MAX_FILE_BYTES = 50 * 1024 * 1024;

export default function DashboardsPage() {
  const [isDragging, setDragging] = useState(false);
  const read = useMutation({ mutationFn: readFile });
  const create = useChange(async () => {
    const dashboard = emptyDashboard(t('New dashboard', '새 대시보드'));
    await storeDashboard(dashboard, 0);
    navigate(pageLink(['dashboards', dashboard.uid]));
  }, ['dashboards']);
  if (read.data) return <Preview dashboard={read.data} onCancel={read.reset} />;

  function drag(event: DragEvent, isOver: boolean) {
    event.preventDefault();
    setDragging(isOver);
    const file = event.type === 'drop' && event.dataTransfer.files[0];
    if (file) read.mutate(file);
  }
  return (
    <div
      className="stack"
      onDragOver={(event) => drag(event, true)}
      onDragLeave={(event) => drag(event, false)}
      onDrop={(event) => drag(event, false)}
    >
      <PageHead title={t('Dashboards', '대시보드')}>
        {may('alerts') && (
          <Button variant="filled" loading={create.isPending} onClick={() => create.mutate()}>
            {t('New dashboard', '새 대시보드')}
          </Button>
        )}
      </PageHead>
      <Failure error={read.error ?? create.error} />
      <DashboardTable />
      <div className={`state drop-zone ${isDragging ? 'active' : ''}`}>
        <p>
          {t(
            "Drop a Grafana dashboard's JSON file here. You see it before it is saved.",
            'Grafana 대시보드 JSON 파일을 여기에 놓으세요. 저장하기 전에 미리 볼 수 있습니다.',
          )}
        </p>
        <FileButton
          accept=".json,application/json"
          inputProps={{ 'aria-label': t('Dashboard file', '대시보드 파일'), value: '' }}
          onChange={(file) => file && read.mutate(file)}
        >
          {(props) => (
            <Button {...props} loading={read.isPending}>
              {t('Choose a file', '파일 선택')}
            </Button>
          )}
        </FileButton>
      </div>
    </div>
  );
}

function DashboardTable() {
  const answer = useAnswer(['dashboards'], listDashboards);
  const stored: { uid: string; title: string; tags?: string[]; source: Source }[] =
    answer.data?.value.dashboards ?? [];
  const builtIn = BUILT_IN.filter(({ uid }) => !stored.some((each) => each.uid === uid)).map(
    ({ uid, title, tags }) => ({ uid, title, tags, source: 'built-in' as const }),
  );
  return (
    <Card title={t('All dashboards', '모든 대시보드')}>
      <Loaded answer={answer} height={30}>
        {({ problems }) =>
          problems.map(({ file, message }) => (
            <Note key={file}>
              {file}: {message}
            </Note>
          ))
        }
      </Loaded>
      <DataTable
        rows={[...stored, ...builtIn]}
        link={({ uid }) => pageLink(['dashboards', uid])}
        columns={[
          {
            title: t('Title', '제목'),
            kind: 'main',
            sortBy: (row) => row.title,
            cell: (row) => <b>{row.title}</b>,
          },
          {
            title: t('Tags', '태그'),
            desktopOnly: true,
            cell: (row) => (
              <span className="line">
                {row.tags?.map((tag) => (
                  <Tag key={tag}>{tag}</Tag>
                ))}
              </span>
            ),
          },
          { title: t('Source', '출처'), cell: (row) => sourceTitle(row.source) },
        ]}
      />
    </Card>
  );
}

function Preview({ dashboard, onCancel }: { dashboard: Dashboard; onCancel: () => void }) {
  const save = useChange(
    async (uid: string) => {
      await storeDashboard({ ...dashboard, uid }, 0);
      navigate(pageLink(['dashboards', uid]));
    },
    ['dashboards'],
  );
  const isTaken = hasStatus(save.error, 409);
  return (
    <>
      <PageHead
        title={dashboard.title}
        details={<Tag tone="warn">{t('Not saved', '저장 안 됨')}</Tag>}
      >
        <Button onClick={onCancel}>{t('Cancel', '취소')}</Button>
        {may('alerts') && (
          <Button
            variant="filled"
            loading={save.isPending}
            onClick={() => save.mutate(isTaken ? newUid() : dashboard.uid)}
          >
            {isTaken ? t('Save as a copy', '사본으로 저장') : t('Save', '저장')}
          </Button>
        )}
      </PageHead>
      {isTaken ? (
        <Note>
          {t(
            `A dashboard with the uid ${dashboard.uid} exists.`,
            `uid가 ${dashboard.uid}인 대시보드가 이미 있습니다.`,
          )}
        </Note>
      ) : (
        <Failure error={save.error} />
      )}
      <ImportReport dashboard={dashboard} />
      <DashboardView dashboard={dashboard} />
    </>
  );
}

async function readFile(file: File): Promise<Dashboard> {
  if (file.size > MAX_FILE_BYTES)
    throw new Error(
      t(`${file.name} is larger than 50 MiB.`, `${file.name} 파일이 50 MiB보다 큽니다.`),
    );
  return parseDashboard(await file.text());
}
