/**
 * One request and its response. All responses to parsed requests pass through here. Except for streams, status, headers
 * and body are written together, so that a response is never left half sent.
 */
import { errorTable, problem, problemContentType, type ErrorCode } from '../../../api/errors.ts';
import { assert } from '../../../base/assert.ts';
import type { Account } from '../../../cluster/scheduler/account.ts';
import type { TakeSchedulerTurn } from '../../../cluster/scheduler/request-queue.ts';
import type { OperationLabel } from '../../metrics/ports.ts';
import type { Principal } from '../../service/access.ts';
import type { Diagnosis } from '../../service/diagnosis/diagnosis.ts';
import type { RequestUsage } from '../../service/diagnosis/request-usage.ts';
import { freeBytesPerRequest } from '../../service/memory-budget.ts';
import { checked, type CheckedBody } from '../checked-body.ts';
import { ResponseStream } from './response-stream.ts';
import type { DirectCarrier, NodeCarrier, RequestHead } from './carrier.ts';
import type { HttpConnection } from './connection.ts';
import { addCorsHeaders, allowedOriginOf } from './cors.ts';
import type { Failure } from '../failure.ts';
import { splitTarget } from '../parse/target.ts';

/** What an exchange needs from its HTTP server. */
export interface ExchangeHost {
  readonly nodeId: string;
  readonly lingerTimeoutMs: number;
  /** An unread body up to this size is discarded. A larger one closes the connection. */
  readonly unreadBytesMax: number;
  /** A stream's connection is closed if the client reads nothing for this long. */
  readonly streamStallTimeoutMs: number;
  readonly corsOrigins: readonly string[];
  readonly takeSchedulerTurn: TakeSchedulerTurn;
  readonly diagnosis: Pick<Diagnosis, 'usageOf'>;
  clusterId(): string | undefined;
  draining(): boolean;
  newRequestId(): string;
  /** Called before each response is sent. It may add headers. */
  beforeResponse(exchange: Exchange, status: number, headers: string[]): void;
  refused(code: ErrorCode): void;
  finished(exchange: Exchange): void;
  /** A request stays open, but no longer counts as in flight. */
  detached(exchange: Exchange): void;
}

const halfClosedWaitMsMax = 1000;

export class Exchange {
  readonly request: RequestHead;
  readonly connection: HttpConnection<Exchange>;
  /** The request's credentials. The services decide whether they are valid. */
  readonly principal: Principal;
  readonly account: Account;
  /** A route tells it which keys the request has used. */
  readonly usage: RequestUsage;
  /** Set only on the fast path, where the body arrives with the headers. */
  readonly body: Buffer | undefined;
  /** The request cannot change any state (RFC 9110, section 9.2.1). */
  readonly safe: boolean;
  /** Set if the request comes from a page that `cors.origins` allows to call this route. */
  readonly allowedOrigin: string | undefined;
  /** It was queued on its connection. A request that is shed on arrival never is. */
  entered = false;
  detached = false;
  /** For metrics and logs. */
  operation: OperationLabel = 'none';
  /** When its headers arrived, in monotonic ms, plus any time that it asked to wait. Its duration counts from here. */
  startedAt = performance.now();
  /** How long it waited in the scheduler before it started. */
  waitedMs = 0;
  /** The length of the body of a put or a transaction, once it has been read. A redirect names it. */
  bodyBytes = 0;
  responseStarted = false;
  readonly #response: (NodeCarrier | DirectCarrier)['response'];
  readonly #node: NodeCarrier | undefined;
  readonly #host: ExchangeHost;
  #awaitsContinue: boolean;
  #finished = false;
  #requestId: string | undefined;

