/** The ways in which Windows editors, PowerShell and iconv save text. */
export const encodings: readonly (readonly [name: string, encode: (text: string) => Buffer])[] = [
  ['UTF-8 with a byte order mark', (text) => Buffer.from(`\ufeff${text}`)],
  ['UTF-16LE with a byte order mark', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['UTF-16BE with a byte order mark', (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
];

/** The bytes alone do not say which text these stand for, if it has a character such as "é". */
export const refusedEncodings: typeof encodings = [
  ['Latin-1', (text) => Buffer.from(text, 'latin1')],
  ['UTF-16LE without a byte order mark', (text) => Buffer.from(text, 'utf16le')],
  ['UTF-16BE without a byte order mark', (text) => Buffer.from(text, 'utf16le').swap16()],
];
