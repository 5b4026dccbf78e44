// What a row shows of a log line.

import { lineLabel, type LogLine } from '~/api/loki';

const MESSAGE_FIELDS = ['message', 'msg', 'event', 'log'];
const MAX_ROW_LENGTH = 400;

export function parseJsonObject(body: string): Record<string, unknown> | undefined {
  if (!body.startsWith('{')) return undefined;
  try {
    return JSON.parse(body) as Record<string, unknown>;
  } catch {
    return undefined;
  }
}

/** A line's exception goes first, because frameworks log the same long words for every failure. */
export function lineText(line: LogLine): { message: string; fields: string } {
  const text = rowText(line.body);
  const type = lineLabel(line, 'exception_type').split('.').at(-1);
  if (!type) return text;
  return { message: cut(`${type}: ${lineLabel(line, 'exception_message')}`), fields: text.message };
}

/** Splits a JSON line into its message and its other fields. Both are cut to the size of a row. */
export function rowText(body: string): { message: string; fields: string } {
  const object = parseJsonObject(body);
  const key = MESSAGE_FIELDS.find((name) => typeof object?.[name] === 'string');
  if (!object || !key) return { message: cut(body), fields: '' };

  const others = Object.entries(object).filter(([name]) => name !== key);
  const fields = others.map(
    ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  return { message: cut(String(object[key])), fields: cut(fields.join(' ')) };
}

function cut(text: string): string {
  // oxlint-disable-next-line no-control-regex -- removes the colour codes of terminals
  const plain = text.slice(0, MAX_ROW_LENGTH).replace(/\u001b\[[\d;]*m/g, '');
  return text.length > MAX_ROW_LENGTH ? `${plain}…` : plain;
}