  constructor(options: {
    readonly carrier: NodeCarrier | DirectCarrier;
    readonly connection: HttpConnection<Exchange>;
    readonly awaitsContinue: boolean;
    readonly host: ExchangeHost;
  }) {
    const { carrier } = options;
    const { method, url = '' } = carrier.request;
    this.request = carrier.request;
    this.#response = carrier.response;
    if (isWhole(carrier)) this.body = carrier.request.body;
    else this.#node = carrier;
    this.connection = options.connection;
    this.principal = options.connection.principal.of(carrier.request.headers.authorization);
    this.account = options.connection.account.of(this.principal, carrier.request.headers['flotilla-client']);
    this.usage = options.host.diagnosis.usageOf(options.connection.account.caller);
    this.safe = (method === 'GET' && !changesByGet(url)) || method === 'HEAD';
    this.allowedOrigin = allowedOriginOf(carrier.request, options.host.corsOrigins);
    this.#awaitsContinue = options.awaitsContinue;
    this.#host = options.host;
  }

  /** Node's own objects, which Express and incomplete bodies need. */
  get node(): NodeCarrier {
    assert(this.#node !== undefined, 'a request that needs the objects of Node is left to its parser');
    return this.#node;
  }

  /** Responds. `headers` is name, value, name, value. The length, node and connection headers are appended to it. */
  respond(status: number, headers: string[], body: Buffer | string): void {
    const requestId = this.#requestId ?? this.#sentRequestId();
    if (requestId !== undefined) headers.push('X-Request-Id', requestId);
    this.#write(status, headers, body);
  }

  notModified(headers: string[]): void {
    this.respond(304, headers, '');
  }

  json(status: number, body: CheckedBody, headers: string[] = []): void {
    headers.push('Content-Type', 'application/json', 'Cache-Control', 'no-store');
    this.respond(status, headers, `${JSON.stringify(body)}\n`);
  }

  /** Starts a response of unknown length. The caller must end it. */
  stream(headers: string[]): ResponseStream {
    const requestId = this.#requestId ?? this.#sentRequestId();
    if (requestId !== undefined) headers.push('X-Request-Id', requestId);
    // An unwanted request body is not read during the stream, so the connection must close afterwards.
    if (this.#leavesBodyUnread()) this.connection.closing = true;
    this.#writeHead(200, headers);
    const { connection } = this;
    const response = this.#response;
    const [writer, buffer] = 'inChunks' in response ? [response.inChunks(), connection.socket] : [response, response];
    const stallTimeoutMs = this.#host.streamStallTimeoutMs * connection.stallTimeoutFactor;
    return new ResponseStream({ writer, buffer, connection, stallTimeoutMs, ended: () => this.#finish() });
  }

  /** The client's request id, or a generated one. Every call returns the same id. */
  requestId(): string {
    return (this.#requestId ??= this.#sentRequestId() ?? this.#host.newRequestId());
  }

  problem(failure: Failure): void {
    this.#host.refused(failure.code);
    this.usage.failed(failure.code);
    const requestId = this.requestId();
    const headers = ['Content-Type', problemContentType, 'Cache-Control', 'no-store', 'X-Request-Id', requestId];
    if (failure.headers !== undefined) headers.push(...failure.headers);
    const body = problem({ ...failure, requestId });
    this.#write(errorTable[failure.code].status, headers, `${JSON.stringify(checked('problem', body))}\n`);
  }

  /** Sends "100 Continue" if the client is waiting for it. */
  sendContinue(): void {
    if (!this.#awaitsContinue) return;
    this.#awaitsContinue = false;
    this.node.response.writeContinue();
  }

  /** Ends the exchange without a response, because the client has disconnected. */
  abandon(): void {
    this.#finish();
  }

  /** Destroys the connection, after a failure during or after the response. */
  destroy(): void {
    this.connection.socket.destroy();
    this.#finish();
  }

  /** Stops counting the request as in flight, because it may stay open for days. */
  detach(): void {
    assert(!this.detached && !this.#finished, 'an exchange is detached once, while it is open');
    this.detached = true;
    this.#host.detached(this);
  }

  /** Waits in the scheduler before a costly step. The step runs even if its turn does not come. */
  takeSchedulerTurn(cost: number): Promise<unknown> | undefined {
    return this.#host.takeSchedulerTurn(cost, { account: this.account });
  }

  get hasWaitedLong(): boolean {
    return this.waitedMs >= halfClosedWaitMsMax;
  }

  /** A client that has closed its side may still read, but one that has also waited long has presumably left. */
  get isAbandoned(): boolean {
    return this.hasWaitedLong && this.connection.socket.readableEnded;
  }

  get isFinished(): boolean {
    return this.#finished;
  }

  #write(status: number, headers: string[], body: Buffer | string): void {
    assert(!this.#finished, 'a request is answered once');
    const length = typeof body === 'string' ? Buffer.byteLength(body) : body.length;
    // A 304 would have to give the length of the omitted body, and a 204 must have none (RFC 9110, section 8.6).
    if (status !== 304 && status !== 204) headers.push('Content-Length', String(length));
    const lingers = this.#leavesBodyUnread();
    this.#writeHead(status, headers, lingers);
    if (lingers) this.#linger(body);
    // A socket counts a string in characters, and the memory budget needs the bytes of a large one.
    else this.#response.end(length > body.length + freeBytesPerRequest ? Buffer.from(body) : body);
    this.#finish();
  }

  #writeHead(status: number, headers: string[], lingers = false): void {
    this.responseStarted = true;
    this.#host.beforeResponse(this, status, headers);
    if (this.allowedOrigin !== undefined) addCorsHeaders(this.allowedOrigin, headers);
    headers.push('Flotilla-Node', this.#host.nodeId);
    const clusterId = this.#host.clusterId();
    if (clusterId !== undefined) headers.push('Flotilla-Cluster', clusterId);
    const { connection } = this;
    // Only the last pipelined response may close the connection, because Node drops those after it.
    const last = !this.entered || connection.pendingRequests === 1;
    if (lingers || (last && (connection.closing || this.#host.draining()))) {
      headers.push('Connection', 'close');
      connection.closing = true;
    } else if (!this.#response.shouldKeepAlive) {
      connection.closing = true;
    }
    this.#response.writeHead(status, headers);
  }

  #finish(): void {
    if (this.#finished) return;
    this.#finished = true;
    const response = this.#node?.response;
    // A pipelined response has no socket until the earlier ones are sent.
    const isQueued = this.responseStarted && response?.socket === null && !response.writableFinished;
    if (isQueued) this.connection.noteQueued(response);
    this.#host.finished(this);
  }

  /** A client that waits for "100 Continue" may or may not send its body after a refusal, so it cannot be skipped. */
  #leavesBodyUnread(): boolean {
    if (this.request.complete) return false;
    if (this.#awaitsContinue) return true;
    const { headers } = this.request;
    if (headers['transfer-encoding'] !== undefined) return true;
    return Number(headers['content-length'] ?? 0) > this.#host.unreadBytesMax;
  }

  /**
   * Sends the whole response, discards input until the client stops or `lingerTimeoutMs` passes, and only then closes.
   * Closing a socket with unread bytes resets it, and the reset could overtake the response.
   */
  #linger(body: Buffer | string): void {
    const { request, response } = this.node;
    if (request.method === 'HEAD') response.flushHeaders();
    else response.write(body);
    const close = (): void => {
      clearTimeout(timer);
      response.end();
    };
    const timer = setTimeout(close, this.#host.lingerTimeoutMs);
    request.removeAllListeners('data');
    request.once('end', close).once('close', close).resume();
  }

  /** The client's request id, if it has 1 to 128 visible ASCII characters. */
  #sentRequestId(): string | undefined {
    const sent = this.request.headers['x-request-id'];
    return typeof sent === 'string' && /^[\x21-\x7e]{1,128}$/.test(sent) ? sent : undefined;
  }
}

function isWhole(carrier: NodeCarrier | DirectCarrier): carrier is DirectCarrier {
  return 'body' in carrier.request;
}

/** `GET /set` writes. This matches more spellings than the router does, so that none of them counts as safe. */
function changesByGet(url: string): boolean {
  return url.includes('/set') && /^\/+set\b/.test(splitTarget(url).path);
}
