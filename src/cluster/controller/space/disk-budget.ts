/**
 * Decides whether a copy fits on a node, beside everything else that is about to be written to its file system. Nodes
 * that share a file system each report all of its free space, so their claims are added up.
 *
 * A node below its reserve rejects writes in all its partitions. So a repair that filled the surviving disks would turn
 * one lost node into a stopped cluster. A move must therefore leave its receiver the reserve and the margin. The
 * exception is the rebuild of a node's own replicas: they fitted before, perhaps without the margin. Any copy must leave
 * the space that LevelDB takes for a while to flush and compact it, if that exceeds the margin.
 *
 * The budget omits the compactions of a sender's own data, which the end of a transfer or the deletion of the moved
 * replica can start. If one takes the sender below its reserve, writes resume when it ends
 * (`server/node/disk/disk-watch.ts`).
 */
import type { NodeId } from '../../../core/ports/ids.ts';
import { compactionBytesOf, flushBytesOf, rewrittenBytesOf } from '../../snapshot/copy-size.ts';
import {
  allPartitions,
  destinationsOf,
  isUrgent,
  placementOf,
  type Cluster,
  type PlacementTarget,
} from '../moves/placements.ts';
import type { DiskSurvey } from './disk-survey.ts';

export type BudgetedCluster = Pick<Cluster, 'map' | 'moves' | 'isLow'>;

/** What is on its way to one node, and is not missing from its measured free space yet. */
interface Claims {
  moveBytes: number;
  splitBytes: number;
  /** The replicas that will have left it. */
  releasedBytes: number;
}

export interface Demand {
  /** The bytes that each node would receive, in addition to the claims. */
  readonly copies: ReadonlyMap<NodeId, number>;
  readonly needsMargin: boolean;
  /** A repair or a drain does not wait for a split, which is abandoned if the disk reaches its margin. */
  readonly yieldsToSplits: boolean;
}

export class DiskBudget {
  readonly #cluster: BudgetedCluster;
  readonly #survey: DiskSurvey;
  readonly #claims = new Map<NodeId, Claims>();

  /** The survey may be some seconds old, so the copies that have ended since are claimed like those in flight. */
  constructor(cluster: BudgetedCluster, survey: DiskSurvey) {
    this.#cluster = cluster;
    this.#survey = survey;
    for (const id of allPartitions(cluster)) {
      const move = cluster.moves.get(id)?.record;
      const destinations = move === undefined ? [] : destinationsOf(cluster, move);
      for (const nodeId of placementOf(cluster, id)) {
        if (!survey.wasComplete(id)) {
          const parent = cluster.map.partition(id)?.parent ?? id;
          const bytes = survey.splitBytes(parent, nodeId) - survey.arrivedBytes(nodeId, id, parent);
          this.#claimsOn(nodeId).splitBytes += Math.max(0, bytes);
        } else if (destinations.includes(nodeId) || !survey.wasOn(nodeId, id)) {
          const bytes = survey.copyBytes(id, nodeId) - survey.arrivedBytes(nodeId, id);
          this.#claimsOn(nodeId).moveBytes += Math.max(0, bytes);
        }
      }
    }
  }

  /** What the splits and moves in flight may still write to the node's file system. */
  claimedBytes(nodeId: NodeId): number {
    const claims = this.#survey.sharing(nodeId).map((one) => this.#claimsOn(one));
    return claims.reduce((sum, { moveBytes, splitBytes }) => sum + moveBytes + splitBytes, 0);
  }

  /** The other nodes on the node's file system. */
  neighboursOf(nodeId: NodeId): readonly NodeId[] {
    return this.#survey.sharing(nodeId).filter((other) => other !== nodeId);
  }

  /**
   * The space that an operator should add to the node, or 0 if it has enough. It includes two more memtables for
   * each node on the file system. What a node takes varies by that much while clients write, so the exact amount would
   * never be enough.
   */
  advisedBytes(nodeId: NodeId, demand: Demand): number {
    const bytes = this.#missingBytes(nodeId, demand);
    if (bytes <= 0) return 0;
    const memtables = this.#survey.sharing(nodeId).map((sharer) => this.#survey.spaceOf(sharer)?.memtableBytes ?? 0);
    return memtables.reduce((sum, memtableBytes) => sum + 2 * memtableBytes, bytes);
  }

