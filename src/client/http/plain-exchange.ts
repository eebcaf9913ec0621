/**
 * Sends one request on a pooled connection and reads its response. `node:http` would double the CPU time of a call, and
 * loading `undici` takes 220 ms, which every command would pay.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { StringDecoder } from 'node:string_decoder';
import { binaryPageType, decodeBinaryPage } from '../../api/binary-page.ts';
import type { HttpAttempt } from './attempt.ts';
import { contentCodingOf, identityHeaderText } from './codings.ts';
import type { HttpFailure, HttpRequest, NodeResponse, WholeReceiver, WholeSender } from './exchange.ts';
import { connectionLost, invalidResponse } from './exchange.ts';
import type { PooledConnection, Receiver } from './pooled-connections.ts';
import { parseJson } from './response-parts.ts';
import { ResponseParser, type ResponseSink } from './response-parser.ts';

/** Safety: a line break in a path or a header would start another header or request. The names are constants. */
export function isSendable({ path, headers }: HttpRequest): boolean {
  for (const name in headers) if (/[^\t\x20-\x7e\x80-\xff]/.test(headers[name] as string)) return false;
  return !/[^\x21-\x7e\x80-\xff]/.test(path);
}

export class PlainExchange implements Receiver, ResponseSink, WholeReceiver {
  readonly #connection: PooledConnection;
  readonly #attempt: HttpAttempt;
  readonly #finish: (result: NodeResponse | HttpFailure) => void;
  readonly #parser: ResponseParser;
  readonly #chunks: Buffer[] = [];
  #status = 0;
  #headers: IncomingHttpHeaders = {};
  /** Takes the body if it is read as lines. */
  #readLines: ((bytes: Buffer) => void) | undefined;

  /** The request must be sendable. `finish` is called once, after the connection has been released or closed. */
  constructor(
    connection: PooledConnection,
    attempt: HttpAttempt,
    finish: (result: NodeResponse | HttpFailure) => void,
  ) {
    this.#connection = connection;
    this.#attempt = attempt;
    this.#finish = finish;
    this.#parser = new ResponseParser(attempt.request.method, this);
  }

  start(): void {
    const { socket } = this.#connection;
    this.#connection.receiver = this;
    if (this.#attempt.request.background === true) socket.unref();
    else socket.ref();
    this.#attempt.start(socket, () => this.#write());
  }

  onBytes(bytes: Buffer): void {
    const progress = this.#parser.read(bytes);
    if (progress === 'done') this.#complete();
    else if (progress === 'invalid') this.#connection.destroy(invalidResponse(this.#parser.refusedCoding));
  }

  onEnd(): void {
    if (this.#parser.endsAtClose) this.#complete();
  }

  onClose(error = connectionLost()): void {
    this.#finish(this.#attempt.failure(error));
  }

  onHead(status: number, headers: IncomingHttpHeaders): void {
    this.#status = status;
    this.#headers = headers;
    this.#attempt.responded = true;
    this.#connection.responded();
    const { onLine, headers: sent } = this.#attempt.request;
    // Lines take effect before `ClusterPin` sees the response, so its check of the sender is repeated here.
    if (onLine === undefined || status !== 200 || !('flotilla-node' in headers)) return;
    if (contentCodingOf(headers) !== undefined) return;
    if (headers['flotilla-cluster'] === sent['Flotilla-Cluster']) this.#readLines = lineReader(onLine);
  }

  onBody(bytes: Buffer): void {
    if (this.#readLines === undefined) this.#chunks.push(Buffer.from(bytes));
    else this.#readLines(bytes);
  }

  onWhole(status: number, headers: IncomingHttpHeaders, body: Buffer): void {
    if (this.#connection.receiver !== this) return;
    this.onHead(status, headers);
    if (this.#readLines === undefined) this.#chunks.push(body);
    else this.#readLines(body);
    this.#complete(true);
  }

  #write(): void {
    const { socket, address } = this.#connection;
    const { method, path, headers, body } = this.#attempt.request;
    let headerText = `\r\nHost: ${address.authority}`;
    for (const name in headers) headerText += `\r\n${name}: ${headers[name]}`;
    const length = body?.length ?? 0;
    if (length > 0 || method === 'PUT' || method === 'POST') headerText += `\r\nContent-Length: ${length}`;
    if ((socket as Partial<WholeSender>).maybeSendWhole?.(this.#attempt.request, headerText, this) === true) return;
    headerText += identityHeaderText;
    const head = `${method} ${address.prefix}${path} HTTP/1.1${headerText}\r\n\r\n`;
    if (body === undefined || length === 0) return void socket.write(head, 'latin1');
    // One write, because a node's fast path takes only a request that arrives whole.
    socket.cork();
    socket.write(head, 'latin1');
    socket.write(body);
    socket.uncork();
  }

  #complete(keepsAlive = this.#parser.keepsAlive): void {
    const [connection, chunks] = [this.#connection, this.#chunks];
    // The handler of a line may have closed the store.
    if (connection.receiver !== this) return;
    const body = chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
    const response: NodeResponse = { type: 'answer', status: this.#status, headers: this.#headers, body };
    if (isCutShort(this.#attempt.request, response)) return connection.destroy(connectionLost());
    connection.receiver = undefined;
    this.#attempt.end();
    // After an early refusal, the server may read the rest of the body as a request.
    if (keepsAlive && connection.socket.writableLength === 0) connection.release();
    // A node that is stopping responds with 503 and closes the connection, and another server may take its address.
    else if (this.#status === 503) connection.destroy();
    else connection.retire();
    // A proxy announces that it delimits a body in this way. A stub of nock does not, and answers only the stubbed request.
    const endedAtClose = this.#parser.endsAtClose && this.#parser.announcesClose;
    this.#finish(endedAtClose ? { ...response, endedAtClose } : response);
  }
}

/**
 * A node sends large JSON without a length, and a proxy may drop the length of any body. If the node stops midway, the
 * proxy may still end the response properly. Only the body's own format then shows that the connection was lost.
 */
function isCutShort({ method, path }: HttpRequest, { status, headers, body }: NodeResponse): boolean {
  if (headers['content-length'] !== undefined || headers['flotilla-node'] === undefined) return false;
  if (status === 204 || status === 304 || method === 'HEAD') return false;
  // A key's value has no format, whatever its content type. Its reader checks `endedAtClose` instead.
  const isValue = status === 200 && method === 'GET' && path.startsWith('/v1/kv/');
  if (isValue || contentCodingOf(headers) !== undefined) return false;
  const type = headers['content-type'] ?? '';
  if (type.startsWith(binaryPageType)) return decodeBinaryPage(body) === undefined;
  return /^application\/(?:problem\+)?json\b/.test(type) && parseJson(body) === undefined;
}

function lineReader(onLine: (line: string) => void): (bytes: Buffer) => void {
  const decoder = new StringDecoder();
  let partial = '';
  return (bytes) => {
    const lines = decoder.write(bytes).split('\n');
    lines[0] = partial + (lines[0] ?? '');
    partial = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  };
}
