// Turns the search field and the chosen filters into LogQL.
import { ALL_STREAMS } from '~/api/loki';
import { embeddable, escapeRegex, labelName, quoted } from '~/query/quote';
import { scopeStages, type Scope } from '~/query/service';

/** A filter as the URL holds it: `name=value`, `name!=value`, `|>pattern` or `!>pattern`. */
export type LogFilter = string;

export function fieldFilter(name: string, value: string, include: boolean): LogFilter {
  return `${labelName(name)}${include ? '=' : '!='}${value}`;
}

export function patternFilter(pattern: string, include: boolean): LogFilter {
  return `${include ? '|>' : '!>'}${pattern}`;
}

/** Text that starts like a stream selector is LogQL. A pasted piece of JSON is not. */
export function isLogQl(search: string): boolean {
  return /^\s*\{\s*[\w}]/.test(search);
}

export function buildLogQuery(search: string, scope: Scope, filters: LogFilter[]): string {
  const service = scope.service === undefined ? undefined : `service_name=${quoted(scope.service)}`;
  const start = isLogQl(search)
    ? [embeddable(search), ...(service ? [`| ${service}`] : [])]
    : [service ? `{${service}}` : ALL_STREAMS, ...wordStages(search)];
  return [...start, ...scopeStages(scope), ...filters.flatMap(filterStage)].join(' ');
}

/** Each word or "quoted phrase" must occur, in any case. A leading minus excludes it. */
function wordStages(search: string): string[] {
  return [...search.matchAll(/(-?)(?:"([^"]+)"(?=\s|$)|(\S+))/g)].map(
    ([, minus, phrase, word]) =>
      `${minus ? '!~' : '|~'} ${quoted(`(?i)${escapeRegex(phrase ?? word ?? '')}`)}`,
  );
}

function filterStage(filter: LogFilter): string[] {
  if (/^[|!]>/.test(filter)) return [`${filter.slice(0, 2)} ${quoted(filter.slice(2))}`];
  const [, name, operator, value = ''] = /^(\w+)(!?=)(.*)$/s.exec(filter) ?? [];
  return name ? [`| ${labelName(name)}${operator}${quoted(value)}`] : [];
}
