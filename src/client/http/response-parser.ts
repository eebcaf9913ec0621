/**
 * Parses one HTTP/1.1 response (RFC 9112), from a node or from a reverse proxy.
 *
 * Safety: a call must never get a part of another's response. The parser therefore accepts only a subset of what Node's
 * parser accepts, and reads that subset in the same way. It refuses everything that parsers could disagree on: folded
 * lines, bare line feeds, repeated or conflicting lengths, compressing codings, and bytes after the end. Empty lines
 * between responses, which some proxies add, belong to neither and are skipped.
 */
import { maxHeaderSize, type IncomingHttpHeaders } from 'node:http';

export interface ResponseSink {
  /** Called for each `100 Continue`. */
  onContinue?(): void;
  /** Called once, for the final response. Names are in lower case. */
  onHead(status: number, headers: IncomingHttpHeaders): void;
  /** The bytes are valid only during the call. */
  onBody(bytes: Buffer): void;
}

type State = 'head' | 'body' | 'until-close' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailer' | 'done' | 'invalid';

/** Node's parser drops any further ones. */
const headersMax = 1000;
const token = "[!#$%&'*+.^_`|~0-9A-Za-z-]+";
const text = String.raw`[\t\x20-\x7e\x80-\xff]*`;
const quoted = String.raw`"(?:[\t !#-\[\]-~\x80-\xff]|\\[\t -~])*"`;
const headText = new RegExp(String.raw`^HTTP/1\.[01] [1-9]\d\d(?: ${text})?(?:\r\n${token}:${text})*$`);
const chunkSizeLine = new RegExp(`^0*[0-9A-Fa-f]{1,12}(?:;${token}(?:=(?:${token}|${quoted})?)?)*$`);
const trailerLine = new RegExp(`^(?!content-length:|transfer-encoding:|(?:proxy-)?connection:)${token}:${text}$`, 'i');
const [headEnd, lineEnd] = [Buffer.from('\r\n\r\n'), Buffer.from('\r\n')];

/** As in Node.js, only the first of these counts, and other repeated headers are joined. */
const singleHeaders: ReadonlySet<string> = new Set([
  ...['age', 'authorization', 'content-type', 'etag', 'expires', 'from', 'host', 'if-modified-since'],
  ...['if-unmodified-since', 'last-modified', 'location', 'max-forwards', 'proxy-authorization', 'referer'],
  ...['retry-after', 'server', 'user-agent'],
]);

export class ResponseParser {
  /** Whether the connection may carry another request after this response. */
  keepsAlive = false;
  /** Whether the response says that its sender will close the connection. */
  announcesClose = false;
  /** The response's `Transfer-Encoding`, if it is invalid because that names a compression. */
  refusedCoding: string | undefined;
  readonly #method: string;
  readonly #sink: ResponseSink;
  #state: State = 'head';
  /** The start of a head or line whose end has not arrived. */
  #partial: Buffer | undefined;
  /** The bytes that are left of the body or chunk. */
  #leftBytes = 0;
  /** The size of the heads and trailers so far, which share one limit. */
  #headerBytes = 0;

  constructor(method: string, sink: ResponseSink) {
    this.#method = method;
    this.#sink = sink;
  }

  /** Whether the end of the connection completes the response. */
  get endsAtClose(): boolean {
    return this.#state === 'until-close';
  }

