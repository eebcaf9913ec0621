/** Renews the leases that this node holds for waiting requests. Leases of similar TTL share their log entries. */
import { operationsMax } from '../../../api/limits.ts';
import type { LeaseId } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import { byPartition, LeasePartitions } from './partitions.ts';

interface RenewalBatch {
  readonly ids: Set<LeaseId>;
  cancelTimer: () => void;
}

export class Renewals {
  readonly #ports: ServicePorts;
  /** By the interval between renewals, which is a power of two. */
  readonly #groups = new Map<number, RenewalBatch>();

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /** Renews the lease at least three times per TTL, until the returned function is called. */
  add(id: LeaseId, ttlMs: number): () => void {
    const intervalMs = 2 ** Math.floor(Math.log2(ttlMs / 3));
    const group = this.#groups.get(intervalMs) ?? this.#start(intervalMs);
    group.ids.add(id);
    return () => {
      if (!group.ids.delete(id) || group.ids.size > 0) return;
      group.cancelTimer();
      this.#groups.delete(intervalMs);
    };
  }

  #start(intervalMs: number): RenewalBatch {
    const { clock } = this.#ports;
    const tick = (): void => {
      group.cancelTimer = clock.after(intervalMs, tick);
      this.#renew([...group.ids]);
    };
    const group: RenewalBatch = { ids: new Set(), cancelTimer: clock.after(intervalMs, tick) };
    this.#groups.set(intervalMs, group);
    return group;
  }

  /** Failures are ignored. If they last, the lease ends, and the deletion of its key ends the wait. */
  #renew(all: readonly LeaseId[]): void {
    const { clock, limits } = this.#ports;
    const partitions = new LeasePartitions(this.#ports, clock.monotonicMs() + limits.requestTimeoutMsDefault);
    for (const [home, ids] of byPartition(all, (id) => [id.home])) {
      while (ids.length > 0) {
        void partitions.write(home, { step: 'renew', ids: ids.splice(0, operationsMax), owner: undefined });
      }
    }
  }
}