  /** At most 0 if the node has enough, or has not reported its free space. */
  #missingBytes(nodeId: NodeId, { copies, needsMargin, yieldsToSplits }: Demand): number {
    const space = this.#survey.spaceOf(nodeId);
    if (space === undefined) return 0;
    let addedBytes = 0;
    let workingBytes = 0;
    for (const sharer of this.#survey.sharing(nodeId)) {
      const { moveBytes, splitBytes, releasedBytes } = this.#claimsOn(sharer);
      const incomingBytes = moveBytes + (copies.get(sharer) ?? 0);
      addedBytes += incomingBytes + (yieldsToSplits ? splitBytes : 0) - releasedBytes;
      if (sharer === nodeId || incomingBytes > 0) workingBytes += this.#workingBytes(sharer, incomingBytes);
    }
    // A node that has become low accepts nothing until it has its margin again.
    const marginBytes = needsMargin || this.#cluster.isLow(nodeId) ? space.marginBytes : 0;
    return Math.ceil(addedBytes + Math.max(workingBytes, marginBytes) - space.availableBytes);
  }

  /** What the node's LevelDB takes for a while to flush and compact the copies that it receives. */
  #workingBytes(nodeId: NodeId, incomingBytes: number): number {
    const { memtableBytes = 0, tableBytes = 0 } = this.#survey.spaceOf(nodeId) ?? {};
    const storedBytes = this.#survey.storedBytes(nodeId) + incomingBytes;
    const flushedTableBytes = memtableBytes * this.#survey.tableShare(nodeId);
    const compactionBytes = Math.min(rewrittenBytesOf(storedBytes), compactionBytesOf(flushedTableBytes, tableBytes));
    return flushBytesOf(incomingBytes, memtableBytes) + compactionBytes;
  }

  /** What the move asks of the node's file system, if it also gives each of `others` a copy. */
  demandOf(nodeId: NodeId, target: PlacementTarget, others: readonly NodeId[] = []): Demand {
    const { partition } = target;
    return {
      copies: new Map([nodeId, ...others].map((to) => [to, this.#survey.copyBytes(partition, to)])),
      needsMargin: !this.#survey.isRebuild(nodeId, partition),
      yieldsToSplits: !isUrgent(this.#cluster, target),
    };
  }

  /** Whether the node could receive a replica in this move, if each of `others` receives one too. */
  fits(nodeId: NodeId, target: PlacementTarget, others: readonly NodeId[] = []): boolean {
    return !this.#cluster.isLow(nodeId) && this.#missingBytes(nodeId, this.demandOf(nodeId, target, others)) <= 0;
  }

  /** The move's new receivers that lack the space. On a shared file system, the earlier receivers get it first. */
  shortNodes(target: PlacementTarget, receivers = receiversOf(this.#cluster, target)): readonly NodeId[] {
    const fitting: NodeId[] = [];
    for (const nodeId of receivers) if (this.fits(nodeId, target, fitting)) fitting.push(nodeId);
    return receivers.filter((nodeId) => !fitting.includes(nodeId));
  }

  claim(target: PlacementTarget, receivers = receiversOf(this.#cluster, target)): void {
    for (const nodeId of receivers) {
      this.#claimsOn(nodeId).moveBytes += this.#survey.copyBytes(target.partition, nodeId);
    }
  }

  /** Counts the space that the move will free. That serves only to predict whether later moves will fit. */
  release({ partition, target }: PlacementTarget): void {
    for (const nodeId of placementOf(this.#cluster, partition)) {
      if (!target.includes(nodeId)) this.#claimsOn(nodeId).releasedBytes += this.#survey.copyBytes(partition, nodeId);
    }
  }

  #claimsOn(nodeId: NodeId): Claims {
    return this.#claims.getOrInsertComputed(nodeId, () => ({ moveBytes: 0, splitBytes: 0, releasedBytes: 0 }));
  }
}

/** The nodes that would get a copy, apart from those to which the partition's move in flight already leads. */
export function receiversOf(cluster: Pick<Cluster, 'map' | 'moves'>, target: PlacementTarget): readonly NodeId[] {
  const planned = placementOf(cluster, target.partition);
  return destinationsOf(cluster, target).filter((nodeId) => !planned.includes(nodeId));
}