  /** Keeps no reference to `received`. */
  read(received: Buffer): 'more' | 'done' | 'invalid' {
    const bytes = this.#partial === undefined ? received : Buffer.concat([this.#partial, received]);
    this.#partial = undefined;
    for (let at = 0; at < bytes.length;) {
      const state = this.#state;
      if ((state === 'head' || state === 'done') && isLineBreak(bytes[at] as number)) at = this.#skipByte(at);
      else if (state === 'done' || state === 'invalid') return (this.#state = 'invalid');
      else if (state === 'body' || state === 'chunk' || state === 'until-close') at = this.#readBody(bytes, at);
      else at = this.#readText(bytes, at);
    }
    return this.#state === 'done' || this.#state === 'invalid' ? this.#state : 'more';
  }

  #skipByte(at: number): number {
    this.#headerBytes += 1;
    if (this.#headerBytes > maxHeaderSize) this.#state = 'invalid';
    return at + 1;
  }

  #readBody(bytes: Buffer, at: number): number {
    const end = Math.min(bytes.length, at + this.#leftBytes);
    this.#leftBytes -= end - at;
    if (this.#leftBytes === 0) this.#state = this.#state === 'chunk' ? 'chunk-end' : 'done';
    this.#sink.onBody(bytes.subarray(at, end));
    return end;
  }

  /** Reads a whole head, or one line of the chunked coding. */
  #readText(bytes: Buffer, at: number): number {
    const isHead = this.#state === 'head';
    const delimiter = isHead ? headEnd : lineEnd;
    const found = bytes.indexOf(delimiter, at);
    const end = found === -1 ? bytes.length : found + delimiter.length;
    if (this.#headerBytes + end - at > maxHeaderSize) {
      this.#state = 'invalid';
    } else if (found === -1) {
      this.#partial = Buffer.from(bytes.subarray(at));
      // Another kind of server may never send the delimiter, and the call should not wait for its timeout.
      const start = this.#partial.toString('latin1');
      if (/(?<!\r)\n/.test(start) || (isHead && !'HTTP/1.'.startsWith(start.slice(0, 7)))) this.#state = 'invalid';
    } else {
      if (isHead || this.#state === 'trailer') this.#headerBytes += end - at;
      const whole = bytes.toString('latin1', at, found);
      this.#state = isHead ? this.#afterHead(whole) : this.#afterLine(whole);
    }
    return end;
  }

  #afterHead(head: string): State {
    const headers = headText.test(head) ? headersOf(head) : undefined;
    if (headers === undefined) return 'invalid';
    const [status, isHttp10] = [Number(head.slice(9, 12)), head[7] === '0'];
    const { 'content-length': length, 'transfer-encoding': coding, connection = '' } = headers;
    if (/gzip|deflate|compress|br|zstd/i.test(coding ?? '')) this.refusedCoding = coding;
    // Repeated ones have been joined, and so fail here too.
    if (length !== undefined && (coding !== undefined || !/^0*\d{1,15}$/.test(length))) return 'invalid';
    const isChunked = coding?.toLowerCase() === 'chunked';
    if (isChunked ? isHttp10 : coding !== undefined && coding.toLowerCase() !== 'identity') return 'invalid';
    this.#leftBytes = Number(length ?? Infinity);
    const announcesBody = isChunked || (length !== undefined && this.#leftBytes > 0);
    const asksToClose = /close/i.test(connection) || /close/i.test(String(headers['proxy-connection']));
    const closes = asksToClose || (isHttp10 && !/^keep-alive$/i.test(connection));
    if (status < 200) {
      if (status === 101 || announcesBody || coding !== undefined || closes) return 'invalid';
      if (status === 100) this.#sink.onContinue?.();
      return 'head';
    }
    this.announcesClose = closes;
    // A server that closes idle connections within a second might do so just as the next request arrives.
    this.keepsAlive = !closes && !/^timeout=[01]\b/.test(String(headers['keep-alive']));
    // A 204 has no body, but a server that announces one may still send it.
    if (status === 204 && announcesBody) this.keepsAlive = false;
    this.#sink.onHead(status, headers);
    if (status === 204 || status === 304 || this.#method === 'HEAD' || this.#leftBytes === 0) return 'done';
    if (announcesBody) return isChunked ? 'chunk-size' : 'body';
    this.keepsAlive = false;
    return 'until-close';
  }

  #afterLine(line: string): State {
    if (this.#state === 'chunk-end') return line === '' ? 'chunk-size' : 'invalid';
    if (this.#state === 'trailer') return line === '' ? 'done' : trailerLine.test(line) ? 'trailer' : 'invalid';
    if (!chunkSizeLine.test(line)) return 'invalid';
    this.#leftBytes = Number.parseInt(line, 16);
    return this.#leftBytes === 0 ? 'trailer' : 'chunk';
  }
}

/** `head` matches `headText`. */
function headersOf(head: string): IncomingHttpHeaders | undefined {
  const headers: IncomingHttpHeaders = {};
  for (let end = head.indexOf('\r'), count = 1; end !== -1; count += 1) {
    const colon = head.indexOf(':', end);
    const name = head.slice(end + 2, colon).toLowerCase();
    end = head.indexOf('\r', colon);
    let [from, to] = [colon + 1, end === -1 ? head.length : end];
    while (from < to && isBlank(head.charCodeAt(from))) from += 1;
    const untrimmedTo = to;
    while (from < to && isBlank(head.charCodeAt(to - 1))) to -= 1;
    // Node's parser takes a tab after these headers for a part of the value, and so would delimit the body differently.
    const delimitsBody = name === 'content-length' || name === 'transfer-encoding';
    const isUnclear = delimitsBody && head.slice(to, untrimmedTo).includes('\t');
    if (isUnclear || count > headersMax) return undefined;
    const [value, earlier] = [head.slice(from, to), headers[name]];
    if (name === 'set-cookie') (headers['set-cookie'] ??= []).push(value);
    else if (typeof earlier !== 'string') headers[name] = value;
    else if (!singleHeaders.has(name)) headers[name] = earlier + (name === 'cookie' ? '; ' : ', ') + value;
  }
  return headers;
}

export function isLineBreak(code: number): boolean {
  return code === 0x0d || code === 0x0a;
}

function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09;
}
