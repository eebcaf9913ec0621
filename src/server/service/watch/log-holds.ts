/**
 * Keeps the log that a watcher needs to resume on another node. A client takes 15 s to notice a frozen node, and a busy
 * partition would compact its log sooner. So a node tells all replicas of a watched partition where its watchers are,
 * and the replicas keep the log from there for a while, up to `raft.logBytesMax`. Unwatched partitions pay nothing.
 *
 * The message also names the keys for which watchers wait on the node's own replicas. A leader sends those replicas
 * commit notices for such keys (`cluster/replica/commit-notices.ts`). All replicas are told, so a new leader continues.
 *
 * A continuous backup keeps the log for its next increment in the same way.
 *
 * Safety does not depend on a hold: if one is lost, the watcher gets late events or `cursor_expired`, never a gap.
 */
import * as v from 'valibot';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { LogIndex } from '../../../core/raft/types.ts';
import type { Clock } from '../../../base/clock.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { decode, defineNotification } from '../../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { keyRangesSchema } from './changes-messages.ts';

interface LogHoldMessage {
  readonly holds: readonly LogHold[];
  /** Replaces the sender's watched keys. */
  readonly ranges: KeyRanges | undefined;
}

const holdSchema = v.tuple([field.partitionId, field.count]);
const watchedSchema = v.object({ ranges: keyRangesSchema });

/** A list of holds, followed by `{ ranges }`. Malformed items are ignored. */
const logHoldRpc = defineNotification(
  'history.lease',
  v.pipe(
    v.array(v.unknown()),
    v.transform((items): LogHoldMessage => ({
      holds: items.filter((item) => v.is(holdSchema, item)),
      ranges: decode(watchedSchema, items.at(-1))?.ranges,
    })),
  ),
  ({ holds, ranges }) => (ranges === undefined ? holds : [...holds, { ranges: ranges.encode() }]),
);

/** Leaves a client 30 s, even if its node is lost just before a renewal. */
export const logHoldMs = 40_000;
const renewMs = 5000;
/** Rounds of bookmarks renew the holds. One that ends this much early does not leave that to the next. */
const roundJitterMs = 500;

type LogHold = readonly [partition: PartitionId, index: number];

/** The holds of `renewMs`, merged. Bounds memory regardless of the number of watchers. */
interface Period {
  readonly endsAt: number;
  /** The lowest index per partition. */
  readonly indexes: Map<PartitionId, number>;
}

/** What this node has sent in a period. */
interface SentPeriod extends Period {
  readonly watching: Set<PartitionId>;
  readonly ranges: Map<NodeId, KeyRanges>;
}

export interface LogHoldPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'partition'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
}

export class LogHolds {
  readonly #ports: LogHoldPorts;
  #sent: SentPeriod | undefined;
  #watchedHere = KeyRanges.none;
  readonly #watchedByPeers = new Map<NodeId, { readonly ranges: KeyRanges; readonly endsAt: number }>();
  /** Oldest first. */
  #granted: Period[] = [];

  constructor(ports: LogHoldPorts) {
    this.#ports = ports;
  }

  /** Sends at most one message to each node, and omits what a recent request already covers. */
  request(indexes: ReadonlyMap<PartitionId, number>, watched?: ReadonlySet<PartitionId>): void {
    const { nodeId: self, map } = this.#ports;
    const sent = this.#sentPeriod();
    const byNode = new Map<NodeId, LogHold[]>();
    for (const [partition, index] of indexes) {
      const hold: LogHold = [partition, index];
      const startsWatching = watched?.has(partition) === true && !sent.watching.has(partition);
      if (startsWatching) sent.watching.add(partition);
      if (!maybeMerge(sent, hold) && !startsWatching) continue;
      for (const { nodeId } of map.partition(partition)?.replicas ?? []) {
        byNode.getOrInsert(nodeId, []).push(hold);
      }
    }
    for (const [nodeId, holds] of byNode) {
      const isWatching = holds.some(([partition]) => watched?.has(partition) === true);
      if (nodeId === self) this.#grant(holds);
      else this.#send(nodeId, { holds, ranges: isWatching ? this.#watchedHere : undefined });
    }
  }

