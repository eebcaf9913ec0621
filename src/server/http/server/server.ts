/** The HTTP listener of a node: its limits, its connections, and how it drains. */
import type { IncomingMessage, Server, ServerOptions, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ErrorCode } from '../../../api/errors.ts';
import { assert } from '../../../base/assert.ts';
import type { FrontReadings } from '../../metrics/ports.ts';
import type { Address } from '../../../network/sockets/dial.ts';
import {
  createHttpServer,
  interceptConnections,
  isTls,
  listen,
  stopAccepting,
} from '../../../network/sockets/listen.ts';
import type { TlsAcceptor } from '../../../network/sockets/tls-acceptor.ts';
import type { LoadShedder } from '../../service/load-shedder.ts';
import { createApplication, type Application } from '../application.ts';
import { answerBeforeRequest, answerBrokenRequest } from './broken-request.ts';
import type { DirectCarrier, NodeCarrier } from './carrier.ts';
import { createClientAcceptor } from './client-tls.ts';
import { Connection } from './connection.ts';
import { DirectConnection } from './direct-connection.ts';
import { Exchange, type ExchangeHost } from './exchange.ts';
import { failure } from '../failure.ts';
import { maybeHandleFast } from './fast-path.ts';
import type { FrontContext } from '../front-context.ts';
import { checkAdmission, checkCluster, checkRequest } from './gate.ts';
import { RequestIds } from './request-ids.ts';
import { RequestWatch } from './request-watch.ts';
import { cursorAllowanceBytes, refuse } from '../watch-resume.ts';

export interface HttpServer {
  /** Where it listens, without a trailing slash. */
  readonly url: string;
  /** How many client connections are open now. */
  connections(): number;
  /**
   * Lets nobody new in, and from then on asks with each answer that its connection be closed, so that clients go elsewhere; closes idle
   * connections after `drainIdleMs`, lets what is under way finish for up to `graceMs`, then cuts the rest off. Never rejects.
   */
  close(graceMs: number): Promise<void>;
}

/** The listener could not be opened; the message is fit for the start-up line. */
export class ListenError extends Error {
  override readonly name = 'ListenError';
  /** The system's word for it, such as EADDRINUSE. */
  readonly code: string;

  constructor(message: string, code: string, cause: unknown) {
    super(message, { cause });
    this.code = code;
  }
}

/** Listens on `config.http`; port 0 takes a free one. Rejects with a `ListenError`. */
export async function startHttp(options: FrontContext): Promise<HttpServer> {
  const front = new Front(options);
  const { host } = options.config.http;
  const port = await listen(front.server, options.config.http).catch((error: unknown) => {
    throw listenError(options.config.http, error as NodeJS.ErrnoException);
  });
  options.metrics.followFront(() => front.readings());
  // A connection that could not be taken in (no file descriptors left) is no reason to stop serving the others.
  front.server.on('error', (error) => options.logger.error({ err: error }, 'HTTP listener error'));
  const scheme = options.config.tls.http === 'required' ? 'https' : 'http';
  return {
    url: `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`,
    connections: () => front.openConnections,
    close: (graceMs) => front.close(graceMs),
  };
}

/** What Node calls a connection on which no request came in time. */
const neverSpoke: NodeJS.ErrnoException = Object.assign(new Error('no request received'), {
  code: 'ERR_HTTP_REQUEST_TIMEOUT',
});
/** While it drains, connections are looked at so often. */
const drainLookMs = 5;
/** A turn of the loop this short leaves nobody waiting at the listener; on a busy machine it may take a few. */
const quietLookMs = 0.5;
const quietLooksMax = 200;
/** Refused clients reconnect at once; the metric counts them all. */
const refusalLogIntervalMs = 1000;

/** A watch stream is always the last response on its connection. */
function isOpenWatch({ operation, answered, connection }: Exchange): boolean {
  return operation === 'watch' && !answered && connection.closing;
}

/** Owns the listener, its connections and the count of requests under way. */
class Front implements ExchangeHost {
  readonly server: Server;
  readonly nodeId: string;
  readonly lingerTimeoutMs: number;
  readonly unreadBytesMax: number;
  readonly streamStallTimeoutMs: number;
  readonly #context: FrontContext;
  readonly #application: Application;
  readonly #connections = new Map<Socket, Connection>();
  readonly #requestIds = new RequestIds();
  readonly #watch: RequestWatch;
  readonly #shedder: LoadShedder;
  readonly #acceptor: TlsAcceptor | undefined;
  /** Connections let in until now. */
  opened = 0;
  #requests = 0;
  #retiring = false;
  #draining = false;
  readonly #cancelChecks: () => void;
  /** When connections were last checked, and for how long clients were waited for by then, in ms. */
  #checkedAt = performance.now();
  #waitedMs = 0;
  #refusalLoggedAt = -Infinity;

