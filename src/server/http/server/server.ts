/** The HTTP listener of a node: its limits, its connections, and how it drains. */
import type { IncomingMessage, Server, ServerOptions, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ErrorCode } from '../../../api/errors.ts';
import { assert } from '../../../base/assert.ts';
import type { HttpReadings } from '../../metrics/ports.ts';
import type { Address } from '../../../network/sockets/dial.ts';
import {
  createHttpServer,
  interceptConnections,
  isTls,
  listen,
  stopAccepting,
} from '../../../network/sockets/listen.ts';
import type { TlsAcceptor } from '../../../network/sockets/tls-acceptor.ts';
import type { Application } from '../application.ts';
import { closeIdleConnection, refuseBrokenRequest } from './broken-request.ts';
import type { DirectCarrier, NodeCarrier } from './carrier.ts';
import { createClientAcceptor } from './client-tls.ts';
import { HttpConnection } from './connection.ts';
import { isPreflight, preflightHeaders } from './cors.ts';
import { DirectConnection } from './direct-connection.ts';
import { Exchange, type ExchangeHost } from './exchange.ts';
import { failure } from '../failure.ts';
import { maybeHandleFast } from './fast-path.ts';
import type { HttpContext } from '../http-context.ts';
import { checkAdmission, checkCluster, checkRequest } from './request-checks.ts';
import { checkHeaderSize, isOutgrown, parserHeaderBytesMax } from './header-limit.ts';
import { addMapHints } from './map-hints.ts';
import { RequestIds } from './request-ids.ts';
import { RequestObserver } from './request-observer.ts';
import { refuse } from '../watch-resume.ts';
import { ConnectionAccount } from './connection-account.ts';
import { maybeStartNow } from './scheduling.ts';

export interface HttpServer {
  /** The URL that it listens on, without a trailing slash. */
  readonly url: string;
  connections(): number;
  /**
   * Stops accepting, and adds `Connection: close` to further responses so that clients move to other nodes. Closes idle
   * connections after `drainIdleMs`, gives requests in flight up to `graceMs`, and then destroys the rest. Never
   * rejects.
   */
  close(graceMs: number): Promise<void>;
}

/** The listener could not be opened. The message is suitable for the startup error. */
export class HttpListenError extends Error {
  override readonly name = 'ListenError';
  /** The system's error code, such as EADDRINUSE. */
  readonly code: string;

  constructor(message: string, code: string, cause: unknown) {
    super(message, { cause });
    this.code = code;
  }
}

/** Listens on `config.http`. Port 0 selects a free port. Rejects with an `HttpListenError`. */
export async function startHttp(options: HttpContext): Promise<HttpServer> {
  const listener = new Listener(options);
  await listener.loadApplication();
  const { host } = options.config.http;
  const port = await listen(listener.server, options.config.http).catch((error: unknown) => {
    throw listenError(options.config.http, error as NodeJS.ErrnoException);
  });
  options.metrics.followHttp(() => listener.readings());
  // A failed accept, as when no file descriptor is left, must not stop the server.
  listener.server.on('error', (error) => options.logger.error({ err: error }, 'HTTP listener error'));
  const scheme = options.config.tls.http === 'required' ? 'https' : 'http';
  return {
    url: `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`,
    connections: () => listener.openConnections,
    close: (graceMs) => listener.close(graceMs),
  };
}

export type ThreadConnection = Pick<DirectConnection, 'maybeServe'>;

export interface ConnectionServer {
  /** Returns the entrance for requests without framing, which only a thread of this process sends. */
  readonly accept: (socket: Socket) => ThreadConnection;
  /** Drops new requests, and resolves when those in flight have been sent their responses, or after `timeoutMs`. */
  readonly finishRequests: (timeoutMs: number) => Promise<void>;
  /** Closes all connections, without responses. */
  readonly disconnect: () => void;
}

