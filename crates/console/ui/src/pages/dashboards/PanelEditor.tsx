// Each change goes into the dashboard's draft at once. The preview follows after a pause.
import { Button, NativeSelect, Textarea, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { QueryEditor } from '~/components/editor/QueryEditor';
import { Dialog } from '~/components/overlays';
import { LANGUAGE_NAMES, readLanguage } from '~/query/run';
import { t } from '~/state/language';
import { refresh } from '~/state/route';
import { useVariables } from './DashboardView';
import { modernPanel } from './model/legacy';
import { PANEL_TYPES } from './model/report';
import { targetQuery, withQuery } from './model/targets';
import type { Dashboard, Panel, Target } from './model/types';
import { PanelCard } from './panels/PanelCard';

interface Props {
  dashboard: Dashboard;
  panel: Panel;
  onChange: (panel: Panel) => void;
  onClose: () => void;
}

const UNITS = [
  'none',
  'short',
  'percent',
  'percentunit',
  's',
  'ms',
  'bytes',
  'Bps',
  'reqps',
  'ops',
];
export const PREVIEW_DELAY = 500;

export function PanelEditor({ dashboard, panel: stored, onChange, onClose }: Props) {
  const panel = modernPanel(stored);
  const [previewed] = useDebouncedValue(stored, PREVIEW_DELAY);
  const bindings = useVariables(dashboard).data?.value.bindings;
  const change = (changes: Partial<Panel>) => onChange({ ...panel, ...changes });
  const { targets = [], gridPos, fieldConfig } = panel;

  const select = (
    label: string,
    value: string | number,
    choices: readonly (string | number)[],
    choose: (value: string) => void,
  ) => (
    <NativeSelect
      size="xs"
      label={label}
      value={String(value)}
      data={[...new Set([...choices, value])].map(String)}
      onChange={(event) => choose(event.currentTarget.value)}
    />
  );
  function addQuery() {
    const refId = [...'ABCDEFGHIJKLMNOPQRSTUVWXYZ'].find(
      (letter) => !targets.some((target) => target.refId === letter),
    );
    change({ targets: [...targets, withQuery({ refId }, { language: 'promql', text: '' })] });
  }

  return (
    <Dialog title={t('Edit the panel', '패널 편집')} size={900} onClose={onClose}>
      <div style={{ height: 250 }}>
        {bindings && <PanelCard key={previewed.type} panel={previewed} bindings={bindings} />}
      </div>
      <div className="row ends">
        <TextInput
          size="xs"
          style={{ flex: '1 1 200px' }}
          label={t('Panel title', '패널 제목')}
          value={panel.title}
          onChange={(event) => change({ title: event.currentTarget.value })}
        />
        {select(t('Type', '종류'), panel.type, PANEL_TYPES, (type) => change({ type }))}
        {select(t('Unit', '단위'), fieldConfig?.defaults?.unit ?? 'none', UNITS, (unit) =>
          change({ fieldConfig: { ...fieldConfig, defaults: { ...fieldConfig?.defaults, unit } } }),
        )}
        {select(t('Width, of 24', '너비 (최대 24)'), gridPos.w, [4, 6, 8, 12, 16, 24], (w) =>
          change({ gridPos: { ...gridPos, w: Number(w) } }),
        )}
        {select(t('Height', '높이'), gridPos.h, [4, 6, 8, 12, 16], (h) =>
          change({ gridPos: { ...gridPos, h: Number(h) } }),
        )}
      </div>
      {panel.type === 'text' ? (
        <Textarea
          label="Markdown"
          rows={8}
          value={panel.options?.content ?? ''}
          onChange={(event) =>
            change({ options: { ...panel.options, content: event.currentTarget.value } })
          }
        />
      ) : (
        targets.map((target, at) => (
          <TargetEditor
            key={at}
            panel={panel}
            target={target}
            onChange={(changed) =>
              change({ targets: changed ? targets.with(at, changed) : targets.toSpliced(at, 1) })
            }
          />
        ))
      )}
      <div className="row">
        {panel.type !== 'text' && (
          <Button onClick={addQuery}>{t('Add a query', '쿼리 추가')}</Button>
        )}
        <span className="grow" />
        <Button variant="filled" onClick={onClose}>
          {t('Done', '완료')}
        </Button>
      </div>
    </Dialog>
  );
}

function TargetEditor({
  panel,
  target,
  onChange,
}: {
  panel: Panel;
  target: Target;
  onChange: (target?: Target) => void;
}) {
  const query = targetQuery(panel, target) ?? { language: 'promql', text: '' };
  return (
    <div className="stack tight">
      <div className="row">
        <b>{target.refId}</b>
        <NativeSelect
          size="xs"
          aria-label={t('Query language', '쿼리 언어')}
          value={query.language}
          data={Object.entries(LANGUAGE_NAMES).map(([value, label]) => ({ value, label }))}
          onChange={(event) =>
            onChange(
              withQuery(target, { ...query, language: readLanguage(event.currentTarget.value) }),
            )
          }
        />
        <TextInput
          size="xs"
          className="grow"
          aria-label={t('Legend', '범례')}
          placeholder={t('Legend, such as {{job}}', '범례 (예: {{job}})')}
          value={target.legendFormat ?? ''}
          onChange={(event) => onChange({ ...target, legendFormat: event.currentTarget.value })}
        />
        <Button onClick={() => onChange(undefined)}>{t('Remove', '제거')}</Button>
      </div>
      <QueryEditor
        query={query}
        onChange={(text) => onChange(withQuery(target, { ...query, text }))}
        onRun={refresh}
      />
    </div>
  );
}
