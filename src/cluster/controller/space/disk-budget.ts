/**
 * Decides whether a copy fits on a node, beside everything else that the node is about to receive.
 *
 * A node below its reserve rejects writes in all its partitions. So a repair that filled the surviving disks would turn
 * one lost node into a stopped cluster. A move must therefore leave its receiver the reserve and the margin. The
 * exception is the rebuild of a node's own replicas: they fitted before, perhaps without the margin. Any copy must leave
 * the space that LevelDB takes for a while to flush and compact it, if that exceeds the margin.
 */
import type { NodeId } from '../../../core/ports/ids.ts';
import { compactionBytesOf, flushBytesOf } from '../../snapshot/copy-size.ts';
import {
  allPartitions,
  destinationsOf,
  isUrgent,
  placementOf,
  type Cluster,
  type Target,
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
  /** In addition to the claims. */
  readonly bytes: number;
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

  /** What the splits and moves in flight may still write to the node. */
  claimedBytes(nodeId: NodeId): number {
    const { moveBytes, splitBytes } = this.#claimsOn(nodeId);
    return moveBytes + splitBytes;
  }

  /**
   * The space that an operator should add to the node, or 0 if it has enough. It includes two more memtables, because
   * the free space varies by that much while clients write, and the exact amount would never be enough.
   */
  advisedBytes(nodeId: NodeId, demand: Demand): number {
    const bytes = this.#missingBytes(nodeId, demand);
    return bytes > 0 ? bytes + 2 * (this.#survey.spaceOf(nodeId)?.memtableBytes ?? 0) : 0;
  }

  /** At most 0 if the node has enough, or has not reported its free space. */
  #missingBytes(nodeId: NodeId, { bytes, needsMargin, yieldsToSplits }: Demand): number {
    const space = this.#survey.spaceOf(nodeId);
    if (space === undefined) return 0;
    const { moveBytes, splitBytes, releasedBytes } = this.#claimsOn(nodeId);
    const incomingBytes = moveBytes + bytes;
    const storedBytes = this.#survey.storedBytes(nodeId) + incomingBytes;
    const flushedTableBytes = space.memtableBytes * this.#survey.tableShare(nodeId);
    const compactionBytes = Math.min(storedBytes, compactionBytesOf(flushedTableBytes, space.tableBytes));
    const workingBytes = flushBytesOf(incomingBytes, space.memtableBytes) + compactionBytes;
    // A node that has become low accepts nothing until it has its margin again.
    const marginBytes = needsMargin || this.#cluster.isLow(nodeId) ? space.marginBytes : 0;
    const neededBytes = incomingBytes + (yieldsToSplits ? splitBytes : 0) + Math.max(workingBytes, marginBytes);
    return Math.ceil(neededBytes - releasedBytes - space.availableBytes);
  }

  demandOf(nodeId: NodeId, target: Target): Demand {
    const { partition } = target;
    return {
      bytes: this.#survey.copyBytes(partition, nodeId),
      needsMargin: !this.#survey.isRebuild(nodeId, partition),
      yieldsToSplits: !isUrgent(this.#cluster, target),
    };
  }

  /** Whether the node could receive a replica in this move. */
  fits(nodeId: NodeId, target: Target): boolean {
    return !this.#cluster.isLow(nodeId) && this.#missingBytes(nodeId, this.demandOf(nodeId, target)) <= 0;
  }

  /** The move's new receivers that lack the space. */
  shortNodes(target: Target): readonly NodeId[] {
    return receiversOf(this.#cluster, target).filter((nodeId) => !this.fits(nodeId, target));
  }

  claim(target: Target, receivers = receiversOf(this.#cluster, target)): void {
    for (const nodeId of receivers) {
      this.#claimsOn(nodeId).moveBytes += this.#survey.copyBytes(target.partition, nodeId);
    }
  }

  /** Counts the space that the move will free. That serves only to predict whether later moves will fit. */
  release({ partition, target }: Target): void {
    for (const nodeId of placementOf(this.#cluster, partition)) {
      if (!target.includes(nodeId)) this.#claimsOn(nodeId).releasedBytes += this.#survey.copyBytes(partition, nodeId);
    }
  }

  #claimsOn(nodeId: NodeId): Claims {
    const claims = this.#claims.get(nodeId) ?? { moveBytes: 0, splitBytes: 0, releasedBytes: 0 };
    this.#claims.set(nodeId, claims);
    return claims;
  }
}

/** The nodes that would get a copy, apart from those to which the partition's move in flight already leads. */
export function receiversOf(cluster: Pick<Cluster, 'map' | 'moves'>, target: Target): readonly NodeId[] {
  const planned = placementOf(cluster, target.partition);
  return destinationsOf(cluster, target).filter((nodeId) => !planned.includes(nodeId));
}
