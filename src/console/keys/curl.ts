/** Writes a request as a curl command for a POSIX shell. */
import { binaryOf, decodeUtf8 } from './key.ts';

export interface CurlRequest {
  /** Percent-encoded. */
  readonly url: string;
  readonly method?: 'PUT';
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** The command reads the token from `$FLOTILLA_TOKEN`. It never contains the token itself. */
  readonly needsToken: boolean;
}

/** Linux limits one argument to 128 KiB. A longer body is piped from the shell's own `printf`. */
const argumentBytesMax = 32 * 1024;
/** A terminal would act on these when they are pasted, or hide them. Line feeds are safe within quotes. */
const unprintable = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;

export function curlCommand({ url, method, headers = {}, body, needsToken }: CurlRequest): string {
  // Without -g, curl reads the brackets of an IPv6 address as a pattern.
  const lines = [`curl -sSL${url.includes('[') ? 'g' : ''}${method ? ` -X ${method}` : ''} ${quote(url)}`];
  if (needsToken) lines.push('-H "Authorization: Bearer $FLOTILLA_TOKEN"');
  for (const [name, value] of Object.entries(headers)) lines.push(`-H ${quoteHeader(`${name}: ${value}`)}`);
  const command = (...last: string[]): string => [...lines, ...last].join(' \\\n  ');
  if (body === undefined) return command();
  const text = body.length <= argumentBytesMax ? decodeUtf8(body) : undefined;
  // Unlike --data-binary, --data-raw does not read a file when the value starts with @.
  if (text !== undefined && !unprintable.test(text)) return command(`--data-raw ${quote(text)}`);
  return `printf %s ${quote(btoa(binaryOf(body)))} | base64 -d | ${command('--data-binary @-')}`;
}

function quote(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

/** A header has one byte per character, whatever the terminal's encoding. */
function quoteHeader(header: string): string {
  if (/^[ -~]*$/.test(header)) return quote(header);
  const octal = header.replaceAll(/[^\w :;=/-]/g, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, '0')}`);
  return `"$(printf '${octal}')"`;
}