/** Serves the connections that are passed to `accept`, and listens nowhere. It lasts as long as the thread. */
export function serveConnections(context: HttpContext): ConnectionServer {
  const listener = new Listener(context);
  return {
    accept: (socket) => listener.accept(socket),
    finishRequests: (timeoutMs) => listener.finishRequests(timeoutMs),
    disconnect: () => listener.closeAll(),
  };
}

/** The error that Node reports for a connection on which no request arrived in time. */
const noRequestError: NodeJS.ErrnoException = Object.assign(new Error('no request received'), {
  code: 'ERR_HTTP_REQUEST_TIMEOUT',
});
/** How often connections are checked while the server drains. */
const drainPollMs = 5;
/** After an event loop turn this short, the accept queue is empty. A busy machine may need several tries. */
const quietTurnMs = 0.5;
const quietTurnsMax = 200;
/** Refused clients reconnect at once; the metric counts them all. */
const refusalLogIntervalMs = 1000;

/** A watch stream is always the last response on its connection. */
function isOpenWatch({ operation, isFinished, connection }: Exchange): boolean {
  return operation === 'watch' && !isFinished && connection.closing;
}

/** Owns the listener, its connections and the count of requests in flight. */
class Listener implements ExchangeHost {
  readonly server: Server;
  readonly nodeId: string;
  readonly lingerTimeoutMs: number;
  readonly unreadBytesMax: number;
  readonly streamStallTimeoutMs: number;
  readonly corsOrigins: readonly string[];
  readonly diagnosis: ExchangeHost['diagnosis'];
  readonly #context: HttpContext;
  /** Loading Express and its routes would slow every start of an embedded store, and many never need it. */
  #application: Application | undefined;
  readonly #connections = new Map<Socket, HttpConnection<Exchange>>();
  readonly #requestIds = new RequestIds();
  readonly #observer: RequestObserver;
  readonly #acceptor: TlsAcceptor | undefined;
  acceptedCount = 0;
  #trackedCount = 0;
  #requests = 0;
  #closesConnections = false;
  #draining = false;
  #dropsRequests = false;
  readonly #cancelChecks: () => void;
  /** The time of the last check, and a clock in ms for client timeouts that excludes stalls of this process. */
  #checkedAt = performance.now();
  #waitedMs = 0;
  #refusalLoggedAt = -Infinity;

