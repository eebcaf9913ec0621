/**
 * Reads requests for single keys in the form that nearly all of them have: whole, alone in what arrived, and with nothing about them that two
 * readers could take for two things. Everything else is left to Node's parser, which knows all of HTTP/1.1 and refuses what is wrong.
 *
 * Safety: whoever stands between a client and this node must never see other borders between requests than are seen here (request
 * smuggling; RFC 9112, sections 6.3 and 11.2). So there is no leniency to have opinions about: one Content-Length of digits alone, no
 * Transfer-Encoding, no header twice, no folded line, no line ends but CR LF, and exactly as many bytes as that comes to.
 */
import { viewOf, writeBytes } from '../../../base/bytes.ts';
import type { IncomingHttpHeaders } from 'node:http';
import type { WholeRequest } from './carrier.ts';
import { keyPrefix } from '../routes/handlers.ts';

/** Of what arrives so many bytes are looked at for the end of the headers. Whoever sends more of them is served by Node. */
const headBytesMax = 4096;
const versionText = ' HTTP/1.1';
/** A target has no spaces and no control characters, and is ASCII. */
const targetText = /^[\x21-\x7e]+$/;
/** Name, then value without the spaces around it; visible ASCII and spaces (RFC 9110, sections 5.1 and 5.5). */
const headerLine = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*((?:[\x21-\x7e]+(?:[ \t]+[\x21-\x7e]+)*)?)[ \t]*$/;
/** Headers that say how a message is framed or what becomes of its connection. */
const leftToNode = new Set([
  'transfer-encoding',
  'expect',
  'upgrade',
  'trailer',
  'te',
  'proxy-connection',
  'keep-alive',
]);
const noBody = Buffer.alloc(0);

/** Of one connection. */
export class PlainRequests {
  /** Clients say the same with each request but for its first line: what it came to is kept. */
  #headerText = '';
  #headers: IncomingHttpHeaders = {};
  #bodyBytes = 0;
  readonly #headBytesMax: number;

  constructor({ headerBytesMax }: { readonly headerBytesMax: number }) {
    this.#headBytesMax = Math.min(headBytesMax, headerBytesMax);
  }

  /** The request that `chunk` is, all of it; undefined when it is anything else. Nothing of `chunk` is kept. */
  read(chunk: Buffer): WholeRequest | undefined {
    const text = chunk.toString('latin1', 0, Math.min(chunk.length, this.#headBytesMax));
    const lineEnd = text.indexOf('\r\n');
    const headEnd = text.indexOf('\r\n\r\n', lineEnd);
    if (lineEnd === -1 || headEnd === -1) return undefined;
    const method = methodOf(text);
    if (method === undefined || !text.startsWith(versionText, lineEnd - versionText.length)) return undefined;
    const url = text.slice(method.length + 1, lineEnd - versionText.length);
    if (!url.startsWith(keyPrefix) || !targetText.test(url)) return undefined;
    const headerText = text.slice(lineEnd, headEnd);
    if (headerText !== this.#headerText && !this.#maybeReadHeaders(headerText)) return undefined;
    const bodyAt = headEnd + 4;
    if (chunk.length !== bodyAt + this.#bodyBytes || (this.#bodyBytes > 0 && method !== 'PUT')) return undefined;
    const body = this.#bodyBytes === 0 ? noBody : Buffer.allocUnsafe(this.#bodyBytes);
    if (body !== noBody) writeBytes(body, viewOf(chunk, bodyAt, chunk.length), 0);
    return { method, url, httpVersion: '1.1', headers: this.#headers, complete: true, body };
  }

  /** `text`: each header with CR LF before it. */
  #maybeReadHeaders(text: string): boolean {
    // What an object has of itself counts as sent twice: Node's parser knows what to make of such names.
    const headers: Record<string, string> = {};
    const [, ...lines] = text.split('\r\n');
    for (const line of lines) {
      const [, sentName, value] = headerLine.exec(line) ?? [];
      if (sentName === undefined || value === undefined) return false;
      const name = sentName.toLowerCase();
      if (leftToNode.has(name) || headers[name] !== undefined) return false;
      headers[name] = value;
    }
    const { connection, 'content-length': declared = '0' } = headers;
    if (connection !== undefined && connection.toLowerCase() !== 'keep-alive') return false;
    if (!/^[0-9]{1,9}$/.test(declared)) return false;
    this.#headerText = text;
    this.#headers = headers;
    this.#bodyBytes = Number(declared);
    return true;
  }
}

function methodOf(text: string): 'GET' | 'PUT' | 'DELETE' | 'HEAD' | undefined {
  if (text.startsWith('GET ')) return 'GET';
  if (text.startsWith('PUT ')) return 'PUT';
  if (text.startsWith('DELETE ')) return 'DELETE';
  return text.startsWith('HEAD ') ? 'HEAD' : undefined;
}