  constructor(context: FrontContext) {
    this.#context = context;
    this.nodeId = context.admin.nodeId;
    this.lingerTimeoutMs = context.config.limits.lingerTimeoutMs;
    this.unreadBytesMax = context.config.limits.unreadBytesMax;
    this.streamStallTimeoutMs = context.config.limits.streamStallTimeoutMs;
    this.#shedder = context.kv.startLoadShedder();
    this.#application = createApplication(context);
    this.#watch = new RequestWatch(context.metrics.requests, context.config.limits, context.logger);
    this.server = createHttpServer(serverOptions(context));
    this.server.maxConnections = context.config.limits.connectionsMax;
    // The bytes of all headers are bounded; a bound on their number would drop the rest in silence.
    this.server.maxHeadersCount = 0;
    // Without this undocumented flag, Node drops pending responses when a client half-closes after its request.
    // There is no public equivalent. A Node that ignores it closes such a connection without a response.
    Object.assign(this.server, { httpAllowHalfOpen: true });
    this.#acceptor = this.#takeConnections();
    this.#listen();
    const checks = setInterval(() => this.#checkConnections(), context.config.limits.connectionCheckIntervalMs);
    checks.unref();
    this.#cancelChecks = () => clearInterval(checks);
  }

  clusterId(): string | undefined {
    return this.#context.admin.clusterId();
  }

  draining(): boolean {
    return this.#retiring;
  }

  newRequestId(): string {
    return this.#requestIds.next();
  }

  answering(exchange: Exchange, status: number, headers: string[]): void {
    this.#watch.answering(exchange, status, headers);
  }

  refused(code: ErrorCode): void {
    this.#context.metrics.requests.refused(code);
  }

  detached(): void {
    this.#requests -= 1;
  }

  finished(exchange: Exchange): void {
    if (!exchange.detached) this.#requests -= 1;
    if (!exchange.begunAnswer) this.#watch.gone(exchange);
    const { connection } = exchange;
    if (exchange.entered) connection.leave();
  }

  readings(): FrontReadings {
    const plaintextConnections = [...this.#connections.keys()].filter((socket) => !isTls(socket)).length;
    return { requests: this.#requests, connections: this.#connections.size, plaintextConnections };
  }

  get openConnections(): number {
    return this.#connections.size;
  }

  /**
   * A request may be on its way on a connection that looks idle here; closed under it, its client could not tell whether
   * it was acted upon. So nobody new is let in, which tells them that nothing was done; and each connection is given a
   * while to be used once more and to be told.
   *
   * Not before the listener is closed: whoever is told to close its connection comes back on a new one at once, and those are what is
   * lost when a listener closes.
   */
  async close(graceMs: number): Promise<void> {
    await this.#untilNobodyKnocks();
    const closed = stopAccepting(this.server);
    this.#retiring = true;
    // They would last for as long as their clients like.
    this.#context.kv.endWatches();
    this.#context.backups.stop();
    await this.#untilUnused();
    this.#draining = true;
    this.#acceptor?.closePending();
    // Connections with a request under way are closed by its answer, which says so.
    for (const connection of this.#connections.values()) {
      if (connection.unanswered === 0) answerBeforeRequest(connection, this);
    }
    const cutOff = setTimeout(() => this.#closeAll(), graceMs);
    await closed;
    clearTimeout(cutOff);
    this.#cancelChecks();
    this.#watch.close();
    this.#shedder.close();
    // What is left is its timer.
    this.server.close(() => undefined);
  }

  /**
   * A connection that has knocked and was not let in is reset as the listener closes, and whoever has sent a request on it
   * knows nothing of it. So that moment is right behind a look at the sockets that was short and found no one new.
   */
  async #untilNobodyKnocks(): Promise<void> {
    for (let looks = 0; looks < quietLooksMax; looks += 1) {
      const { opened } = this;
      const startedAt = performance.now();
      await new Promise((resolve) => setImmediate(resolve));
      if (this.opened === opened && performance.now() - startedAt < quietLookMs) return;
    }
  }

  /** Until every connection that is open has work, which ends it, or had its time. */
  #untilUnused(): Promise<void> {
    const { drainIdleMs } = this.#context.config.limits;
    const startedAt = performance.now();
    return new Promise((resolve) => {
      const look = (): void => {
        const idle =
          (this.#acceptor?.pending ?? 0) > 0 ||
          [...this.#connections.values()].some(({ unanswered }) => unanswered === 0);
        if (idle && performance.now() - startedAt < drainIdleMs) setTimeout(look, drainLookMs);
        else resolve();
      };
      look();
    });
  }

  #closeAll(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
  }

  /** Node looks after requests that are slow to come, where it reads them; and nowhere after answers that are not taken, which hold memory. */
  #checkConnections(): void {
    const now = performance.now();
    // Where the whole machine stood still, clients could say nothing either: a check that comes late counts for two at most.
    this.#waitedMs += Math.min(now - this.#checkedAt, 2 * this.#context.config.limits.connectionCheckIntervalMs);
    this.#checkedAt = now;
    for (const [socket, connection] of this.#connections) {
      if (connection.stalledMs(this.#waitedMs) >= this.streamStallTimeoutMs) {
        socket.destroy();
        continue;
      }
      const overdue = connection.direct?.overdue(this.#waitedMs);
      if (overdue === 'keepAliveTimeoutMs') socket.destroy();
      else if (overdue !== undefined) answerBrokenRequest({ error: neverSpoke, connection, host: this });
    }
  }

  /** Passes each new connection through TLS, if that is on, and then to the fast path or to Node's parser. */
  #takeConnections(): TlsAcceptor | undefined {
    const acceptor = createClientAcceptor(this.#context, this, (socket) => this.#read(socket, readByNode));
    const readByNode = interceptConnections(this.server, (socket) => {
      this.opened += 1;
      if (acceptor === undefined) this.#read(socket, readByNode);
      else acceptor.accept(socket);
    });
    assert(acceptor === undefined || readByNode !== undefined, 'Node lets TLS precede its HTTP parser');
    return acceptor;
  }

  #read(accepted: Socket, readByNode: ((socket: Socket) => void) | undefined): void {
    const { limits } = this.#context.config;
    if (!limits.fastPath || readByNode === undefined) {
      this.#welcome(accepted);
      return readByNode?.(accepted);
    }
    const direct = new DirectConnection({
      accepted,
      limits,
      serve: (request, response) => this.#accept({ request, response }, connection, false),
      leaveToNode: () => {
        connection.direct = undefined;
        readByNode(direct.socket);
      },
    });
    const connection = this.#welcome(direct.socket);
    connection.direct = direct;
  }

  #listen(): void {
    const { server } = this;
    const connectionOf = (request: IncomingMessage): Connection | undefined => this.#connections.get(request.socket);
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
      if (error.code === neverSpoke.code && connection?.upload?.answered === false) return;
      if (connection === undefined) socket.destroy();
      else answerBrokenRequest({ error, connection, host: this });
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

  #welcome(socket: Socket): Connection {
    const connection = new Connection(socket, (exchange) => this.#serve(exchange));
    this.#connections.set(socket, connection);
    socket.once('close', () => this.#connections.delete(socket));
    return connection;
  }

  #begin(
    carrier: NodeCarrier | DirectCarrier,
    connection: Connection | undefined,
    awaitsContinue: boolean,
  ): Exchange | undefined {
    // After a last answer nothing more is served on a connection (RFC 9112, section 9.6).
    if (connection === undefined || connection.closing) return undefined;
    this.#requests += 1;
    return new Exchange({ carrier, connection, awaitsContinue, host: this });
  }

  #accept(carrier: NodeCarrier | DirectCarrier, connection: Connection | undefined, awaitsContinue: boolean): void {
    const exchange = this.#begin(carrier, connection, awaitsContinue);
    if (exchange === undefined) return;
    const requests = this.#requests;
    const load = { draining: this.#draining, overload: this.#shedder.check(requests), requests };
    const refusal = checkAdmission(this.#context.config.limits, exchange, load);
    if (refusal === undefined) exchange.connection.enter(exchange);
    else refuse(this.#context, exchange, refusal);
  }

  #serve(exchange: Exchange): void {
    // It waited for its turn, and the client is gone: nothing of it was begun, nobody is there to be told.
    if (exchange.connection.socket.destroyed) return exchange.abandon();
    const refusal =
      checkCluster(exchange.request, this.clusterId()) ?? checkRequest(this.#context.config.limits, exchange);
    if (refusal !== undefined) return exchange.problem(refusal);
    if (!maybeHandleFast(this.#context, exchange)) this.#application(exchange);
    if (isOpenWatch(exchange)) exchange.connection.closeWithClient();
  }
}

function serverOptions({ config: { limits }, kv }: FrontContext): ServerOptions {
  return {
    maxHeaderSize: limits.headerBytesMax + cursorAllowanceBytes(kv.partitionCount()),
    headersTimeout: limits.headersTimeoutMs,
    requestTimeout: limits.receiveTimeoutMs,
    keepAliveTimeout: limits.keepAliveTimeoutMs,
    connectionsCheckingInterval: limits.connectionCheckIntervalMs,
    // Checked with our own words in `gate.ts`.
    requireHostHeader: false,
    noDelay: true,
  };
}

function listenError({ host, port }: Address, error: NodeJS.ErrnoException): ListenError {
  const code = error.code ?? 'unknown';
  const reason = code === 'EADDRINUSE' ? 'the port is in use' : error.message;
  return new ListenError(`the HTTP listener cannot open ${host}:${port}: ${reason}`, code, error);
}
