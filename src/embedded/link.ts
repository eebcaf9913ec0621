/**
 * A store's way to the node of its directory: a thread of its own, or the socket of another host. When that host is
 * gone, the store contends for the directory. The client retries its calls meanwhile, as during any failover.
 */
import fs from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { sleep } from '../base/real-timers.ts';
import { dialUnix } from '../network/sockets/unix.ts';
import { failureOf, readyTimeoutMs, type Failure, type Opening } from './messages.ts';
import { NodeThread } from './node-thread.ts';
import { livingHost, readHost, runPath } from './rendezvous.ts';

const pollMs = 20;

/** A store does not contend for this long after it has made way for an application, or has failed to get the lock. */
const restMs = 2000;

export class Link {
  readonly opening: Opening;
  /** Resolves if the store cannot go on. */
  readonly failed: Promise<Failure>;
  #fail: (failure: Failure) => void = () => undefined;
  #thread: NodeThread | undefined;
  #isTakingOver = false;
  #restsUntilMs = 0;
  #isClosed = false;

  constructor(opening: Opening) {
    this.opening = opening;
    this.failed = new Promise((resolve) => (this.#fail = resolve));
  }

  /** Resolves with undefined once a host is ready. */
  open(): Promise<Failure | undefined> {
    return this.#findHost({ isTakeover: false });
  }

  /** Opens a connection to the host. The bytes that `onBytes` receives are valid only during the call. */
  dial(onBytes?: (bytes: Buffer) => void): Socket {
    if (this.#thread !== undefined && (this.#thread.isHost || !this.#mayUseOthers)) {
      const socket = this.#thread.connect() as unknown as Socket;
      return onBytes === undefined ? socket : socket.on('data', onBytes);
    }
    const { directory } = this.opening;
    const socket = dialUnix(runPath(directory, readHost(directory)?.socket ?? 'no-host'), onBytes);
    // A store that makes no calls does not contend, so the stores that reloaded modules leave behind cost nothing.
    return socket.once('error', () => this.maybeTakeOver());
  }

  /** Names the host in the error of a call. */
  describe(): string {
    const { directory } = this.opening;
    const pid = this.#thread?.isHost === true ? process.pid : readHost(directory)?.pid;
    return `the host of ${directory}${pid === undefined ? '' : `, process ${pid}`}`;
  }

  /** Contends for the directory in the background, unless it has a living host. */
  maybeTakeOver(): void {
    if (!this.#mayUseOthers || this.#isTakingOver || this.#thread?.isHost === true) return;
    if (performance.now() < this.#restsUntilMs) return;
    this.#isTakingOver = true;
    void this.#findHost({ isTakeover: true })
      .catch(failureOf)
      .then((failure) => {
        this.#isTakingOver = false;
        if (failure?.code === 'directory_in_use') this.#restsUntilMs = performance.now() + restMs;
        else if (failure !== undefined) this.#stop(failure);
      });
  }

  /** Resolves once this store has released the directory. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#thread?.stop();
  }

  get #mayUseOthers(): boolean {
    return this.opening.role === 'shared' || this.opening.role === 'tool';
  }

  async #findHost({ isTakeover }: { readonly isTakeover: boolean }): Promise<Failure | undefined> {
    const { directory, role } = this.opening;
    for (const deadlineMs = performance.now() + readyTimeoutMs; ;) {
      const host = this.#mayUseOthers ? await livingHost(directory) : undefined;
      if (this.#isClosed || (host !== undefined && isTakeover)) return undefined;
      if (host === undefined || (host.isTool && role !== 'tool')) {
        const outcome = await this.#contend(isTakeover);
        if (outcome !== 'resigned') return outcome;
      } else if (host.isReady) return undefined;
      if (performance.now() > deadlineMs) {
        return { code: 'directory_in_use', reason: `${this.describe()}, is not ready after ${readyTimeoutMs} ms` };
      }
      await sleep(pollMs);
    }
  }

  async #contend(isTakeover: boolean): Promise<Failure | 'resigned' | undefined> {
    const { directory } = this.opening;
    // Safety: a takeover must not continue with an empty store.
    if (isTakeover && !fs.existsSync(join(directory, 'identity.json'))) {
      return failureOf(`${directory} was deleted, moved or unmounted while in use`);
    }
    const thread = new NodeThread({ ...this.opening, isTakeover });
    this.#thread = thread;
    const outcome = await Promise.race([thread.ended, thread.ready]);
    if (outcome !== 'ready') return outcome;
    void thread.ended.then((end) => {
      if (end === 'resigned') this.#restsUntilMs = performance.now() + restMs;
      else this.#stop(end);
    });
    return undefined;
  }

  #stop(failure: Failure): void {
    this.#isClosed = true;
    this.#fail(failure);
  }
}
