// Colours and completion for the four languages. Only the server validates a query.
import type { CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import { PostgreSQL, sql as sqlSupport } from '@codemirror/lang-sql';
import { StreamLanguage } from '@codemirror/language';
import type { Extension } from '@codemirror/state';
import { PromQLExtension } from '@prometheus-io/codemirror-promql';
import { queryClient } from '~/api/answer';
import { currentTenant } from '~/api/client';
import { logLabels, logLabelValues } from '~/api/loki';
import { labelNames, labelValues, matchingSeries, metricMetadata } from '~/api/prometheus';
import { sql } from '~/api/sql';
import { traceAttributes, traceAttributeValues } from '~/api/tempo';
import { escapeQuoted, metricSelector, openQuote } from '~/query/quote';
import type { QueryLanguage } from '~/query/run';
import { MINUTE, type Range } from '~/state/range';

const words = (text: string) => text.trim().split(/\s+/);

const LOGQL_WORDS =
  words(`json logfmt regexp pattern unpack line_format label_format decolorize drop keep
  unwrap rate count_over_time bytes_rate bytes_over_time absent_over_time sum_over_time avg_over_time
  min_over_time max_over_time quantile_over_time sum avg min max count topk bottomk sort sort_desc by
  without offset and or unless`);
const TRACEQL_WORDS =
  words(`count avg min max sum by select coalesce rate count_over_time sum_over_time
  min_over_time max_over_time avg_over_time quantile_over_time histogram_over_time compare topk bottomk
  error ok unset server client producer consumer internal nil true false`);
const SQL_TABLES = ['logs', 'spans', 'metrics'];
const SQL_WORDS = [
  ...SQL_TABLES,
  ...words('has_token json_value date_bin approx_percentile_cont $__timeFilter $__timeGroup'),
];

export function languageSupport(language: QueryLanguage, range: () => Range): Extension {
  switch (language) {
    case 'promql':
      return promqlSupport(range);
    case 'logql':
      return pipelineSupport(LOGQL_WORDS, {
        names: () =>
          cached(['log-labels'], async () => [
            ...(await logLabels({}, range())),
            'detected_level',
            'trace_id',
          ]),
        values: (name) => cached(['log-values', name], () => logLabelValues({}, name, range())),
      });
    case 'traceql':
      return pipelineSupport(TRACEQL_WORDS, {
        names: () => cached(['span-attributes'], () => traceAttributes({}, range())),
        values: (name) =>
          cached(['span-values', name], () => traceAttributeValues({}, name, range())),
      });
    case 'sql':
      return [
        sqlSupport({ dialect: PostgreSQL, upperCaseKeywords: true }),
        PostgreSQL.language.data.of({ autocomplete: completeSql }),
      ];
  }
}

function promqlSupport(range: () => Range): Extension {
  const selector = (metric?: string) => (metric ? metricSelector(metric) : undefined);
  const remote = {
    metricNames: () => cached(['metric-names'], () => labelValues({}, '__name__', range())),
    labelNames: (metric?: string) =>
      cached(['labels', metric], () => labelNames({}, range(), selector(metric))),
    labelValues: (name: string, metric?: string) =>
      cached(['values', name, metric], () => labelValues({}, name, range(), selector(metric))),
    series: async (metric: string) => {
      const all = await cached(['series', metric], () =>
        matchingSeries({}, metricSelector(metric), range()),
      );
      return all.map((labels) => new Map(Object.entries(labels)));
    },
    metricMetadata: async () =>
      Object.fromEntries(
        await cached(['metadata'], async () => Object.entries(await metricMetadata({}))),
      ),
    flags: async () => ({}),
  };
  return new PromQLExtension().activateLinter(false).setComplete({ remote }).asExtension();
}

/** LogQL and TraceQL share their tokens, and their conditions look alike. */
function pipelineSupport(
  keywords: string[],
  source: { names: () => Promise<string[]>; values: (name: string) => Promise<string[]> },
): Extension {
  async function autocomplete(context: CompletionContext): Promise<CompletionResult | null> {
    const before = context.state.sliceDoc(0, context.pos);
    if (openQuote(before, 'other')) {
      const [, name, typed = ''] = /([\w.:]+)\s*(?:=~?|!=|!~)\s*"([^"]*)$/.exec(before) ?? [];
      if (!name) return null;
      const options = (await source.values(name)).map((label) => ({
        label,
        apply: escapeQuoted(label),
      }));
      return { from: context.pos - typed.length, options, validFor: /^[^"]*$/ };
    }
    return completeWord(context, /[\w.:]*/, async () => [...(await source.names()), ...keywords]);
  }

  return StreamLanguage.define({
    languageData: { autocomplete },
    token(stream) {
      if (stream.match(/^("(\\.|[^"\\])*"?|`[^`]*`?)/)) return 'string';
      if (stream.match(/^(#|\/\/).*/)) return 'comment';
      if (stream.match(/^\d[\w.]*/)) return 'number';
      if (stream.match(/^[\w.:]+/))
        return keywords.includes(stream.current()) ? 'keyword' : 'labelName';
      return /[|=!~<>&]/.test(stream.next() ?? '') ? 'operator' : null;
    },
  });
}

function completeSql(context: CompletionContext): Promise<CompletionResult | null> | null {
  if (openQuote(context.state.sliceDoc(0, context.pos), 'sql')) return null;
  const named = SQL_TABLES.filter((table) => context.state.doc.toString().includes(table));
  const columns = (table: string) =>
    cached(['columns', table], async () =>
      (await sql<{ column_name: string }>({}, `DESCRIBE ${table}`)).map((row) => row.column_name),
    );
  return completeWord(context, /[\w$]*/, async () => [
    ...SQL_WORDS,
    ...(await Promise.all((named.length > 0 ? named : SQL_TABLES).map(columns))).flat(),
  ]);
}

async function completeWord(
  context: CompletionContext,
  pattern: RegExp,
  load: () => Promise<string[]>,
): Promise<CompletionResult | null> {
  const word = context.matchBefore(pattern);
  if (!word || (!word.text && !context.explicit)) return null;
  return { from: word.from, options: [...new Set(await load())].map((label) => ({ label })) };
}

/** Completion offers nothing if its request fails. Running the query then shows the reason. */
function cached<T>(key: unknown[], load: () => Promise<T[]>): Promise<T[]> {
  const queryKey = ['completion', currentTenant(), ...key];
  return queryClient.fetchQuery({ queryKey, queryFn: load, staleTime: MINUTE }).catch(() => []);
}