  constructor(context: HttpContext) {
    this.#context = context;
    this.nodeId = context.admin.nodeId;
    this.lingerTimeoutMs = context.config.limits.lingerTimeoutMs;
    this.unreadBytesMax = context.config.limits.unreadBytesMax;
    this.streamStallTimeoutMs = context.config.limits.streamStallTimeoutMs;
    this.corsOrigins = context.config.cors.origins;
    this.diagnosis = context.diagnosis;
    this.#observer = new RequestObserver(context);
    this.server = createHttpServer(serverOptions(context));
    this.server.maxConnections = context.config.limits.connectionsMax;
    // The total size of the headers is limited already. A limit on their number would silently drop the excess.
    this.server.maxHeadersCount = 0;
    // Without this undocumented flag, Node drops pending responses when a client half-closes after its request.
    // There is no public equivalent. A Node that ignores it closes such a connection without a response.
    Object.assign(this.server, { httpAllowHalfOpen: true });
    this.#acceptor = this.#interceptConnections();
    this.#listen();
    const checks = setInterval(() => this.#checkConnections(), context.config.limits.connectionCheckIntervalMs);
    checks.unref();
    this.#cancelChecks = () => clearInterval(checks);
  }

  async loadApplication(): Promise<void> {
    const { createApplication } = await import('../application.ts');
    this.#application ??= createApplication(this.#context);
  }

  accept(socket: Socket): ThreadConnection {
    this.server.emit('connection', socket);
    return this.#connections.get(socket)?.direct ?? { maybeServe: () => false };
  }

  get takeSchedulerTurn(): ExchangeHost['takeSchedulerTurn'] {
    return this.#context.scheduler.requests.takeSchedulerTurn;
  }

  clusterId(): string | undefined {
    return this.#context.admin.clusterId();
  }

  draining(): boolean {
    return this.#closesConnections;
  }

  newRequestId(): string {
    return this.#requestIds.next();
  }

  beforeResponse(exchange: Exchange, status: number, headers: string[]): void {
    this.#observer.beforeResponse(exchange, status, headers);
    if (status < 300) addMapHints(this.#context, exchange, headers);
  }

  refused(code: ErrorCode): void {
    this.#context.metrics.requests.refused(code);
  }

  detached({ account }: Exchange): void {
    this.#requests -= 1;
    this.#context.scheduler.requests.end(account);
  }

  finished(exchange: Exchange): void {
    if (!exchange.detached) this.detached(exchange);
    this.#observer.finished(exchange);
    const { connection } = exchange;
    if (exchange.entered) connection.leave();
  }

  readings(): HttpReadings {
    const plaintextConnections = [...this.#connections.keys()].filter((socket) => !isTls(socket)).length;
    return { requests: this.#requests, connections: this.#connections.size, plaintextConnections };
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /**
   * A request may be in transit on a connection that looks idle. If that connection were closed, the client could not
   * tell whether the request was applied. So the listener closes first, because a refused connection proves that
   * nothing was done. Each open connection then gets time for one more request, whose response closes it.
   *
   * The order matters: a client that receives `Connection: close` reconnects at once, and connections in the accept
   * queue are reset when the listener closes.
   */
  async close(graceMs: number): Promise<void> {
    await this.#untilAcceptQueueEmpty();
    const closed = stopAccepting(this.server);
    this.#closesConnections = true;
    // Watches and backups could otherwise stay open indefinitely.
    this.#context.kv.endWatches();
    this.#context.backups.stop();
    await this.#untilNoneIdle();
    this.#draining = true;
    this.#acceptor?.closePending();
    // A connection with a request in flight is closed by its response.
    for (const connection of this.#connections.values()) {
      if (connection.pendingRequests === 0) closeIdleConnection(connection, this);
    }
    const graceTimer = setTimeout(() => this.closeAll(), graceMs);
    await closed;
    clearTimeout(graceTimer);
    this.#cancelChecks();
    this.#observer.close();
    // Stops Node's connection check timer, which is all that remains.
    this.server.close(() => undefined);
  }

  /**
   * Closing the listener resets the connections in its accept queue, which leaves their requests with an unknown
   * outcome. So this waits for a short event loop turn that accepted no connection.
   */
  async #untilAcceptQueueEmpty(): Promise<void> {
    for (let turns = 0; turns < quietTurnsMax; turns += 1) {
      const { acceptedCount } = this;
      const startedAt = performance.now();
      await new Promise((resolve) => setImmediate(resolve));
      if (this.acceptedCount === acceptedCount && performance.now() - startedAt < quietTurnMs) return;
    }
  }

  /** Waits until every connection has a request in flight, whose response closes it, or for `drainIdleMs`. */
  #untilNoneIdle(): Promise<void> {
    const { drainIdleMs } = this.#context.config.limits;
    const startedAt = performance.now();
    return new Promise((resolve) => {
      const poll = (): void => {
        const idle =
          (this.#acceptor?.pending ?? 0) > 0 ||
          [...this.#connections.values()].some(({ pendingRequests }) => pendingRequests === 0);
        if (idle && performance.now() - startedAt < drainIdleMs) setTimeout(poll, drainPollMs);
        else resolve();
      };
      poll();
    });
  }

  async finishRequests(timeoutMs: number): Promise<void> {
    this.#dropsRequests = true;
    const deadlineMs = performance.now() + timeoutMs;
    const isSending = (): boolean => [...this.#connections.keys()].some((socket) => socket.writableLength > 0);
    while ((this.#requests > 0 || isSending()) && performance.now() < deadlineMs) {
      await new Promise((resolve) => setTimeout(resolve, drainPollMs));
    }
  }

  closeAll(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
  }

  /** Node times out neither fast-path connections nor unread responses, which hold memory. */
  #checkConnections(): void {
    const now = performance.now();
    // Clients could not send while the whole machine was stalled, so a late check counts as two intervals at most.
    this.#waitedMs += Math.min(now - this.#checkedAt, 2 * this.#context.config.limits.connectionCheckIntervalMs);
    this.#checkedAt = now;
    for (const [socket, connection] of this.#connections) {
      if (connection.stalledMs(this.#waitedMs) >= this.streamStallTimeoutMs * connection.stallTimeoutFactor) {
        socket.destroy();
        continue;
      }
      const overdue = connection.direct?.overdue(this.#waitedMs);
      if (overdue === 'keepAliveTimeoutMs') socket.destroy();
      else if (overdue !== undefined) refuseBrokenRequest({ error: noRequestError, connection, host: this });
    }
  }

  /** Passes each new connection through TLS, if that is on, and then to the fast path or to Node's parser. */
  #interceptConnections(): TlsAcceptor | undefined {
    const acceptor = createClientAcceptor(this.#context, this, (socket) => this.#read(socket, readByNode));
    const readByNode = interceptConnections(this.server, (socket) => {
      this.acceptedCount += 1;
      this.#context.scheduler.accepted();
      if (acceptor === undefined) this.#read(socket, readByNode);
      else acceptor.accept(socket);
    });
    assert(acceptor === undefined || readByNode !== undefined, 'Node lets TLS precede its HTTP parser');
    return acceptor;
  }

  #read(accepted: Socket, readByNode: ((socket: Socket) => void) | undefined): void {
    const { limits } = this.#context.config;
    if (!limits.fastPath || readByNode === undefined) {
      this.#limitParser(this.#track(accepted));
      return readByNode?.(accepted);
    }
    const direct = new DirectConnection({
      accepted,
      limits,
      serve: (request, response) => this.#accept({ request, response }, connection, false),
      leaveToNode: () => {
        connection.direct = undefined;
        this.#limitParser(connection);
        readByNode(direct.socket);
      },
    });
    const connection = this.#track(direct.socket);
    connection.direct = direct;
  }

  /** Node reads this property of the server whenever its parser takes a connection. */
  #limitParser(connection: HttpConnection<Exchange>): void {
    connection.parserBytesMax = parserHeaderBytesMax(this.#context);
    Object.assign(this.server, { maxHeaderSize: connection.parserBytesMax });
  }

  #listen(): void {
    const { server } = this;
    const connectionOf = (request: IncomingMessage): HttpConnection<Exchange> | undefined =>
      this.#connections.get(request.socket);
    const accept = (request: IncomingMessage, response: ServerResponse, awaitsContinue: boolean): void =>
      this.#accept({ request, response }, connectionOf(request), awaitsContinue);
    server.on('request', (request, response) => accept(request, response, false));
    server.on('checkContinue', (request, response) => accept(request, response, true));
    server.on('checkExpectation', (request, response) => {
      const exchange = this.#begin({ request, response }, connectionOf(request), true);
      if (exchange === undefined) return;
      exchange.problem(failure('expectation_failed', 'Only Expect: 100-continue is supported.'));
    });
    server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
      const connection = this.#connections.get(socket as Socket);
      // Node reports its timeout for the whole request once, and goes on reading if nothing is done about it.
      if (error.code === noRequestError.code && connection?.upload?.isFinished === false) return;
      if (connection === undefined) return void socket.destroy();
      // A 431 would end a watch for good. A client whose old connection closes tries a new one, with the current limit.
      const isSilent = error.code === 'HPE_HEADER_OVERFLOW' && isOutgrown(this.#context, connection.parserBytesMax);
      refuseBrokenRequest({ error, connection, host: this, isSilent });
    });
    server.on('drop', () => this.#connectionRefused());
  }

  #connectionRefused(): void {
    const { metrics, logger } = this.#context;
    metrics.requests.connectionRefused();
    const now = performance.now();
    if (now - this.#refusalLoggedAt < refusalLogIntervalMs) return;
    this.#refusalLoggedAt = now;
    logger.warn({ connectionsMax: this.server.maxConnections }, 'HTTP connection refused: too many are open');
  }

  #track(socket: Socket): HttpConnection<Exchange> {
    const account = new ConnectionAccount(this.#context.access, String((this.#trackedCount += 1)));
    const connection = new HttpConnection<Exchange>(socket, account, (exchange) => this.#enter(exchange));
    this.#connections.set(socket, connection);
    socket.once('close', () => this.#connections.delete(socket));
    return connection;
  }

  #begin(
    carrier: NodeCarrier | DirectCarrier,
    connection: HttpConnection<Exchange> | undefined,
    awaitsContinue: boolean,
  ): Exchange | undefined {
    // No request is served after the response that closes a connection (RFC 9112, section 9.6).
    if (connection === undefined || connection.closing || this.#dropsRequests) return undefined;
    const exchange = new Exchange({ carrier, connection, awaitsContinue, host: this });
    this.#requests += 1;
    this.#context.scheduler.requests.begin(exchange.account);
    return exchange;
  }

  #accept(
    carrier: NodeCarrier | DirectCarrier,
    connection: HttpConnection<Exchange> | undefined,
    awaitsContinue: boolean,
  ): void {
    const exchange = this.#begin(carrier, connection, awaitsContinue);
    if (exchange === undefined) return;
    exchange.connection.allowedOrigin = exchange.allowedOrigin;
    // A preflight precedes all checks: a page cannot read its refusal, but can read that of the request that follows.
    if (exchange.allowedOrigin !== undefined && isPreflight(exchange.request)) {
      return exchange.respond(204, preflightHeaders(exchange.request), '');
    }
    const refusal = checkAdmission(this.#context, exchange, this.#draining);
    if (refusal === undefined) exchange.connection.enter(exchange);
    else refuse(this.#context, exchange, refusal);
  }

  #enter(exchange: Exchange): void {
    if (maybeStartNow(this.#context, exchange, this.#serve)) this.#serve(exchange);
  }

  readonly #serve = (exchange: Exchange): void => {
    // The client disconnected while the request was queued, so it is dropped without being started.
    if (exchange.connection.socket.destroyed) return exchange.abandon();
    const refusal =
      checkHeaderSize(this.#context, exchange.request) ??
      checkCluster(exchange.request, this.clusterId()) ??
      checkRequest(this.#context, exchange);
    if (refusal !== undefined) return exchange.problem(refusal);
    if (maybeHandleFast(this.#context, exchange)) return;
    // The application is a part of the program, so a failure to load it stops the node.
    if (this.#application === undefined) return void this.loadApplication().then(() => this.#serve(exchange));
    this.#application(exchange);
    if (isOpenWatch(exchange)) exchange.connection.closeWithClient();
  };
}

function serverOptions(context: HttpContext): ServerOptions {
  const { limits } = context.config;
  return {
    maxHeaderSize: parserHeaderBytesMax(context),
    headersTimeout: limits.headersTimeoutMs,
    requestTimeout: limits.receiveTimeoutMs,
    keepAliveTimeout: limits.keepAliveTimeoutMs,
    connectionsCheckingInterval: limits.connectionCheckIntervalMs,
    // `request-checks.ts` checks this, and responds with problem details.
    requireHostHeader: false,
    noDelay: true,
  };
}

function listenError({ host, port }: Address, error: NodeJS.ErrnoException): HttpListenError {
  const code = error.code ?? 'unknown';
  const reason = code === 'EADDRINUSE' ? 'the port is in use' : error.message;
  return new HttpListenError(`the HTTP listener cannot open ${host}:${port}: ${reason}`, code, error);
}
