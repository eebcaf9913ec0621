/**
 * Sends one request to one node over a pooled connection. It uses `node:http`, because loading `undici` takes 220 ms of
 * CPU time, which every command would pay.
 */
import {
  request as httpRequest,
  type Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
} from 'node:http';
import { performance } from 'node:perf_hooks';
import type { TLSSocket } from 'node:tls';
import { suitsFastPath } from '../../api/fast-path.ts';
import { hostNames } from '../../base/host-names.ts';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { portOf, prefixOf } from './addresses.ts';
import { ConnectionLimiter } from './connection-limiter.ts';
import { clientLimits } from '../limits.ts';
import { PooledConnections } from './pooled-connections.ts';
import { handshakeFailure, type Agents } from './tls.ts';
import { Upload } from './upload.ts';

export interface HttpRequest {
  readonly method: string;
  /** A URL without a trailing slash. It may have a path prefix. */
  readonly node: string;
  /** The path and query, sent without normalization. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | undefined;
  /** Sent in place of `body`. It needs the header `Expect: 100-continue`. */
  readonly upload?: AsyncIterable<Uint8Array> | undefined;
  readonly timeoutMs: number;
  /** On a pooled connection, the response must begin within this time. The default is `timeoutMs`. */
  readonly silenceMs?: number | undefined;
  readonly connectTimeoutMs: number;
  /** The sender has taken no connection from `ConnectionLimiter`, so none is given back. */
  readonly unqueued?: true | undefined;
  /** No call waits for the response, or each that does has a timer. The request does not keep the process alive. */
  readonly background?: true | undefined;
  /** The request can be repeated on another node, so `abandon` may end it. */
  readonly abandonable?: boolean | undefined;
  /** Receives each line of a successful response as it arrives, instead of the response's body. */
  readonly onLine?: ((line: string) => void) | undefined;
}

export interface NodeResponse {
  readonly type: 'answer';
  readonly status: number;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface HttpFailure {
  readonly type: 'failure';
  /** A human-readable reason, such as `connection refused`. */
  readonly reason: string;
  /** No part of the request was sent, so it certainly had no effect. */
  readonly neverSent: boolean;
  /** The cluster check stopped the request, or its upload had not started, so it had no effect. */
  readonly noEffect?: boolean;
  readonly timedOut: boolean;
  /** The TLS handshake failed in a way that a retry does not fix, such as an untrusted certificate. */
  readonly tlsFailed?: boolean;
  /** A reused connection broke. The node may have just closed it as idle, so this says little about the node. */
  readonly onReusedConnection: boolean;
  /** The request timed out on a reused connection, before any response. */
  readonly wasSilent?: boolean;
  /** `abandon` ended the request. It also counts as timed out. */
  readonly abandoned?: boolean;
  readonly cause: Error;
}

/** Owns the connections: a pool for each node. */
export class HttpExchanger {
  /** A sender takes a connection here first. A request that queued in the agent would use up its timeout there. */
  readonly connections: ConnectionLimiter;
  /** For streams, which have connections of their own. */
  readonly streamAgent: Agent;
  readonly pooled: PooledConnections;
  /** Called when an abandonable request has had no response for `suspectSilenceMs`. */
  onSuspect: ((node: string) => void) | undefined;
  readonly #agents: Agents;
  readonly #open = new Map<ClientRequest, Attempt>();
  #closed = false;

