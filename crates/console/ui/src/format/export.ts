// Files and links that leave the console.

/** A spreadsheet runs a cell that starts like a formula, so such a text gets a leading quote. */
export function toCsv(rows: (string | number)[][]): string {
  const cell = (value: string | number) =>
    typeof value === 'number'
      ? String(value)
      : `"${value.replace(/^(?=\s*[=+\-@]|[\t\r])/, "'").replaceAll('"', '""')}"`;
  return rows.map((row) => `${row.map(cell).join(',')}\r\n`).join('');
}

export function downloadCsv(name: string, rows: (string | number)[][]) {
  // Excel reads Korean text only after a byte order mark.
  download(name, `\uFEFF${toCsv(rows)}`, 'text/csv');
}

export function download(name: string, text: string, type: string) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([text], { type }));
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}

/** Returns the URL only if following it cannot run a script. */
export function safeUrl(url: string | undefined): string | undefined {
  return url !== undefined && /^(https?:\/\/|mailto:|#\/)/i.test(url) ? url : undefined;
}

/** The clipboard API exists only on HTTPS and localhost. */
export async function copyText(text: string) {
  if (window.isSecureContext) return navigator.clipboard.writeText(text);
  const putText = (event: ClipboardEvent) => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', putText, { once: true });
  document.execCommand('copy');
}
