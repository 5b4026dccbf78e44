// Puts the values of variables into queries and texts.
import { escapeInside, escapeRegex, openQuote, sqlString } from '~/query/quote';
import type { Query } from '~/query/run';
import { t } from '~/state/language';
import { MINUTE, type Range } from '~/state/range';

export interface Binding {
  values: string[];
  /** A variable that allows several values becomes a regular expression. */
  isMulti?: boolean;
  /** The dashboard's author wrote the values, so they may be pieces of a query. */
  isAuthored?: boolean;
  /** Stands for "All", exactly as the author wrote it. */
  allValue?: string;
  /** The variable's query found nothing. */
  isUnset?: boolean;
}

export type Bindings = Record<string, Binding | undefined>;

const REFERENCE = /\$(\w+)|\$\{([\w.]+)(?::([^}]+))?\}|\[\[(\w+)(?::(\w+))?\]\]/g;

/** SDKs export once a minute by default, and a rate needs several samples. */
const MIN_RATE_INTERVAL = 4 * MINUTE;

export function timeBindings(range: Range, step: number): Bindings {
  const seconds = (ms: number) => Math.max(1, Math.round(ms / 1000));
  const length = range.to - range.from;
  const values = {
    __interval: `${seconds(step)}s`,
    __auto: `${seconds(step)}s`,
    __interval_ms: step,
    __rate_interval: `${seconds(Math.max(MIN_RATE_INTERVAL, step + MINUTE))}s`,
    __range: `${seconds(length)}s`,
    __range_s: seconds(length),
    __range_ms: length,
    __from: range.from,
    __to: range.to,
  };
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [name, { values: [String(value)] }]),
  );
}

/** A value stays text: it is escaped inside a string, and must be a plain word outside one. */
export function interpolateQuery({ language, text }: Query, bindings: Bindings): Query {
  const syntax = language === 'sql' ? 'sql' : 'other';
  const filled = replaceReferences(text, bindings, (binding, format, at) => {
    if (binding.allValue !== undefined) return binding.allValue;
    const quote = openQuote(text.slice(0, at), syntax);
    const value = formatValues(
      binding,
      format ?? (binding.isMulti && syntax !== 'sql' ? 'regex' : 'csv'),
    );
    if (quote) return escapeInside(value, quote, syntax);
    // An empty name would be a syntax error. With this one, the panel says that it has no data.
    if (binding.isUnset) return 'unset';

    if (
      syntax === 'sql' &&
      (format === 'sqlstring' || format === 'singlequote' || (binding.isMulti && !format))
    )
      return binding.values.map(sqlString).join(', ');
    if (binding.isAuthored || binding.values.every((each) => /^-?[\w.:]*$/.test(each)))
      return formatValues(binding, format ?? 'csv');
    throw new Error(
      t(
        `The value "${value}" cannot stand outside quotes in a query.`,
        `"${value}" 값은 쿼리에서 따옴표 밖에 쓸 수 없습니다.`,
      ),
    );
  });
  return { language, text: filled };
}

export function interpolateText(
  text: string,
  bindings: Bindings,
  escape = (value: string) => value,
): string {
  return replaceReferences(text, bindings, (binding, format) =>
    escape(format ? formatValues(binding, format) : binding.values.join(', ')),
  );
}

/** Reads a regular expression that may stand between slashes. Without them, it must match all. */
export function readRegex(text: string): RegExp {
  const [, pattern, flags = ''] = /^\/(.*)\/([gimsuy]*)$/s.exec(text) ?? [];
  return pattern === undefined
    ? new RegExp(`^${text}$`)
    : new RegExp(pattern, flags.replace(/[gy]/g, ''));
}

function replaceReferences(
  text: string,
  bindings: Bindings,
  print: (binding: Binding, format: string | undefined, at: number) => string,
): string {
  return text.replace(
    REFERENCE,
    (
      reference,
      plain?: string,
      braced?: string,
      bracedFormat?: string,
      old?: string,
      oldFormat?: string,
      at = 0,
    ) => {
      const name = plain ?? braced ?? old ?? '';
      const binding = Object.hasOwn(bindings, name) ? bindings[name] : undefined;
      return binding ? print(binding, bracedFormat ?? oldFormat, at as number) : reference;
    },
  );
}

function formatValues({ values }: Binding, format: string): string {
  if (format === 'date:seconds') return String(Math.floor(Number(values[0]) / 1000));
  if (format.startsWith('date')) return new Date(Number(values[0])).toISOString();
  if (format === 'pipe') return values.join('|');
  if (format !== 'regex') return values.join(',');
  const choices = values.map(escapeRegex).join('|');
  return values.length > 1 ? `(${choices})` : choices;
}
