/**
 * Keeps the log that a watcher needs to resume on another node. A client takes 15 s to notice a frozen node, and a busy
 * partition would compact its log sooner. So a node tells all replicas of a watched partition where its watchers are,
 * and the replicas keep the log from there for `leaseMs`, up to `raft.logBytesMax`. Unwatched partitions pay nothing.
 *
 * Safety does not depend on a lease: if one is lost, the watcher gets `cursor_expired`, never a gap.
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
const leaseMs = 40_000;
const renewMs = 5000;

type Lease = readonly [partition: PartitionId, index: number];

/** The lowest index per partition among the leases of `renewMs`. Bounds memory regardless of the number of watchers. */
interface Period {
  readonly endsAt: number;
  readonly indexes: Map<PartitionId, number>;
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
  request(indexes: ReadonlyMap<PartitionId, number>): void {
    const { nodeId: self, map, transport } = this.#ports;
    const period = (this.#requested = this.#current(this.#requested));
    const byNode = new Map<NodeId, Lease[]>();
    for (const lease of indexes) {
      if (!maybeLower(period, lease)) continue;
      for (const { nodeId } of map.partition(lease[0])?.replicas ?? []) {
        const leases = byNode.get(nodeId) ?? [];
        leases.push(lease);
        byNode.set(nodeId, leases);
      }
    }
    for (const [nodeId, leases] of byNode) {
      if (nodeId === self) this.#grant(leases);
      else if (transport.connected(nodeId)) {
        // An older node rejects the request. Any other failure is repaired by the next renewal.
        void tryCall(transport, nodeId, historyLeaseRpc, leases, renewMs);
      }
    }
  }

  register(server: RpcRegistry): void {
    server.register(historyLeaseRpc, (leases) => {
      this.#grant(leases);
      return null;
    });
  }

  #grant(leases: readonly Lease[]): void {
    this.#expire();
    const period = this.#current(this.#granted.at(-1));
    if (period !== this.#granted.at(-1)) this.#granted.push(period);
    for (const lease of leases) maybeLower(period, lease);
  }

  /** The index after which the log should be kept: the lowest of all leases and `otherPin`. */
  pinnedIndex(partition: PartitionId, otherPin: LogIndex | undefined): LogIndex | undefined {
    this.#expire();
    let lowest: number = otherPin ?? Infinity;
    for (const { indexes } of this.#granted) lowest = Math.min(lowest, indexes.get(partition) ?? Infinity);
    return lowest === Infinity ? undefined : (lowest as LogIndex);
  }

  #current(last: Period | undefined): Period {
    const now = this.#ports.clock.monotonicMs();
    return last !== undefined && now < last.endsAt ? last : { endsAt: now + renewMs, indexes: new Map() };
  }

  #expire(): void {
    const now = this.#ports.clock.monotonicMs();
    this.#granted = this.#granted.filter(({ endsAt }) => now < endsAt + leaseMs);
  }
}

function maybeLower({ indexes }: Period, [partition, index]: Lease): boolean {
  if (index >= (indexes.get(partition) ?? Infinity)) return false;
  indexes.set(partition, index);
  return true;
}

function isLease(value: unknown): value is Lease {
  return Array.isArray(value) && isPartitionId(value[0]) && isCount(value[1]);
}
