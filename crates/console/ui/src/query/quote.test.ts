import { expect, test } from 'vitest';
import {
  embeddable,
  escapeInside,
  escapeRegex,
  labelName,
  metricSelector,
  openQuote,
  quoted,
  sqlName,
  sqlString,
} from './quote';

const ODD_TEXTS = [
  "it's",
  '"} or {a="',
  'back\\',
  '\\"',
  'line\nbreak',
  '`',
  '주문 🔥',
  '-- #',
  '.*+?[](){}|^$',
];

test.each(ODD_TEXTS)('%j stays one string in every language', (text) => {
  expect(JSON.parse(quoted(text))).toBe(text);
  expect(openQuote(quoted(text), 'other')).toBe('');
  expect(openQuote(`'${escapeInside(text, "'", 'other')}`, 'other')).toBe("'");
  expect(sqlString(text)).toMatch(/^'([^']|'')*'$/);
  expect(sqlName(text)).toMatch(/^"([^"]|"")*"$/);
  expect(new RegExp(`^${escapeRegex(text)}$`).test(text)).toBe(true);
});

test('names cannot carry syntax', () => {
  expect(labelName('http.route"} |')).toBe('http_route____');
  expect(labelName('1st')).toBe('_1st');
  expect(metricSelector('up')).toBe('up');
  expect(metricSelector('a.b"')).toBe('{"a.b\\""}');
});

test('a comment hides neither quotes nor what follows the expression', () => {
  expect(openQuote("up # it's\n", 'other')).toBe('');
  expect(embeddable('SELECT 1 -- note')).toBe('SELECT 1 -- note\n');
  expect(embeddable('SELECT 1;')).toBe('SELECT 1');
});

test('a backtick cannot end a raw string', () => {
  expect(() => escapeInside('a`b', '`', 'other')).toThrow('backtick');
});
