// Finds the place in a query that the server's error message is about.

const POSITIONS = [
  /Line: (\d+), Column: (\d+)/,
  /line (\d+), col (\d+)/,
  /(\d+):(\d+): parse error/,
];

/** Returns an offset into the query, if the message names one. */
export function errorPosition(query: string, message: string): number | undefined {
  const match = POSITIONS.map((pattern) => pattern.exec(message)).find(Boolean);
  if (match) {
    const lines = query.split('\n');
    const line = Number(match[1]) - 1;
    const before = lines.slice(0, line).reduce((sum, text) => sum + text.length + 1, 0);
    const column = lengthOfStart(
      lines[line] ?? '',
      Number(match[2]) - 1,
      match[0].startsWith('Line'),
    );
    return Math.min(before + column, query.length);
  }
  if (message.includes('found: EOF')) return query.length;

  const unknownColumn = /there is no column "([^"]+)"/.exec(message)?.[1];
  const at = unknownColumn === undefined ? -1 : query.indexOf(unknownColumn);
  return at < 0 ? undefined : at;
}

/** SQL's columns count characters, the others count bytes, and JavaScript counts UTF-16 units. */
function lengthOfStart(line: string, count: number, countsCharacters: boolean): number {
  if (countsCharacters) return Array.from(line).slice(0, count).join('').length;
  return new TextDecoder().decode(new TextEncoder().encode(line).slice(0, count)).length;
}
