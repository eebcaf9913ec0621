/**
 * Parses the requests of `api/fast-path.ts` in their common form: complete, alone in one read, and unambiguous. Anything
 * else is left to Node's parser, which implements all of HTTP/1.1 and refuses invalid requests.
 *
 * Safety: a proxy must never see different request boundaries than this parser does (request smuggling; RFC 9112,
 * sections 6.3 and 11.2). So it accepts nothing that parsers could disagree on. It requires at most one Content-Length,
 * of digits only; no Transfer-Encoding; no repeated header; no folded line; only CR LF line endings; and exactly the
 * declared number of bytes.
 */
import { suitsFastPath } from '../../../api/fast-path.ts';
import type { IncomingHttpHeaders } from 'node:http';
import type { WholeRequest } from './carrier.ts';
import { keyPrefix } from '../parse/key.ts';

/** The headers must end within this many bytes. Node's parser handles longer ones. */
const headBytesMax = 4096;
const versionText = ' HTTP/1.1';
/** A target has no spaces and no control characters, and is ASCII. */
const targetText = /^[\x21-\x7e]+$/;
/** Captures the name and the trimmed value: visible ASCII and spaces (RFC 9110, sections 5.1 and 5.5). */
const headerLine = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*((?:[\x21-\x7e]+(?:[ \t]+[\x21-\x7e]+)*)?)[ \t]*$/;
/** Headers that affect message framing or the connection. */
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

const methods: ReadonlySet<string> = new Set(['GET', 'PUT', 'POST', 'DELETE', 'HEAD']);
const framingBytesMax = `DELETE ${versionText}\r\n\r\n`.length;

/** A request from a thread of this process. */
export interface RequestParts {
  readonly method: string;
  readonly url: string;
  /** Each header is preceded by CR LF. */
  readonly headerText: string;
  readonly body: Buffer;
}

/** The parser of one connection. */
export class PlainRequests {
  /** Clients usually repeat their headers exactly, so the last ones are cached with their parsed form. */
  #headerText = '';
  #headers: IncomingHttpHeaders = {};
  #bodyBytes = 0;
  readonly #headBytesMax: number;

  constructor({ headerBytesMax }: { readonly headerBytesMax: number }) {
    this.#headBytesMax = Math.min(headBytesMax, headerBytesMax);
  }

  /** Returns undefined unless `chunk` is exactly one plain request. Keeps no reference to `chunk`. */
  read(chunk: Buffer): WholeRequest | undefined {
    const text = chunk.toString('latin1', 0, Math.min(chunk.length, this.#headBytesMax));
    const lineEnd = text.indexOf('\r\n');
    const headEnd = text.indexOf('\r\n\r\n', lineEnd);
    if (lineEnd === -1 || headEnd === -1) return undefined;
    const method = methodOf(text);
    if (method === undefined || !text.startsWith(versionText, lineEnd - versionText.length)) return undefined;
    const url = text.slice(method.length + 1, lineEnd - versionText.length);
    const bodyAt = headEnd + 4;
    const bodyBytes = chunk.length - bodyAt;
    if (!this.#isPlain({ method, url, headerText: text.slice(lineEnd, headEnd) }, bodyBytes)) return undefined;
    const body = bodyBytes === 0 ? noBody : Buffer.allocUnsafe(bodyBytes);
    if (body !== noBody) body.set(chunk.subarray(bodyAt));
    return { method, url, httpVersion: '1.1', headers: this.#headers, complete: true, body };
  }

  /** Like `read`, for a request that has arrived without framing. */
  readParts(parts: RequestParts): WholeRequest | undefined {
    const { method, url, headerText, body } = parts;
    const fits = url.length + headerText.length + framingBytesMax <= this.#headBytesMax;
    if (!fits || !methods.has(method) || !this.#isPlain(parts, body.length)) return undefined;
    return { method, url, httpVersion: '1.1', headers: this.#headers, complete: true, body };
  }

  #isPlain({ method, url, headerText }: Omit<RequestParts, 'body'>, bodyBytes: number): boolean {
    if (!targetText.test(url)) return false;
    if (headerText !== this.#headerText && !this.#maybeReadHeaders(headerText)) return false;
    if (bodyBytes !== this.#bodyBytes || !suitsFastPath(method, url, bodyBytes)) return false;
    // A scan that may be requested as lines is streamed.
    return url.startsWith(keyPrefix) || !/ndjson/i.test(this.#headers.accept ?? '');
  }

  /** In `text`, each header is preceded by CR LF. */
  #maybeReadHeaders(text: string): boolean {
    // Inherited names such as `constructor` look like repeated headers here, and so are left to Node's parser.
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

function methodOf(text: string): 'GET' | 'PUT' | 'POST' | 'DELETE' | 'HEAD' | undefined {
  if (text.startsWith('GET ')) return 'GET';
  if (text.startsWith('PUT ')) return 'PUT';
  if (text.startsWith('POST ')) return 'POST';
  if (text.startsWith('DELETE ')) return 'DELETE';
  return text.startsWith('HEAD ') ? 'HEAD' : undefined;
}
