// The matchers of a silence as text, one a line: `service="orders"`.
import type { Matcher } from '~/api/alerts';
import { t } from '~/state/language';

export function printMatcher({ name, value, isRegex, isEqual = true }: Matcher): string {
  const operator = isRegex ? (isEqual ? '=~' : '!~') : isEqual ? '=' : '!=';
  return `${name}${operator}${JSON.stringify(value)}`;
}

export function parseMatchers(text: string): Matcher[] {
  return text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => {
      const [, name, operator = '', value = ''] =
        /^\s*([^=!~]+?)\s*(=~|!~|!=|=)\s*(.*?)\s*$/.exec(line) ?? [];
      if (!name)
        throw new Error(
          t(`Write "${line}" as name="value".`, `"${line}"을(를) name="value" 형식으로 쓰세요.`),
        );
      return {
        name,
        value: unquote(value),
        isRegex: operator.endsWith('~'),
        isEqual: operator.startsWith('='),
      };
    });
}

function unquote(value: string): string {
  if (!/^".*"$/.test(value)) return value;
  try {
    return JSON.parse(value) as string;
  } catch {
    // A regular expression may have escapes that JSON lacks, such as \d.
    return value.slice(1, -1);
  }
}
