// The values that a rule would have seen.
import type { Call } from '~/api/client';
import { promInstant, promRange } from '~/api/prometheus';
import { withLaterPoints, type Series } from '~/api/series';
import { columnRoles, rowSeries, type ColumnRoles } from '~/query/rowSeries';
import { runQuery, type Query } from '~/query/run';
import { t } from '~/state/language';
import { MINUTE, stepFor, type Range } from '~/state/range';
import { valueColumn, WINDOW } from './rule';

export interface History {
  series: Series[];
  range: Range;
  step: number;
  columns?: ColumnRoles;
}

const MAX_STEPS = 2100;

export async function loadHistory(call: Call, query: Query, range: Range): Promise<History> {
  // In these two languages a step is also the window, which must be that of the rule.
  const step =
    query.language === 'sql' || query.language === 'traceql'
      ? WINDOW
      : Math.max(MINUTE, stepFor(range, MAX_STEPS));
  const hasHistory = query.language !== 'sql' || query.text.includes('$__timeGroup');
  if (!hasHistory) {
    call.notes?.push(
      t(
        'This shows only the present. To try SQL on history, group by $__timeGroup(time) and filter by $__timeFilter(time).',
        '현재 값만 표시합니다. SQL을 과거 데이터로 시험하려면 $__timeGroup(time)으로 묶고 $__timeFilter(time)로 거르세요.',
      ),
    );
  }

  if (query.language === 'promql')
    return { series: await promHistory(call, query.text, range, step), range, step };

  const result = await runQuery(
    call,
    query,
    hasHistory ? range : { from: range.to - WINDOW, to: range.to },
    step,
  );
  if (result.kind !== 'rows')
    return { series: result.kind === 'series' ? result.series : [], range, step };

  const columns =
    result.rows.length > 0 ? columnRoles(result.rows) : await describe(call, query, range);
  if (columns.values.length === 0) {
    throw new Error(
      t(
        'A rule needs a column with a number, such as count(*) AS value.',
        '규칙에는 count(*) AS value 같은 숫자 열이 필요합니다.',
      ),
    );
  }
  return {
    series: rowSeries(result.rows, { ...columns, values: [valueColumn(columns)] }, range.to),
    range,
    step,
    columns,
  };
}

/** The last step may lie minutes back, before the first sample of a new metric. So add the present. */
async function promHistory(call: Call, text: string, range: Range, step: number) {
  const [past, present] = await Promise.all([
    promRange(call, text, range, step),
    promInstant(call, text, range.to),
  ]);
  return withLaterPoints(past, present);
}

/** A rule needs the names of its columns, also if its query has never found a row. */
async function describe(call: Call, query: Query, range: Range): Promise<ColumnRoles> {
  const result = await runQuery(call, { ...query, text: `DESCRIBE ${query.text}` }, range, WINDOW);
  const roles: ColumnRoles = { labels: [], values: [] };
  for (const { column_name, data_type } of result.kind === 'rows' ? result.rows : []) {
    const name = String(column_name);
    if (/^(U?Int|Float|Decimal)/.test(String(data_type))) roles.values.push(name);
    else if (roles.time === undefined && String(data_type).startsWith('Timestamp'))
      roles.time = name;
    else roles.labels.push(name);
  }
  return roles;
}
