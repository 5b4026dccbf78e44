// Finds the choices and the current values of a dashboard's variables.
import type { Call } from '~/api/client';
import { logLabels, logLabelValues } from '~/api/loki';
import { labelNames, labelValues, promInstant } from '~/api/prometheus';
import { compareValues } from '~/components/DataTable';
import { t } from '~/state/language';
import { stepFor, type Range } from '~/state/range';
import {
  interpolateQuery,
  interpolateText,
  readRegex,
  timeBindings,
  type Binding,
  type Bindings,
} from './interpolate';
import { datasourceHint } from './targets';
import type { Variable } from './types';

export const ALL = '$__all';

export interface Choice {
  value: string;
  label: string;
}

export interface ResolvedVariable {
  variable: Variable;
  choices: Choice[];
  selected: string[];
}

/** `chosen` holds the values from the URL. A variable may use the variables before it. */
export async function resolveVariables(
  call: Call,
  variables: Variable[],
  chosen: Record<string, string[]>,
  range: Range,
) {
  const bindings: Bindings = {};
  const resolved: ResolvedVariable[] = [];
  for (const variable of variables) {
    let choices: Choice[] = [];
    try {
      choices = await loadChoices(
        call,
        variable,
        { ...timeBindings(range, stepFor(range, 30)), ...bindings },
        range,
      );
    } catch (error) {
      if (call.signal?.aborted) throw error;
      call.notes?.push(`$${variable.name}: ${(error as Error).message}`);
    }
    const selected = selectValues(variable, choices, chosen[variable.name] ?? []);
    bindings[variable.name] = bind(variable, choices, selected, range);
    resolved.push({ variable, choices, selected });
  }
  return { bindings, resolved };
}

function selectValues(variable: Variable, choices: Choice[], chosen: string[]): string[] {
  if (variable.type === 'constant') return choices.map(({ value }) => value);
  if (chosen.length > 0) return chosen;
  const saved = [variable.current?.value ?? []].flat().map(String);
  if (variable.type === 'textbox') return saved.length > 0 ? saved : [queryText(variable)];

  // A dashboard from elsewhere has saved values that this server may not have.
  const known = saved.filter((value) => choices.some((choice) => choice.value === value));
  if (known.length > 0) return known;
  return variable.includeAll ? [ALL] : [choices[0]?.value ?? ''];
}

function bind(variable: Variable, choices: Choice[], selected: string[], range: Range): Binding {
  if (variable.type === 'interval' && selected[0] === 'auto')
    return { values: [`${stepFor(range, 30) / 1000}s`] };
  const offered = choices.map(({ value }) => value);
  const isAll = selected.includes(ALL);
  const values = isAll ? offered : selected;
  return {
    values,
    isMulti: Boolean(variable.multi || variable.includeAll),
    isAuthored: variable.type !== 'query' && values.every((value) => offered.includes(value)),
    isUnset: variable.type === 'query' && !values.some(Boolean),
    allValue: (isAll && variable.allValue) || undefined,
  };
}

async function loadChoices(
  call: Call,
  variable: Variable,
  bindings: Bindings,
  range: Range,
): Promise<Choice[]> {
  const text = queryText(variable);
  if (variable.type === 'constant') return [{ value: text, label: text }];
  if (variable.type === 'custom' || variable.type === 'interval') {
    return text.split(/(?<!\\),/).map((entry) => {
      const [label = '', value = label] = entry.replaceAll('\\,', ',').trim().split(' : ');
      return { value, label };
    });
  }
  if (variable.type !== 'query') return [];

  const pattern = variable.regex ? readRegex(interpolateText(variable.regex, bindings)) : undefined;
  const choices = new Map<string, Choice>();
  for (const found of await runVariableQuery(call, variable, bindings, range)) {
    const match = pattern ? pattern.exec(found) : undefined;
    if (match === null) continue;
    const value = match?.groups?.value ?? match?.[1] ?? found;
    choices.set(value, { value, label: match?.groups?.text ?? value });
  }
  // Grafana's odd orders ascend, and its even orders descend.
  const sign = variable.sort ? (variable.sort % 2 ? 1 : -1) : 0;
  return [...choices.values()].sort((a, b) => sign * compareValues(a.label, b.label));
}

async function runVariableQuery(
  call: Call,
  variable: Variable,
  bindings: Bindings,
  range: Range,
): Promise<string[]> {
  const { text } = interpolateQuery({ language: 'promql', text: queryText(variable) }, bindings);
  const [, name, argument = ''] = /^\s*(\w+)\((.*)\)\s*$/s.exec(text) ?? [];
  const isLoki = datasourceHint(variable.datasource).includes('loki');

  if (name === 'label_values') {
    const [, selector, label = ''] = /^(?:(.*),)?\s*([^,]*?)\s*$/s.exec(argument) ?? [];
    return isLoki
      ? logLabelValues(call, label, range, selector)
      : labelValues(call, label, range, selector);
  }
  if (name === 'label_names')
    return isLoki ? logLabels(call, range) : labelNames(call, range, argument || undefined);
  if (name === 'metrics')
    return (await labelValues(call, '__name__', range)).filter((metric) =>
      new RegExp(argument).test(metric),
    );
  if (name === 'query_result') {
    return (await promInstant(call, argument, range.to)).map(
      ({ labels: { __name__: metric = '', ...labels }, points }) => {
        const pairs = Object.entries(labels).map(([key, value]) => `${key}="${value}"`);
        return `${metric}{${pairs.join(', ')}} ${points[0]?.[1]} ${points[0]?.[0]}`;
      },
    );
  }
  throw new Error(
    t(
      `This kind of variable query is not supported: ${text}`,
      `지원하지 않는 변수 쿼리입니다: ${text}`,
    ),
  );
}

function queryText({ query }: Variable): string {
  if (typeof query !== 'object' || query === null) return String(query ?? '');
  return query.query ?? `label_values(${query.stream ? `${query.stream}, ` : ''}${query.label})`;
}
