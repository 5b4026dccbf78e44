// The only place that puts a user's text into a query. Text must stay text in all four languages.

export function sqlString(text: string): string {
  return `'${escapeSql(text)}'`;
}

export function escapeSql(text: string): string {
  return text.replaceAll("'", "''");
}

export function sqlName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function sqlTime(time: number): string {
  return sqlString(new Date(time).toISOString());
}

/** A string of PromQL, LogQL or TraceQL. All three read Go's escapes. */
export function quoted(text: string): string {
  return `"${escapeQuoted(text)}"`;
}

export function escapeQuoted(text: string): string {
  return JSON.stringify(text.toWellFormed()).slice(1, -1);
}

/** A regular expression that matches exactly this text. It still needs `quoted`. */
export function escapeRegex(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}

/** A label's name in LogQL, which has no quoted names. The server spells attributes the same way. */
export function labelName(name: string): string {
  return name.replace(/\W/g, '_').replace(/^(?=\d|$)/, '_');
}

export function metricSelector(name: string): string {
  return /^[a-zA-Z_:][\w:]*$/.test(name) ? name : `{${quoted(name)}}`;
}

/** Closes a user's expression with a line break if it may end in a comment. */
export function embeddable(expression: string): string {
  const text = expression.trim().replace(/;$/, '');
  return /(#|--|\/\/)[^\n]*$/.test(text) ? `${text}\n` : text;
}

/** Returns the quotation mark of the string that is open at the end of a query, or ''. */
export function openQuote(query: string, language: 'sql' | 'other'): string {
  const commentStart = language === 'sql' ? '--' : '#';
  let open = '';
  for (let at = 0; at < query.length; at++) {
    const character = query[at]!;
    if (open) {
      if (character === open) open = '';
      else if (character === '\\' && open !== '`' && language !== 'sql') at++;
    } else if (query.startsWith(commentStart, at)) {
      while (at < query.length && query[at] !== '\n') at++;
    } else if ('"\'`'.includes(character)) {
      open = character;
    }
  }
  return open;
}

/** Escapes text for the inside of a string that was opened with this quotation mark. */
export function escapeInside(text: string, quote: string, language: 'sql' | 'other'): string {
  if (language === 'sql') return text.replaceAll(quote, quote + quote);
  if (quote === '"') return escapeQuoted(text);
  if (quote === "'") return text.replace(/[\\']/g, '\\$&').replaceAll('\n', '\\n');
  if (text.includes('`'))
    throw new Error('A value with a backtick cannot stand between backticks.');
  return text;
}
