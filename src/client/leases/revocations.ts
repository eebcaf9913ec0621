/**
 * The leases that this store has given up, until the cluster confirms that they are gone. Each may still hold a lock or
 * keys for a whole TTL, so a revocation that fails is repeated in the background.
 */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import type { CallLimits } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { LeaseKeeper } from './keeper.ts';
import type { LeaseState } from './lease-state.ts';
import { leaseLimits } from './limits.ts';

export class LeaseRevocations {
  readonly #keeper: LeaseKeeper;
  readonly #pending = new Map<string, LeaseState>();
  /** Set from when a round is scheduled until it has ended. */
  #timer: NodeJS.Timeout | undefined;

  constructor(keeper: LeaseKeeper) {
    this.#keeper = keeper;
  }

  /** Rejects if the first call fails. Does nothing once the store is closing, which revokes its leases itself. */
  async revoke(lease: LeaseState, limits: CallLimits): Promise<void> {
    if (this.#keeper.isClosed) return;
    this.#pending.set(lease.id, lease);
    try {
      await this.#keeper.revoke(lease.id, limits);
      this.forget(lease.id);
    } catch (error) {
      if (this.#pending.has(lease.id)) this.revokeLater(lease);
      throw error;
    }
  }

  revokeLater(lease: LeaseState): void {
    this.#pending.set(lease.id, lease);
    if (this.#timer === undefined) this.#schedule(leaseLimits.revokeRetryMsMin);
  }

  forget(id: string): void {
    this.#pending.delete(id);
  }

  /** Returns the leases that remain to be revoked. */
  close(): LeaseState[] {
    clearTimeout(this.#timer);
    return [...this.#pending.values()];
  }

  /** All leases share one round, so that the process can exit during the pause. */
  #schedule(pauseMs: number): void {
    if (this.#keeper.isClosed) return;
    this.#timer = setTimeout(() => void this.#runRound(pauseMs), pauseMs).unref();
  }

  async #runRound(pauseMs: number): Promise<void> {
    await Promise.all([...this.#pending.values()].map((lease) => this.#repeat(lease)));
    this.#timer = undefined;
    if (this.#pending.size > 0) this.#schedule(Math.min(2 * pauseMs, leaseLimits.revokeRetryMsMax));
  }

  async #repeat({ id, renewedAtMs, ttlMs }: LeaseState): Promise<void> {
    try {
      await this.#keeper.revoke(id, { timeoutMs: leaseLimits.revokeTimeoutMs, defaultTimeout: true });
      this.forget(id);
    } catch (error) {
      // An outage can prolong a lease, so only a lasting error ends the attempts after the TTL.
      const isLasting = !(error instanceof FlotillaError && error.retryable);
      if (isLasting && performance.now() > renewedAtMs + ttlMs) this.forget(id);
    }
  }
}
