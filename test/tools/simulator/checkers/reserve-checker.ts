/**
 * A move's own bytes never take a node below its reserve. The checker counts what the disks store, and uses none of the
 * node's estimates.
 *
 * - **Always.** A node stages a chunk of a snapshot only if its disk keeps the reserve after that chunk and those in
 *   flight. Clients and other programs may have taken space since the node last measured it. So a chunk is also allowed
 *   if that measurement, less the chunks that it does not include, leaves the reserve.
 * - **In a calm round**, when nobody writes a large value, a batch with one is a part of a copy, whether by a snapshot,
 *   the log or a split. After each such batch for a partition that is new to a node, the node has at least the free
 *   space that the round demands of it.
 * - **In a calm round**, no node gets a new replica of the same partition more than twice: once for a repair, and once
 *   for balance. Otherwise the moves go round in circles.
 */
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { NodeParts } from '../../../../src/server/node/parts.ts';
import { Violation } from '../violation.ts';
import type { Changes } from '../world/disk-records.ts';
import { partitionOfRecord } from '../world/disk-usage.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';

export interface RoundRules {
  /** Completes a sentence, like "after the loss of n1". */
  readonly situation: string;
  /** A record of at least this size is a part of a copy. */
  readonly largeBytes: number;
  /** The free space that a copy of this partition must leave on the node. */
  readonly floorBytes: (nodeId: NodeId, partition: PartitionId) => number;
  /** Called after each batch of a copy that has passed the check. */
  readonly onCopied: (node: SimNode) => void;
  /** Called just before the node measures its disk. */
  readonly onMeasuring: (node: SimNode) => void;
}

const replicasMax = 2;

export class ReserveChecker {
  readonly #world: World;
  #round: RoundRules | undefined;
  /** The replicas that were created in this round, by node and partition. */
  readonly #created = new Map<string, number>();

  constructor(world: World, nodes: readonly SimNode[]) {
    this.#world = world;
    for (const node of nodes) {
      node.startHooks.push({ parts: (parts) => this.#observe(node, parts) });
      node.disk.onStored = (changes) => this.#stored(node, changes);
    }
  }

  /** Without a round, only the first rule applies. */
  setRound(round?: RoundRules): void {
    this.#round = round;
    this.resetCounts();
  }

  /** Forgets the replicas that were created, because an operator has given the moves a new reason. */
  resetCounts(): void {
    this.#created.clear();
  }

  #observe(node: SimNode, { storage }: NodeParts): Partial<NodeParts> {
    const { nodeId } = node;
    const { usage, space } = node.disk;
    const reserveBytes = this.#world.config.storage.diskFreeBytesMin;
    /** The free space that the node can know of. */
    let knownBytes = Infinity;
    let inFlightBytes = 0;
    const measure: typeof space.measure = (then) => {
      this.#round?.onMeasuring(node);
      knownBytes = usage.freeBytes() - inFlightBytes;
      space.measure(then);
    };
    const stageSnapshotChunk: typeof storage.stageSnapshotChunk = (partition, records) => {
      const bytes = usage.spaceFor('state', records.length);
      knownBytes -= bytes;
      inFlightBytes += bytes;
      const leftBytes = Math.max(knownBytes, usage.freeBytes() - inFlightBytes);
      if (leftBytes < reserveBytes) {
        this.#fail(`a snapshot leaves ${nodeId} ${leftBytes} bytes of its reserve of ${reserveBytes}`, partition);
      }
      return storage.stageSnapshotChunk(partition, records).finally(() => (inFlightBytes -= bytes));
    };
    const createGroup: typeof storage.createGroup = (partition, replicaId) => {
      this.#replicaCreated(nodeId, partition);
      storage.createGroup(partition, replicaId);
    };
    return { disk: { measure }, storage: { ...storage, stageSnapshotChunk, createGroup } };
  }

  #stored(node: SimNode, { keys, values }: Changes): void {
    const round = this.#round;
    if (round === undefined) return;
    const copied = keys.filter((_, at) => (values[at]?.length ?? 0) >= round.largeBytes).map(partitionOfRecord);
    const freeBytes = node.disk.usage.freeBytes();
    for (const partition of copied) {
      const floorBytes = round.floorBytes(node.nodeId, partition);
      if (freeBytes >= floorBytes) continue;
      const what = `a copy leaves ${node.nodeId} ${freeBytes} bytes free instead of at least ${floorBytes}`;
      return this.#fail(`${what} ${round.situation}`, partition);
    }
    if (copied.length > 0) round.onCopied(node);
  }

  #replicaCreated(nodeId: NodeId, partition: PartitionId): void {
    if (this.#round === undefined) return;
    const key = `${nodeId} ${partition}`;
    const count = (this.#created.get(key) ?? 0) + 1;
    this.#created.set(key, count);
    if (count <= replicasMax) return;
    this.#fail(`${nodeId} gets a replica of partition ${partition} ${count} times ${this.#round.situation}`, partition);
  }

  #fail(message: string, partition: PartitionId): void {
    this.#world.violated(new Violation('disk space', message, partition));
  }
}
