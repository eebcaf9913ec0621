/**
 * A store's way to the node of its directory: a thread of its own, or the socket of another host. When that host is
 * gone, the store contends for the directory. The client retries its calls meanwhile, as during any failover.
 */
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { sleep } from '../base/real-timers.ts';
import { dialUnix } from '../network/sockets/unix.ts';
import { offerToSucceed } from './handover.ts';
import { failureOf, readyTimeoutMs, type Failure, type Opening } from './messages.ts';
import { NodeThread } from './node-thread.ts';
import { PinnedStore } from './pinned-store.ts';
import { livingHost, processIdentity, readHost, runPath, type Host } from './rendezvous.ts';
import { takeHostTurn } from './host-turn.ts';

const pollMs = 10;

/** A store does not contend for this long after it has made way for an application. */
const makeWayMs = 2000;

/** The pause after a takeover that has failed. It doubles with each further one. */
const restMs = { min: 125, max: 2000 };

/** After this wait, a store contends out of turn, because the store that has the turn may be frozen. */
const turnTimeoutMs = 3000;

export class EmbeddedLink {
  readonly opening: Opening;
  /** Resolves if the store cannot go on. */
  readonly failed: Promise<Failure>;
  /** Called when the directory has a host again. */
  onHost: (() => void) | undefined;
  /** If set, it is called in place of a takeover. */
  insteadOfTakeover: (() => void) | undefined;
  readonly #openedAtMs = Date.now();
  #fail: (failure: Failure) => void = () => undefined;
  #thread: NodeThread | undefined;
  /** Set once a store that may use other hosts is open. */
  #pinned: PinnedStore | undefined;
  #offer: { readonly hostSocket: string; readonly socket: Socket } | undefined;
  #takeoverFailure: Failure | undefined;
  #isStandIn = false;
  #isTakingOver = false;
  #failedTakeovers = 0;
  #restsUntilMs = 0;
  #isClosed = false;

