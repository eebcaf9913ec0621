/**
 * The leases of released locks, kept briefly for reuse. Taking a lock with a spare lease and releasing it costs two
 * requests and two commits, with no grant or revocation.
 *
 * Safety: a lease is spare only if it has no key and no request that could still create one. Otherwise its next user
 * would keep alive a contender that is never released.
 */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { leaseLimits } from './limits.ts';
import type { LeaseState } from './lease-state.ts';

export class SpareLeases {
  readonly #discard: (lease: LeaseState) => void;
  /** By kind: leases of one kind have the same TTL and partition. */
  readonly #spares = new Map<string, Map<LeaseState, NodeJS.Timeout>>();

  constructor(discard: (lease: LeaseState) => void) {
    this.#discard = discard;
  }

  /** The lease is not renewed meanwhile, and does not keep the process alive. */
  put(kind: string, lease: LeaseState): void {
    const timer = setTimeout(() => {
      this.#remove(kind, lease);
      this.#discard(lease);
    }, leaseLimits.spareLeaseMs);
    this.#spares.set(kind, (this.#spares.get(kind) ?? new Map<LeaseState, NodeJS.Timeout>()).set(lease, timer.unref()));
  }

  /** Skips a lease whose renewal is overdue, because it would not last through a leader election. */
  take(kind: string): LeaseState | undefined {
    const nowMs = performance.now();
    for (const lease of this.#spares.get(kind)?.keys() ?? []) {
      const isOverdue = nowMs - lease.renewedAtMs > lease.ttlMs * leaseLimits.spareLeaseAgeShare;
      if (isOverdue || lease.check(nowMs) !== undefined) continue;
      this.#remove(kind, lease);
      return lease;
    }
    return undefined;
  }

  /** Forgets all spare leases, and returns their ids. */
  close(): string[] {
    const all = [...this.#spares.values()].flatMap((leases) => [...leases]);
    this.#spares.clear();
    for (const [, timer] of all) clearTimeout(timer);
    return all.map(([{ id }]) => id);
  }

  #remove(kind: string, lease: LeaseState): void {
    const leases = this.#spares.get(kind);
    clearTimeout(leases?.get(lease));
    leases?.delete(lease);
    if (leases?.size === 0) this.#spares.delete(kind);
  }
}
