import { Button, NativeSelect, TextInput } from '@mantine/core';
import { useState } from 'react';
import { useAnswer, useChange } from '~/api/answer';
import { listDashboards } from '~/api/dashboards';
import { Failure } from '~/components/Loaded';
import { Dialog } from '~/components/overlays';
import type { Query } from '~/query/run';
import { t } from '~/state/language';
import { navigate, pageLink } from '~/state/route';
import { openDashboard, storeDashboard } from './library';
import { withNewPanel } from './model/layout';
import { emptyDashboard } from './model/read';
import { panelOfQuery } from './model/targets';

export function AddToDashboard({ query, onClose }: { query: Query; onClose: () => void }) {
  const list = useAnswer(['dashboards'], listDashboards);
  const [uid, setUid] = useState('');
  const [dashboardTitle, setDashboardTitle] = useState(t('New dashboard', '새 대시보드'));
  const [panelTitle, setPanelTitle] = useState('');
  const fallbackTitle = query.text.slice(0, 60);

  const add = useChange(async () => {
    const { dashboard, version } = uid
      ? await openDashboard({}, uid)
      : { dashboard: emptyDashboard(dashboardTitle), version: 0 };
    await storeDashboard(
      withNewPanel(dashboard, panelOfQuery(query, panelTitle || fallbackTitle)),
      version,
    );
    navigate(pageLink(['dashboards', dashboard.uid]));
  }, ['dashboards']);

  const stored = (list.data?.value.dashboards ?? []).filter(({ source }) => source === 'stored');
  return (
    <Dialog title={t('Add to a dashboard', '대시보드에 추가')} onClose={onClose}>
      <TextInput
        data-autofocus
        label={t('Panel title', '패널 제목')}
        placeholder={fallbackTitle}
        value={panelTitle}
        onChange={(event) => setPanelTitle(event.currentTarget.value)}
      />
      <NativeSelect
        label={t('Dashboard', '대시보드')}
        value={uid}
        onChange={(event) => setUid(event.currentTarget.value)}
        data={[
          { value: '', label: t('Create a new one', '새로 만들기') },
          ...stored.map((each) => ({ value: each.uid, label: each.title })),
        ]}
      />
      {!uid && (
        <TextInput
          label={t('Dashboard title', '대시보드 제목')}
          value={dashboardTitle}
          onChange={(event) => setDashboardTitle(event.currentTarget.value)}
        />
      )}
      <Failure error={add.error ?? list.error} />
      <Button variant="filled" loading={add.isPending} onClick={() => add.mutate()}>
        {t('Add the panel', '패널 추가')}
      </Button>
    </Dialog>
  );
}
