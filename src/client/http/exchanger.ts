/** Sends a store's requests, except for streams, and owns its connections. */
import { performance } from 'node:perf_hooks';
import { suitsFastPath } from '../../api/fast-path.ts';
import { setImmediate } from '../../base/real-timers.ts';
import { HttpAttempt } from './attempt.ts';
import { ConnectionLimiter } from './connection-limiter.ts';
import { failureOf, turnsAway, unsendable, type HttpFailure, type HttpRequest, type NodeResponse } from './exchange.ts';
import { LoopStalls } from './loop-stalls.ts';
import { isSendable, PlainExchange } from './plain-exchange.ts';
import { PooledConnections } from './pooled-connections.ts';
import type { Transport } from './tls.ts';
import { startUpload } from './upload.ts';

/** Closes the sockets of a store that was dropped without `close`. A request in flight keeps its store, so all are idle. */
const dropped = new FinalizationRegistry<PooledConnections>((pooled) => pooled.discardIdle(Infinity));

export class HttpExchanger {
  /** A sender takes a connection here first, so that its timeout does not run while it waits for one. */
  readonly connections: ConnectionLimiter;
  readonly pooled: PooledConnections;
  readonly stalls = new LoopStalls();
  /** Called when an abandonable request has had no response for `suspectSilenceMs`. */
  onSuspect: ((node: string) => void) | undefined;
  /** Called at the end of each request. For a response, `ms` is the time since the request was written. */
  onResult: ((request: HttpRequest, result: NodeResponse | HttpFailure, ms: number) => void) | undefined;
  readonly #open = new Set<HttpAttempt>();
  #closed = false;

  constructor(connectionsPerNode: number, { dial }: Transport) {
    this.pooled = new PooledConnections(dial);
    this.connections = new ConnectionLimiter(connectionsPerNode);
    dropped.register(this, this.pooled, this);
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
    for (const attempt of this.#open) attempt.maybeAbandon(node);
  }

  /** Fails the requests in flight and those that wait for a connection. */
  close(): void {
    this.#closed = true;
    dropped.unregister(this);
    this.connections.close();
    this.stalls.close();
    for (const { carrier } of this.#open) carrier.destroy(new Error('the store was closed'));
    this.pooled.discardIdle(Infinity);
  }

  #exchange(request: HttpRequest, givesBack: boolean): Promise<NodeResponse | HttpFailure> {
    const { method, node, path, body, upload } = request;
    if (this.#closed) return Promise.resolve({ ...failureOf('the store was closed'), neverSent: true });
    if (!isSendable(request)) {
      if (givesBack) this.connections.giveBack(node);
      return Promise.resolve(unsendable());
    }
    return new Promise((resolve) => {
      let attempt: HttpAttempt;
      const finish = (result: NodeResponse | HttpFailure): void => {
        if (!this.#open.delete(attempt)) return;
        this.onResult?.(request, result, performance.now() - attempt.sentAtMs);
        if (result.type === 'answer' && upload === undefined && turnsAway(result.status))
          this.pooled.leaveResponder(node);
        resolve(result);
        if (result.type === 'failure') this.#failed(attempt, result, givesBack);
        else if (givesBack) this.connections.giveBack(node);
      };
      if (upload === undefined) {
        const connection = this.pooled.take(node, suitsFastPath(method, path, body?.length ?? 0));
        attempt = new HttpAttempt(request, connection, this.#suspect);
        new PlainExchange(connection, attempt, finish).start();
      } else {
        attempt = startUpload({ ...request, upload }, this.pooled.dialerFor(node), finish);
      }
      this.#open.add(attempt);
    });
  }

  readonly #suspect = ({ request, carrier, startedAtMs }: HttpAttempt): void => {
    // A request that bypasses the queue may be a long poll, so a late response is no sign of a dead connection.
    if (request.unqueued === true) return;
    if (carrier.isReused) this.pooled.discardIdle(startedAtMs, request.node);
    if (request.abandonable === true && request.background !== true) this.onSuspect?.(request.node);
  };

  #failed({ request: { node }, startedAtMs }: HttpAttempt, failure: HttpFailure, givesBack: boolean): void {
    if (failure.wasSilent === true) this.pooled.discardIdle(startedAtMs);
    if (failure.wasSilent === true || failure.onReusedConnection) this.pooled.discardIdle(Infinity, node);
    // Deferred, so that the caller records the failure before a queued call chooses its node.
    if (givesBack) setImmediate(() => this.connections.giveBack(node));
  }
}
