import { ActionIcon, Button, Textarea, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { IconArrowLeft, IconArrowRight, IconPencil, IconTrash } from '@tabler/icons-react';
import { useMemo, useState } from 'react';
import { useChange } from '~/api/answer';
import { hasStatus } from '~/api/client';
import { Failure } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { Dialog } from '~/components/overlays';
import { PageHead } from '~/components/PageHead';
import { useDraft } from '~/state/draft';
import { t } from '~/state/language';
import { navigate, pageLink } from '~/state/route';
import { DashboardView } from './DashboardView';
import { storeDashboard, type Opened } from './library';
import { allPanels, sectionsOf, withMovedPanel, withNewPanel, withPanel } from './model/layout';
import { newUid, parseDashboard } from './model/read';
import { panelOfQuery } from './model/targets';
import type { Dashboard, Panel } from './model/types';
import { PanelEditor, PREVIEW_DELAY } from './PanelEditor';

/** `onChange` gets `undefined` when the editing ends. */
export function DashboardEditor({
  draft,
  onChange,
}: {
  draft: Opened;
  onChange: (draft: Opened | undefined) => void;
}) {
  const { dashboard } = draft;
  const [editedId, setEditedId] = useState<number>();
  const [showsJson, setShowsJson] = useState(false);
  const change = (changed: Dashboard) => onChange({ ...draft, dashboard: changed });
  const edited = allPanels(dashboard).find(({ id }) => id === editedId);

  // The panels behind the dialog must not run a query for each key that is typed.
  const [settled] = useDebouncedValue(dashboard, PREVIEW_DELAY);

  const save = useChange(
    async (asCopy: boolean) => {
      const uid = asCopy ? newUid() : dashboard.uid;
      await storeDashboard({ ...dashboard, uid }, asCopy ? 0 : draft.version);
      return uid;
    },
    ['dashboards'],
  );
  const mustCopy = draft.source !== 'stored' || hasStatus(save.error, 409);

  function leave(uid: string) {
    onChange(undefined);
    if (uid !== dashboard.uid) navigate(pageLink(['dashboards', uid]));
  }
  function addPanel() {
    const grown = withNewPanel(
      dashboard,
      panelOfQuery({ language: 'promql', text: '' }, t('New panel', '새 패널')),
    );
    change(grown);
    setEditedId(sectionsOf(grown)[0]!.panels.at(-1)!.id);
  }
  const actions = ({ id, title }: Panel) =>
    [
      {
        Icon: IconArrowLeft,
        label: t('Move earlier', '앞으로 이동'),
        run: () => change(withMovedPanel(dashboard, id, -1)),
      },
      {
        Icon: IconArrowRight,
        label: t('Move later', '뒤로 이동'),
        run: () => change(withMovedPanel(dashboard, id, 1)),
      },
      { Icon: IconTrash, label: t('Remove', '제거'), run: () => change(withPanel(dashboard, id)) },
      { Icon: IconPencil, label: t('Edit', '편집'), run: () => setEditedId(id) },
    ].map(({ Icon, label, run }) => (
      <ActionIcon
        key={label}
        size={24}
        aria-label={`${label}: ${title}`}
        title={label}
        onClick={run}
      >
        <Icon size={15} />
      </ActionIcon>
    ));

  return (
    <>
      <PageHead
        title={dashboard.title}
        details={<Tag tone="warn">{t('Not saved', '저장 안 됨')}</Tag>}
      >
        <Button onClick={() => onChange(undefined)}>{t('Discard', '변경 취소')}</Button>
        <Button
          variant="filled"
          loading={save.isPending}
          onClick={() => save.mutate(mustCopy, { onSuccess: leave })}
        >
          {mustCopy ? t('Save as a copy', '사본으로 저장') : t('Save', '저장')}
        </Button>
      </PageHead>
      <Failure error={save.error} />
      <div className="row ends">
        <TextInput
          size="xs"
          w={260}
          label={t('Dashboard title', '대시보드 제목')}
          value={dashboard.title}
          onChange={(event) => change({ ...dashboard, title: event.currentTarget.value })}
        />
        <Button onClick={addPanel}>{t('Add a panel', '패널 추가')}</Button>
        <Button onClick={() => setShowsJson(true)}>{t('Edit as JSON', 'JSON으로 편집')}</Button>
      </div>
      <DashboardView dashboard={edited ? settled : dashboard} actions={actions} />
      {edited && (
        <PanelEditor
          dashboard={dashboard}
          panel={edited}
          onChange={(panel) => change(withPanel(dashboard, edited.id, panel))}
          onClose={() => setEditedId(undefined)}
        />
      )}
      {showsJson && (
        <JsonEditor dashboard={dashboard} onChange={change} onClose={() => setShowsJson(false)} />
      )}
    </>
  );
}

/** Variables, rows, overrides and transformations are edited here. */
function JsonEditor({
  dashboard,
  onChange,
  onClose,
}: {
  dashboard: Dashboard;
  onChange: (dashboard: Dashboard) => void;
  onClose: () => void;
}) {
  const base = useMemo(() => JSON.stringify(dashboard, null, 2), [dashboard]);
  // Typed text outlives the dialog, for as long as the dashboard is the one that it began with.
  const [draft, setDraft] = useDraft<{ base: string; text: string }>('dashboard-json');
  const text = draft?.base === base ? draft.text : base;
  const apply = useChange(
    async () => onChange({ ...parseDashboard(text), uid: dashboard.uid }),
    [],
  );
  return (
    <Dialog title={t('Edit as JSON', 'JSON으로 편집')} size={900} onClose={onClose}>
      <Textarea
        aria-label="JSON"
        rows={24}
        spellCheck={false}
        classNames={{ input: 'mono' }}
        value={text}
        onChange={(event) => setDraft({ base, text: event.currentTarget.value })}
      />
      <Failure error={apply.error} />
      <Button variant="filled" onClick={() => apply.mutate(undefined, { onSuccess: onClose })}>
        {t('Apply', '적용')}
      </Button>
    </Dialog>
  );
}
