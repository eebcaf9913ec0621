/**
 * Keeps the log that a watcher needs to resume on another node. A client takes 15 s to notice a frozen node, and a busy
 * partition would compact its log sooner. So a node tells all replicas of a watched partition where its watchers are,
 * and the replicas keep the log from there for a while, up to `raft.logBytesMax`. Unwatched partitions pay nothing.
 *
 * A lease also says whether watchers wait for the node's own replica. The leader then sends that replica commit notices
 * (`core/raft/leader.ts`). All replicas know this, so a new leader continues at once.
 *
 * A continuous backup keeps the log for its next increment in the same way.
 *
 * Safety does not depend on a lease: if one is lost, the watcher gets late events or `cursor_expired`, never a gap.
 */
import type { LogIndex } from '../../../core/raft/types.ts';
import type { Clock } from '../../../base/clock.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import { isCount } from '../../../base/shapes.ts';
import { isPartitionId } from '../../../network/rpc/shapes.ts';
import { notification, tryCall } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';

/** Malformed leases are ignored. */
const historyLeaseRpc = notification('history.lease', (payload) =>
  Array.isArray(payload) ? payload.filter(isLease) : undefined,
);

/** Leaves a client 30 s, even if its node is lost just before a renewal. */
export const historyLeaseMs = 40_000;
const renewMs = 5000;

/** Older nodes neither send nor read `isWatching`. */
type Lease = readonly [partition: PartitionId, index: number, isWatching?: boolean];

/** The leases of `renewMs`, merged. Bounds memory regardless of the number of watchers. */
interface Period {
  readonly endsAt: number;
  /** The lowest index per partition. */
  readonly indexes: Map<PartitionId, number>;
  readonly watching: Map<PartitionId, Set<NodeId>>;
}

export interface HistoryLeasePorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'partition'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
}

export class HistoryLeases {
  readonly #ports: HistoryLeasePorts;
  #requested: Period | undefined;
  /** Oldest first. */
  #granted: Period[] = [];

  constructor(ports: HistoryLeasePorts) {
    this.#ports = ports;
  }

  /** Sends at most one message to each node, and omits what a recent request already covers. */
  request(indexes: ReadonlyMap<PartitionId, number>, watched?: ReadonlySet<PartitionId>): void {
    const { nodeId: self, map, transport } = this.#ports;
    const period = (this.#requested = this.#current(this.#requested));
    const byNode = new Map<NodeId, Lease[]>();
    for (const [partition, index] of indexes) {
      const lease: Lease = [partition, index, watched?.has(partition) === true];
      if (!maybeMerge(period, lease, self)) continue;
      for (const { nodeId } of map.partition(partition)?.replicas ?? []) {
        const leases = byNode.get(nodeId) ?? [];
        leases.push(lease);
        byNode.set(nodeId, leases);
      }
    }
    for (const [nodeId, leases] of byNode) {
      if (nodeId === self) this.#grant(leases, self);
      else if (transport.connected(nodeId)) {
        // An older node rejects the request. Any other failure is repaired by the next renewal.
        void tryCall(transport, nodeId, historyLeaseRpc, leases, renewMs);
      }
    }
  }

  register(server: RpcRegistry): void {
    server.register(historyLeaseRpc, (leases, from) => {
      this.#grant(leases, from);
      return null;
    });
  }

  #grant(leases: readonly Lease[], to: NodeId): void {
    this.#expire();
    const period = this.#current(this.#granted.at(-1));
    if (period !== this.#granted.at(-1)) this.#granted.push(period);
    for (const lease of leases) maybeMerge(period, lease, to);
  }

  /** The index after which the log should be kept: the lowest of all leases and `otherPin`. */
  pinnedIndex(partition: PartitionId, otherPin: LogIndex | undefined): LogIndex | undefined {
    this.#expire();
    let lowest: number = otherPin ?? Infinity;
    for (const { indexes } of this.#granted) lowest = Math.min(lowest, indexes.get(partition) ?? Infinity);
    return lowest === Infinity ? undefined : (lowest as LogIndex);
  }

  /** Runs for every commit, so it reads the clock only for a node that has watched the partition. */
  isWatching(partition: PartitionId, nodeId: NodeId): boolean {
    const newest = this.#granted.findLast(({ watching }) => watching.get(partition)?.has(nodeId) === true);
    return newest !== undefined && this.#ports.clock.monotonicMs() < newest.endsAt + historyLeaseMs;
  }

  #current(last: Period | undefined): Period {
    const now = this.#ports.clock.monotonicMs();
    if (last !== undefined && now < last.endsAt) return last;
    return { endsAt: now + renewMs, indexes: new Map(), watching: new Map() };
  }

  #expire(): void {
    const now = this.#ports.clock.monotonicMs();
    this.#granted = this.#granted.filter(({ endsAt }) => now < endsAt + historyLeaseMs);
  }
}

/** Returns false if the period covers the lease already. */
function maybeMerge({ indexes, watching }: Period, [partition, index, isWatching]: Lease, holder: NodeId): boolean {
  const isLower = index < (indexes.get(partition) ?? Infinity);
  if (isLower) indexes.set(partition, index);
  const nodes = watching.get(partition);
  const startsWatching = isWatching === true && nodes?.has(holder) !== true;
  if (startsWatching) watching.set(partition, (nodes ?? new Set<NodeId>()).add(holder));
  return isLower || startsWatching;
}

function isLease(value: unknown): value is Lease {
  return Array.isArray(value) && isPartitionId(value[0]) && isCount(value[1]);
}
