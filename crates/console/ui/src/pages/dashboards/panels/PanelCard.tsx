// One panel. It runs its queries when it first comes into view.
import { useIntersection } from '@mantine/hooks';
import { useMemo, useState, type ComponentType, type ReactNode } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { Boundary } from '~/components/Boundary';
import { Card } from '~/components/Card';
import { Empty, Loaded } from '~/components/Loaded';
import { LogList } from '~/components/logs/LogList';
import { TraceTable } from '~/components/TraceTable';
import { t } from '~/state/language';
import { rowCount } from '../data/frames';
import { loadPanel, type PanelData } from '../data/load';
import { interpolateText, type Bindings } from '../model/interpolate';
import { modernPanel } from '../model/legacy';
import { isDrawable, unsupportedType } from '../model/report';
import type { Panel } from '../model/types';
import { BucketHeatmap } from './BucketHeatmap';
import { Markdown } from './Markdown';
import './panels.css';
import type { PanelProps } from './props';
import { ServiceGraph } from './ServiceGraph';
import { Table } from './Table';
import { TimeSeries } from './TimeSeries';
import { BarGauge, Gauge, Pie, Stat } from './values';

interface Props {
  panel: Panel;
  bindings: Bindings;
  actions?: ReactNode;
}

const VIEWS: Record<string, ComponentType<PanelProps>> = {
  timeseries: TimeSeries,
  stat: Stat,
  gauge: Gauge,
  bargauge: BarGauge,
  piechart: Pie,
  table: Table,
  heatmap: BucketHeatmap,
};

export function PanelCard(props: Props) {
  const { ref, entry } = useIntersection<HTMLDivElement>({ rootMargin: '300px' });
  const [wasSeen, setSeen] = useState(false);
  if (entry?.isIntersecting && !wasSeen) setSeen(true);
  return (
    <div ref={ref} className="panel">
      <Boundary>
        <PanelContent {...props} wasSeen={wasSeen} />
      </Boundary>
    </div>
  );
}

function PanelContent({ panel: stored, bindings, actions, wasSeen }: Props & { wasSeen: boolean }) {
  const panel = useMemo(() => modernPanel(stored), [stored]);
  const hasQueries = isDrawable(panel.type) && panel.type !== 'text' && panel.type !== 'nodeGraph';
  const { gridPos: _position, title, ...content } = panel;
  const answer = useRangeAnswer(
    ['panel', content, bindings],
    (call, range) => loadPanel(call, panel, bindings, range),
    { enabled: hasQueries && wasSeen },
  );

  return (
    <Card
      title={interpolateText(title, bindings)}
      query={answer.data?.value.queries[0]}
      actions={actions}
    >
      <div
        className="panel-body"
        tabIndex={0}
        title={
          typeof panel.description === 'string' && panel.type !== 'timeseries'
            ? panel.description
            : undefined
        }
      >
        {!isDrawable(panel.type) && <Empty>{unsupportedType(panel.type)}</Empty>}
        {panel.type === 'text' && (
          <Markdown text={interpolateText(panel.options?.content ?? '', bindings)} />
        )}
        {panel.type === 'nodeGraph' && wasSeen && <ServiceGraph />}
        {hasQueries && wasSeen && (
          <Loaded answer={answer} height={40}>
            {(data) => <DataView panel={panel} data={data} bindings={bindings} />}
          </Loaded>
        )}
      </div>
    </Card>
  );
}

function DataView({
  panel,
  data,
  bindings,
}: {
  panel: Panel;
  data: PanelData;
  bindings: Bindings;
}) {
  if (data.lines.length > 0) return <LogList lines={data.lines} />;
  if (data.traces.length > 0) return <TraceTable traces={data.traces} />;
  if (!data.frames.some((frame) => rowCount(frame) > 0))
    return <Empty>{panel.fieldConfig?.defaults?.noValue ?? t('No data', '데이터 없음')}</Empty>;
  const View = VIEWS[panel.type] ?? Table;
  return <View panel={panel} data={data} bindings={bindings} />;
}