  constructor(opening: Opening) {
    this.opening = opening;
    this.failed = new Promise((resolve) => (this.#fail = resolve));
  }

  /** Why the last takeover failed, if no host has been reached since. */
  get takeoverFailure(): Failure | undefined {
    return this.#takeoverFailure;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Resolves with undefined once a host is ready. Never rejects. */
  async open(): Promise<Failure | undefined> {
    try {
      const failure = await this.#findHost();
      if (failure === undefined && this.#mayUseOthers) this.#pinned = new PinnedStore(this.opening.directory);
      return failure;
    } catch (error) {
      return failureOf(error);
    }
  }

  /** Opens a connection to the host. The bytes that `onBytes` receives are valid only during the call. */
  dial(onBytes?: (bytes: Buffer) => void): Socket {
    if (this.#thread !== undefined && (this.#thread.isHost || !this.#mayUseOthers)) {
      const socket = this.#thread.connect() as unknown as Socket;
      return onBytes === undefined ? socket : socket.on('data', onBytes);
    }
    const host = this.#lastHost();
    const socket = dialUnix(runPath(this.opening.directory, host?.socket ?? 'no-host'), onBytes);
    // A store that makes no calls does not contend, so the stores that reloaded modules leave behind cost nothing.
    socket.once('error', () => this.maybeTakeOver());
    try {
      // Safety: the system call has been made, so this check shows whose host the socket has reached.
      this.#pinned?.check();
    } catch (error) {
      return socket.destroy(error as Error);
    }
    // A guest of an unsupported version may have taken over since this store was opened.
    const refusal = host && this.#refusalOf(host);
    if (refusal === undefined) return socket.once('connect', () => this.#reached(host));
    // The record may be that of a host that is gone, so only a connection counts. No request is sent on it.
    return socket.once('connect', () => {
      this.#stop(refusal);
      socket.destroy(new Error(refusal.reason));
    });
  }

  /** Names the host in the error of a call. */
  describe(): string {
    const pid = this.#thread?.isHost === true ? process.pid : this.#lastHost()?.pid;
    return `the host of ${this.opening.directory}${pid === undefined ? '' : `, process ${pid}`}`;
  }

  /** Contends for the directory in the background, unless it has a living host. */
  maybeTakeOver(): void {
    if (this.insteadOfTakeover !== undefined) this.insteadOfTakeover();
    else if (performance.now() >= this.#restsUntilMs) void this.#takeOver(() => this.#findHost());
  }

  /** Resolves once this store has released the directory. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#offer?.socket.destroy();
    await this.#thread?.stop();
    this.#pinned?.close();
  }

  get #mayUseOthers(): boolean {
    return this.opening.role === 'shared' || this.opening.role === 'tool';
  }

  /** For hints and messages, which can do without it. */
  #lastHost(): Host | undefined {
    try {
      return readHost(this.opening.directory);
    } catch {
      return undefined;
    }
  }

  #reached(host: Host | undefined): void {
    this.#takeoverFailure = undefined;
    this.#failedTakeovers = 0;
    if (host === undefined || this.#isClosed || this.opening.role !== 'shared') return;
    if (host.exclusiveTo !== undefined && host.exclusiveTo !== processIdentity) this.#isStandIn = true;
    const hostSocket = host.socket;
    if (this.#offer?.hostSocket === hostSocket) return;
    const succeed = (): Promise<void> => this.#takeOver(() => this.#succeed(hostSocket));
    const socket = offerToSucceed(this.opening.directory, { hostSocket, openedAtMs: this.#openedAtMs, succeed });
    this.#offer = { hostSocket, socket };
  }

  #refusalOf({ isSupported, pid }: Host): Failure | undefined {
    if (isSupported === true) return undefined;
    const reason =
      `data directory ${this.opening.directory} is in use by process ${pid}, which runs a version before 0.9. ` +
      'It cannot share the directory with this one, so stop or upgrade that process first';
    return { code: 'directory_in_use', reason, isFinal: true };
  }

  /** Never rejects. */
  async #takeOver(attempt: () => Promise<Failure | undefined>): Promise<void> {
    if (!this.#mayUseOthers || this.#isClosed || this.#isTakingOver || this.#thread?.isHost === true) return;
    this.#isTakingOver = true;
    const failure = await attempt().catch(failureOf);
    this.#isTakingOver = false;
    if (failure?.isFinal === true) return this.#stop(failure);
    this.#takeoverFailure = failure;
    if (failure === undefined) return this.onHost?.();
    this.#restsUntilMs = performance.now() + Math.min(restMs.max, restMs.min * 2 ** this.#failedTakeovers);
    this.#failedTakeovers += 1;
  }

  async #findHost(): Promise<Failure | undefined> {
    const { directory, role } = this.opening;
    const isTakeover = this.#pinned !== undefined;
    const startedAtMs = performance.now();
    for (; !this.#isClosed; await sleep(pollMs)) {
      const waitedMs = performance.now() - startedAtMs;
      if (waitedMs > readyTimeoutMs) {
        return { code: 'directory_in_use', reason: `${this.describe()}, is not ready after ${readyTimeoutMs} ms` };
      }
      this.#pinned?.check();
      const host = this.#mayUseOthers ? await livingHost(directory) : undefined;
      const replacesTool = host?.isTool === true && role !== 'tool' && !isTakeover;
      if (host === undefined || replacesTool) {
        const needsTurn = this.#mayUseOthers && waitedMs < turnTimeoutMs;
        const outcome = await (needsTurn ? this.#contendInTurn(host) : this.#contend());
        if (outcome !== 'resigned') return outcome;
      } else if (host.isReady || isTakeover) {
        const refusal = this.#refusalOf(host);
        if (refusal === undefined) this.#reached(host);
        return refusal;
      }
    }
    return undefined;
  }

  /** `replaced` is the command that is the host, if any. */
  async #contendInTurn(replaced: Host | undefined): Promise<Failure | 'resigned' | undefined> {
    const { directory } = this.opening;
    const endTurn = await takeHostTurn(directory);
    if (endTurn === undefined) return 'resigned';
    try {
      // The last holder of the turn may have just become the host.
      const host = await livingHost(directory);
      return host?.socket === replaced?.socket ? await this.#contend() : 'resigned';
    } finally {
      endTurn();
    }
  }

  async #succeed(predecessor: string): Promise<Failure | undefined> {
    // A store that is closing declines.
    if (this.insteadOfTakeover !== undefined) return undefined;
    const endTurn = await takeHostTurn(this.opening.directory);
    const outcome = await this.#contend(predecessor).finally(endTurn);
    return outcome === 'resigned' ? undefined : outcome;
  }

  async #contend(predecessor?: string): Promise<Failure | 'resigned' | undefined> {
    if (this.#isClosed) return 'resigned';
    const stamp = this.#pinned?.check();
    const isStandIn = this.#isStandIn;
    const thread = new NodeThread({ ...this.opening, isTakeover: stamp !== undefined, isStandIn, stamp, predecessor });
    this.#thread = thread;
    const outcome = await Promise.race([thread.ended, thread.ready]);
    if (outcome !== 'ready') {
      await thread.stop();
      return outcome;
    }
    void thread.ended.then((end) => {
      if (end === 'resigned') this.#restsUntilMs = performance.now() + makeWayMs;
      else this.#stop(end);
    });
    return undefined;
  }

  #stop(failure: Failure): void {
    this.#isClosed = true;
    this.#offer?.socket.destroy();
    this.#fail(failure);
  }
}