  constructor(connectionsPerNode: number, agents: Agents) {
    this.#agents = agents;
    this.streamAgent = agents.streams;
    this.pooled = new PooledConnections([agents.calls, agents.fastPath]);
    this.connections = new ConnectionLimiter(connectionsPerNode);
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /** Sends on a connection that the caller has taken from `connections`, and gives it back. Never rejects. */
  send(request: HttpRequest): Promise<NodeResponse | HttpFailure> {
    return this.#exchange(request, request.unqueued !== true);
  }

  /** Sends without taking a connection: the calls that wait for the response may hold all of them. Never rejects. */
  probe(request: HttpRequest): Promise<NodeResponse | HttpFailure> {
    return this.#exchange({ ...request, background: true, abandonable: true }, false);
  }

  /** Makes the abandonable requests to `node` time out now, unless their response has begun. */
  abandon(node: string): void {
    for (const attempt of this.#open.values()) attempt.maybeAbandon(node);
  }

  #exchange(request: HttpRequest, givesBack: boolean): Promise<NodeResponse | HttpFailure> {
    if (this.#closed) return Promise.resolve({ ...failureOf('the store was closed'), neverSent: true });
    return new Promise((resolve) => {
      const { method, path, body } = request;
      const { fastPath, calls } = this.#agents;
      const outgoing = beginRequest(request, suitsFastPath(method, path, body?.length ?? 0) ? fastPath : calls);
      const sentAtMs = performance.now();
      // A request that bypasses the queue may be a long poll, so a late response is no sign of a dead connection.
      const suspect = (): void => {
        if (request.unqueued === true) return;
        if (outgoing.reusedSocket) this.pooled.discardIdle(sentAtMs, request.node);
        if (request.abandonable === true && request.background !== true) this.onSuspect?.(request.node);
      };
      const attempt = new Attempt(outgoing, request, suspect);
      const failed = (error: Error): HttpFailure => {
        const failure = attempt.failure(error);
        if (failure.wasSilent === true) this.pooled.discardIdle(sentAtMs);
        if (failure.wasSilent === true || failure.onReusedConnection) this.pooled.discardIdle(Infinity, request.node);
        return failure;
      };
      this.#open.set(outgoing, attempt);
      if (!outgoing.reusedSocket) outgoing.once('socket', (socket) => this.pooled.opened(request.node, socket));
      outgoing.on('close', () => {
        this.#open.delete(outgoing);
        if (givesBack) this.connections.giveBack(request.node);
      });
      outgoing.on('response', (incoming) => {
        this.pooled.used(incoming.socket);
        const chunks: Buffer[] = [];
        if (request.onLine !== undefined && isExpectedStream(request, incoming)) readLines(incoming, request.onLine);
        else incoming.on('data', (chunk: Buffer) => chunks.push(chunk));
        incoming.on('error', (error) => resolve(failed(error)));
        incoming.on('end', () => {
          attempt.end();
          const { statusCode = 0, headers: responseHeaders } = incoming;
          resolve({ type: 'answer', status: statusCode, headers: responseHeaders, body: Buffer.concat(chunks) });
        });
      });
      const upload = request.upload && new Upload(outgoing, request.upload, () => attempt.end());
      outgoing.on('error', (error) => resolve({ ...failed(error), noEffect: upload?.started === false }));
      if (upload === undefined) outgoing.end(body);
    });
  }

  /** Fails the requests in flight and those that wait for a connection. */
  close(): void {
    this.#closed = true;
    this.connections.close();
    for (const outgoing of this.#open.keys()) outgoing.destroy(new Error('the store was closed'));
    this.#agents.calls.destroy();
    this.#agents.fastPath.destroy();
  }
}

/** Lines take effect before `ClusterPin` sees the response, so its check of the sender is repeated here. */
function isExpectedStream({ headers: sent }: HttpRequest, { statusCode, headers }: IncomingMessage): boolean {
  return statusCode === 200 && 'flotilla-node' in headers && headers['flotilla-cluster'] === sent['Flotilla-Cluster'];
}

function readLines(incoming: IncomingMessage, onLine: (line: string) => void): void {
  let partial = '';
  incoming.setEncoding('utf8').on('data', (chunk: string) => {
    const lines = chunk.split('\n');
    lines[0] = partial + (lines[0] ?? '');
    partial = lines.pop() ?? '';
    for (const line of lines) onLine(line);
  });
}

/** A failure that the client found by itself, without a socket error. */
export function failureOf(reason: string): HttpFailure {
  const cause = new Error(reason);
  return { type: 'failure', reason, neverSent: false, timedOut: false, onReusedConnection: false, cause };
}

/** Nothing is sent until the request is ended. The agent provides TLS, and must match the scheme of the node's URL. */
export function beginRequest(request: HttpRequest, agent: Agent): ClientRequest {
  const { method, node, path, headers, body } = request;
  const url = new URL(node);
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const length = body === undefined || body.length === 0 ? {} : { 'Content-Length': String(body.length) };
  return httpRequest({
    ...{ method, protocol: url.protocol, host, port: portOf(url), path: prefixOf(url) + path, agent },
    headers: { ...headers, ...length },
  });
}

/** Tracks the progress of a request and enforces its timeouts. */
export class Attempt {
  readonly #outgoing: ClientRequest;
  readonly #request: HttpRequest;
  readonly #timers: NodeJS.Timeout[] = [];
  #abandoned = false;
  #ended = false;
  #sent = false;
  #responded = false;
  /** The socket, from its connection until the end of its TLS handshake. */
  #handshaking: TLSSocket | undefined;
  #timedOut: string | undefined;
  /** The IP address, if the request opened a connection. */
  #connectedTo: string | undefined;

  /** `onSuspect` is called if the request has no response within `suspectSilenceMs`. */
  constructor(outgoing: ClientRequest, request: HttpRequest, onSuspect?: () => void) {
    const { timeoutMs, silenceMs = timeoutMs, connectTimeoutMs } = request;
    this.#outgoing = outgoing;
    this.#request = request;
    const limit = (ms: number, reason: string, isMet: () => boolean): NodeJS.Timeout =>
      this.#after(ms, () => {
        if (!isMet()) this.#timeOut(reason);
      });
    const hasResponse = (): boolean => this.#responded || this.#ended;
    outgoing.once('response', () => (this.#responded = true));
    outgoing.on('socket', (socket) => {
      if (request.background === true) socket.unref();
      // The timeout starts only now, because no call of a burst is sent until the application has made the last one.
      limit(timeoutMs, `no response within ${Math.round(timeoutMs)} ms`, () => this.#ended);
      const { suspectSilenceMs } = clientLimits;
      this.#after(suspectSilenceMs, () => {
        if (hasResponse()) return;
        onSuspect?.();
        if (!outgoing.reusedSocket || silenceMs >= timeoutMs) return;
        limit(Math.max(1, silenceMs - suspectSilenceMs), `no response within ${Math.round(silenceMs)} ms`, hasResponse);
      });
      if (!socket.connecting) {
        this.#sent = true;
        return;
      }
      const connectMs = connectTimeoutMs + hostNames.extraConnectMs(outgoing.host);
      const connecting = limit(
        connectMs,
        `no connection within ${connectMs} ms`,
        () => !socket.connecting || this.#ended,
      );
      socket.once('connect', () => {
        this.#connectedTo = socket.remoteAddress;
        clearTimeout(connecting);
        if ('encrypted' in socket) this.#handshaking = socket as TLSSocket;
        else this.#sent = true;
      });
      // Node.js holds the request back until it has verified the certificate.
      socket.once('secureConnect', () => {
        this.#handshaking = undefined;
        this.#sent = true;
      });
    });
  }

  end(): void {
    this.#ended = true;
    for (const timer of this.#timers) clearTimeout(timer);
  }

  maybeAbandon(node: string): void {
    if (this.#request.node !== node || this.#request.abandonable !== true || this.#responded || this.#ended) return;
    this.#abandoned = true;
    this.#timeOut('no response while other nodes responded');
  }

  failure(error: Error): HttpFailure {
    this.end();
    const timedOut = this.#timedOut !== undefined;
    const tlsReason = this.#handshaking && handshakeFailure(error, Boolean(this.#handshaking.authorizationError));
    const { host } = this.#outgoing;
    const reason = this.#timedOut ?? tlsReason ?? reasonOf(error);
    if (!this.#responded) hostNames.demote(host, this.#connectedTo);
    return {
      type: 'failure',
      reason: this.#sent ? reason : hostNames.explain(host, reason),
      tlsFailed: tlsReason !== undefined,
      neverSent: !this.#sent,
      timedOut,
      onReusedConnection: this.#outgoing.reusedSocket && !timedOut,
      wasSilent: this.#outgoing.reusedSocket && timedOut && !this.#responded,
      abandoned: this.#abandoned,
      cause: error,
    };
  }

  #after(ms: number, run: () => void): NodeJS.Timeout {
    // Responses that have arrived are read first: this process may be the one that was slow.
    const timer = setTimeout(() => setImmediate(run), ms);
    this.#timers.push(this.#request.background === true ? timer.unref() : timer);
    return timer;
  }

  #timeOut(reason: string): void {
    this.#timedOut = reason;
    this.#outgoing.destroy(new Error(reason));
  }
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection lost',
  EPIPE: 'connection lost',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network unreachable',
  ETIMEDOUT: 'connection timed out',
};

export function reasonOf(error: Error): string {
  // A name with several addresses fails with one error for each.
  const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
  const { code, message } = (errors[0] ?? error) as NodeJS.ErrnoException;
  if (code?.startsWith('HPE_') === true) return 'invalid HTTP response';
  return reasons[code ?? ''] ?? (message === '' ? (code ?? 'the connection failed') : message);
}
