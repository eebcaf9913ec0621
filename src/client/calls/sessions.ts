/**
 * Gives each write its idempotency key. A store that writes more than a few times gets a session id, because a session
 * costs the cluster far less than a stored record per write. Without an id, a write gets a random key.
 *
 * Safety: the next request in a slot releases the results of the previous one. A slot is therefore reused only after
 * its request has succeeded. A slot whose key was handed to the application in an error is never used again.
 */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { sessionKey } from '../../api/session-keys.ts';
import { setImmediate } from '../../base/real-timers.ts';
import { jsonOf } from './responses.ts';
import type { Caller } from './caller.ts';
import { clientLimits } from '../limits.ts';

export interface IdempotencyTicket {
  readonly key: string;
  /** Acknowledges the request. Call it at most once, when no retry can follow. */
  readonly release: () => void;
}

interface RetrySlot {
  readonly number: number;
  sequence: number;
}

interface Issued {
  readonly id: string;
  readonly renewAtMs: number;
  readonly endsAtMs: number;
  /** Free slots by partition. A slot has a record in every partition that it writes to, so it stays with one. */
  readonly pools: Map<number | undefined, RetrySlot[]>;
  slots: number;
}

export class Sessions {
  readonly #caller: Caller;
  #issued: Issued | undefined;
  #opening: Promise<void> | undefined;
  #operations = 0;
  #pausedUntilMs = 0;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  get isOpen(): boolean {
    return this.#issued !== undefined && performance.now() < this.#issued.endsAtMs;
  }

  /** Counts operations, and gets or renews the id in the background when that is due. Returns that work, if any. */
  use(operations: number): Promise<void> | undefined {
    this.#operations += operations;
    if (this.#opening !== undefined || this.#operations < clientLimits.operationsBeforeSession) return this.#opening;
    if (performance.now() < Math.max(this.#pausedUntilMs, this.#issued?.renewAtMs ?? 0)) return undefined;
    return (this.#opening = this.#open().finally(() => (this.#opening = undefined)));
  }

  take(): IdempotencyTicket {
    return this.isOpen ? this.takeRetrySlot(undefined) : { key: randomUUID(), release: () => undefined };
  }

  /** Always a session's key, which a shared request needs. The caller has just seen that the session is open. */
  takeRetrySlot(partition: number | undefined): IdempotencyTicket {
    const issued = this.#issued;
    if (issued === undefined) throw new Error('no session is open');
    const pool = issued.pools.get(partition) ?? [];
    issued.pools.set(partition, pool);
    const slot = pool.pop() ?? { number: issued.slots++, sequence: 0 };
    slot.sequence += 1;
    return { key: sessionKey(issued.id, slot.number, slot.sequence), release: () => void pool.push(slot) };
  }

  /** Stops using sessions for a while, because the cluster refused one or a proxy does not forward shared requests. */
  suspend(): void {
    this.#issued = undefined;
    this.#pausedUntilMs = performance.now() + clientLimits.sessionUnsupportedMs;
  }

  async #open(): Promise<void> {
    const { sessionTimeoutMs, sessionRetryMs, sessionUnsupportedMs } = clientLimits;
    // The request cannot be sent while the application is making a burst of calls, so its timeout starts afterwards.
    await new Promise((resolve) => setImmediate(resolve));
    const sentAtMs = performance.now();
    try {
      const limits = { timeoutMs: sessionTimeoutMs, defaultTimeout: true };
      const response = await this.#caller.call({ method: 'POST', path: '/v1/sessions', ...limits });
      const { id, ttlMs } = jsonOf(response, 'not_applied') as { readonly id?: unknown; readonly ttlMs?: unknown };
      if (typeof id !== 'string' || !/^[0-9a-f]{32}$/.test(id) || typeof ttlMs !== 'number') return this.suspend();
      this.#issued = { id, renewAtMs: sentAtMs + ttlMs / 2, endsAtMs: sentAtMs + ttlMs, pools: new Map(), slots: 0 };
    } catch (error) {
      const { retryable } = error as { readonly retryable?: boolean };
      this.#pausedUntilMs = performance.now() + (retryable === true ? sessionRetryMs : sessionUnsupportedMs);
    }
  }
}
