/** A lease that renews itself. */
import { optionCheckers } from '../arguments/arguments.ts';
import type { LeaseConnection } from './connection.ts';
import type { CallOptions } from '../options.ts';
import { clockedController } from './lease-signal.ts';
import { closedError, type LeaseState } from './lease-state.ts';

/** Created by `store.lease`. Keeps the process alive until it is lost, revoked or abandoned, or the store is closed. */
export class Lease implements AsyncDisposable {
  readonly id: string;
  readonly ttlMs: number;
  /**
   * Aborts with `lease_lost` before the cluster can expire the lease, or when a renewal finds that it was revoked.
   * Aborts with `closed` when the application ends the lease.
   */
  readonly signal: AbortSignal;
  readonly #connection: LeaseConnection;
  readonly #state: LeaseState;
  #needsRevoking = true;

  /** Use `store.lease`. */
  constructor(connection: LeaseConnection, state: LeaseState) {
    connection.keeper.keep(state);
    connection.revocations.forget(state.id);
    connection.caller.openCalls.adopt(this);
    const controller = clockedController(() => state.check());
    state.onEnd = (reason) => controller.abort(reason);
    this.id = state.id;
    this.ttlMs = state.ttlMs;
    this.signal = controller.signal;
    this.#connection = connection;
    this.#state = state;
  }

  /**
   * Ends the lease and deletes its keys. If this fails, the store repeats it in the background and at `close`.
   *
   * @example
   * ```ts
   * const lease = await store.lease();
   * try {
   *   await store.set('workers/1', 'idle', { lease });
   * } finally {
   *   await lease.revoke();
   * }
   * console.log(await store.has('workers/1')); // => false
   * ```
   */
  async revoke(options: CallOptions = {}): Promise<void> {
    optionCheckers.revokeLease.check(options);
    this.#stop('revoked');
    await this.#connection.revocations.revoke(this.#state, this.#connection.limits(options));
    this.#needsRevoking = false;
  }

  /**
   * Stops renewing without revoking. The lease expires unless something else renews it, such as `leases.resume`.
   *
   * @example
   * ```ts
   * const lease = await store.lease({ ttl: '5m' });
   * await store.set('workers/1', 'restarting', { lease });
   * lease.abandon(); // The next process has up to five minutes to call `store.leases.resume(lease.id)`.
   * console.log(await store.has('workers/1')); // => true
   * ```
   */
  abandon(): void {
    this.#stop('abandoned');
    this.#connection.revocations.forget(this.id);
    this.#connection.keeper.observer?.abandon(this.id);
    this.#needsRevoking = false;
  }

  /**
   * Revokes the lease at the end of an `await using` scope. Never rejects.
   *
   * @example
   * ```ts
   * {
   *   await using lease = await store.lease();
   *   await store.set('workers/1', 'idle', { lease });
   * }
   * console.log(await store.has('workers/1')); // => false
   * ```
   */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#needsRevoking) await this.revoke().catch(() => undefined);
  }

  #stop(how: string): void {
    this.#connection.keeper.drop(this.#state);
    this.#state.end(closedError(`Lease ${this.id} was ${how} by this client.`));
  }
}
