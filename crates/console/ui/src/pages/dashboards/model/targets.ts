// A panel's targets as queries. One server answers all data sources, so only their type counts.
import { isSearch, type Query, type QueryLanguage } from '~/query/run';
import type { Datasource, Panel, Target } from './types';

/** The data sources of `deploy/grafana`, so that Grafana can draw an exported dashboard. */
const DATASOURCES: Record<QueryLanguage, Datasource> = {
  promql: { type: 'prometheus', uid: 'bonghwa-metrics' },
  logql: { type: 'loki', uid: 'bonghwa-logs' },
  traceql: { type: 'tempo', uid: 'bonghwa-traces' },
  sql: { type: 'bonghwa-sql', uid: 'bonghwa-sql' },
};

/** Returns the type of a data source, or else its name, which often has the type in it. */
export function datasourceHint(datasource?: Datasource): string {
  return String(
    (typeof datasource === 'string' ? datasource : (datasource?.type ?? datasource?.uid)) ?? '',
  ).toLowerCase();
}

/** Returns `undefined` for a target of another kind of data source. */
export function targetQuery(panel: Panel, target: Target): Query | undefined {
  const hint = datasourceHint(target.datasource) || datasourceHint(panel.datasource);
  if (typeof target.expr === 'string')
    return {
      language: hint.includes('loki') || panel.type === 'logs' ? 'logql' : 'promql',
      text: target.expr,
    };
  if (typeof target.query === 'string' && hint.includes('tempo'))
    return { language: 'traceql', text: target.query };
  const text = target.rawSql ?? infinitySql(target);
  return typeof text === 'string' ? { language: 'sql', text } : undefined;
}

export function withQuery(target: Target, { language, text }: Query): Target {
  if (language === 'sql' && infinitySql(target) !== undefined) {
    return {
      ...target,
      url_options: { ...target.url_options, data: JSON.stringify({ query: text }) },
    };
  }
  const { expr: _expr, query: _query, rawSql: _rawSql, ...others } = target;
  const key = { promql: 'expr', logql: 'expr', traceql: 'query', sql: 'rawSql' }[language];
  return { ...others, datasource: DATASOURCES[language], [key]: text };
}

export function panelOfQuery(query: Query, title: string): Omit<Panel, 'id'> {
  const isTable =
    query.language === 'sql'
      ? !/\$__timeGroup|date_bin|date_trunc/i.test(query.text)
      : isSearch(query);
  const type = !isTable ? 'timeseries' : query.language === 'logql' ? 'logs' : 'table';
  return {
    type,
    title,
    gridPos: { x: 0, y: 0, w: 12, h: 8 },
    datasource: DATASOURCES[query.language],
    targets: [withQuery({ refId: 'A' }, query)],
  };
}

function infinitySql(target: Target): string | undefined {
  try {
    return (JSON.parse(target.url_options?.data ?? '{}') as { query?: string }).query;
  } catch {
    return undefined;
  }
}