  /** Tells the nodes that share one of `partitions` with this node, unless they know of these keys already. */
  addWatched(keys: KeyBounds, partitions: readonly PartitionId[]): void {
    const { nodeId: self, map } = this.#ports;
    const sent = this.#sentPeriod();
    this.#watchedHere = this.#watchedHere.with([keys]);
    for (const partition of partitions) {
      const replicas = map.partition(partition)?.replicas ?? [];
      if (!replicas.some(({ nodeId }) => nodeId === self)) continue;
      for (const { nodeId } of replicas) {
        if (nodeId === self || sent.ranges.get(nodeId)?.covers(keys) === true) continue;
        this.#send(nodeId, { holds: [], ranges: this.#watchedHere });
      }
    }
  }

  /** Replaces the watched keys, from the next message on. */
  setWatched(keys: readonly KeyBounds[]): void {
    this.#watchedHere = new KeyRanges(keys);
  }

  register(server: RpcRegistry): void {
    server.register(logHoldRpc, ({ holds, ranges }, from) => {
      const endsAt = this.#ports.clock.monotonicMs() + renewMs + logHoldMs;
      if (ranges !== undefined) this.#watchedByPeers.set(from, { ranges, endsAt });
      if (holds.length > 0) this.#grant(holds);
      return null;
    });
  }

  #send(nodeId: NodeId, message: LogHoldMessage): void {
    const { transport } = this.#ports;
    if (!transport.connected(nodeId)) return;
    if (message.ranges !== undefined) this.#sent?.ranges.set(nodeId, message.ranges);
    // A failure is repaired by the next renewal.
    void tryCall(transport, nodeId, logHoldRpc, message, renewMs);
  }

  #grant(holds: readonly LogHold[]): void {
    this.#expire();
    const now = this.#ports.clock.monotonicMs();
    let period = this.#granted.at(-1);
    if (period === undefined || now >= period.endsAt) {
      period = { endsAt: now + renewMs, indexes: new Map() };
      this.#granted.push(period);
    }
    for (const hold of holds) maybeMerge(period, hold);
  }

  /** The index after which the log should be kept: the lowest of all holds and `otherPin`. */
  pinnedIndex(partition: PartitionId, otherPin: LogIndex | undefined): LogIndex | undefined {
    this.#expire();
    let lowest: number = otherPin ?? Infinity;
    for (const { indexes } of this.#granted) lowest = Math.min(lowest, indexes.get(partition) ?? Infinity);
    return lowest === Infinity ? undefined : (lowest as LogIndex);
  }

  /** Runs for every entry, so it reads the clock only for a node that watches. */
  watchedBy(nodeId: NodeId): KeyRanges | undefined {
    const watched = this.#watchedByPeers.get(nodeId);
    if (watched === undefined || this.#ports.clock.monotonicMs() < watched.endsAt) return watched?.ranges;
    this.#watchedByPeers.delete(nodeId);
    return undefined;
  }

  #sentPeriod(): SentPeriod {
    const now = this.#ports.clock.monotonicMs();
    if (this.#sent === undefined || now >= this.#sent.endsAt) {
      this.#sent = {
        endsAt: now + renewMs - roundJitterMs,
        indexes: new Map(),
        watching: new Set(),
        ranges: new Map(),
      };
    }
    return this.#sent;
  }

  #expire(): void {
    const now = this.#ports.clock.monotonicMs();
    this.#granted = this.#granted.filter(({ endsAt }) => now < endsAt + logHoldMs);
  }
}

/** Returns false if the period covers the hold already. */
function maybeMerge({ indexes }: Period, [partition, index]: LogHold): boolean {
  const isLower = index < (indexes.get(partition) ?? Infinity);
  if (isLower) indexes.set(partition, index);
  return isLower;
}
