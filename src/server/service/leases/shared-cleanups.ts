/**
 * Lets concurrent revokes share the read and the log entry that delete their keys. The leases of a home collect while a
 * cleanup runs there, so a lone revoke does not wait.
 *
 * Safety: a revoke succeeds only if a cleanup that included its lease has succeeded. One that is slow or fails may be
 * held up by another lease, so the revoke then runs a cleanup of its own, which any number of nodes may do at once.
 */
import { operationsMax } from '../../../api/limits.ts';
import { formatLeaseId, type LeaseRecord } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import type { Refusal } from '../refusal.ts';
import { cleanUp } from './cleanup.ts';
import { LeasePartitions } from './partitions.ts';

/** How long a cleanup may hold back the next one, and how long a revoke waits for the cleanup that it shares. */
const holdMsMax = 50;
const shareMsMax = 200;

/** The leases that wait for the next cleanup of their home. */
interface Group {
  readonly leases: Map<string, LeaseRecord>;
  /** Resolves to whether all their keys are deleted. */
  readonly isDone: Promise<boolean>;
}

export class SharedCleanups {
  readonly #ports: ServicePorts;
  readonly #collecting = new Map<number, Group>();
  /** By home: resolves when the next cleanup may start. */
  readonly #turns = new Map<number, Promise<void>>();

  constructor(ports: ServicePorts) {
    this.#ports = ports;
  }

  /** Deletes the keys of a lease that has ended. `partitions` has the caller's deadline. */
  async cleanUp(partitions: LeasePartitions, lease: LeaseRecord): Promise<Refusal | undefined> {
    const { home } = lease.id;
    const turn = this.#turns.get(home);
    if (turn === undefined) return this.#run(partitions, home, [lease]);
    const group = this.#collecting.get(home) ?? this.#collect(home, turn);
    if (group.leases.size < operationsMax) {
      group.leases.set(formatLeaseId(lease.id), lease);
      if ((await partitions.waitFor(group.isDone, shareMsMax)) === true) return undefined;
    }
    return cleanUp(partitions, home, [lease]);
  }

  #collect(home: number, turn: Promise<void>): Group {
    const { clock, limits } = this.#ports;
    const leases = new Map<string, LeaseRecord>();
    const isDone = turn.then(async () => {
      this.#collecting.delete(home);
      const partitions = new LeasePartitions(this.#ports, clock.monotonicMs() + limits.requestTimeoutMsDefault);
      return (await this.#run(partitions, home, [...leases.values()])) === undefined;
    });
    const group = { leases, isDone };
    this.#collecting.set(home, group);
    return group;
  }

  #run(partitions: LeasePartitions, home: number, leases: readonly LeaseRecord[]): Promise<Refusal | undefined> {
    const cleaning = cleanUp(partitions, home, leases);
    const turn = partitions.waitFor(cleaning, holdMsMax).then(() => {
      if (this.#turns.get(home) === turn) this.#turns.delete(home);
    });
    this.#turns.set(home, turn);
    return cleaning;
  }
}
