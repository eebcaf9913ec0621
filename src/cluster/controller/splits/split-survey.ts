/** What the nodes report about the partitions' sizes and their disks, and which splits and moves fit on those disks. */
import type { Config } from '../../../config/config.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaStatus } from '../../admin/status-types.ts';
import type { StatusReports } from '../../admin/status.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { memberNodes } from '../../map/partition-map.ts';
import { spaceToSplit } from '../../split/space.ts';
import type { SplitHost } from '../../split/split-host.ts';
import { destinationsOf, placementOf, type Target } from '../moves/placements.ts';
import type { MetadataState } from '../../metadata/state.ts';

export interface SurveyPorts {
  readonly map: LiveMap;
  readonly state: Pick<MetadataState, 'moves'>;
  readonly splitHost: Pick<SplitHost, 'spareBytes'>;
  readonly reports: () => Promise<StatusReports>;
  readonly config: Pick<Config, 'raft' | 'storage'>;
}

/** The measurements are fixed. The splits and moves in flight are read at each call, so later ones count too. */
export class SplitSurvey {
  readonly #ports: SurveyPorts;
  readonly #reports: StatusReports;
  readonly #spareBytes: ReadonlyMap<NodeId, number>;
  /** The report of each group's most advanced replica, so that a group without a leader has a size too. */
  readonly #newest = new Map<PartitionId, ReplicaStatus>();

  static async take(ports: SurveyPorts): Promise<SplitSurvey> {
    const measured = memberNodes(ports.map).map(async ({ nodeId }) => {
      return [nodeId, await ports.splitHost.spareBytes(nodeId)] as const;
    });
    const [reports, spareBytes] = await Promise.all([ports.reports(), Promise.all(measured)]);
    return new SplitSurvey(ports, reports, new Map(spareBytes));
  }

  private constructor(ports: SurveyPorts, reports: StatusReports, spareBytes: ReadonlyMap<NodeId, number>) {
    this.#ports = ports;
    this.#reports = reports;
    this.#spareBytes = spareBytes;
    for (const report of [...reports.values()].flat()) {
      const knownIndex = this.#newest.get(report.partition)?.appliedIndex ?? -1;
      const isNewer = report.role === 'leader' ? report.appliedIndex >= knownIndex : report.appliedIndex > knownIndex;
      if (isNewer) this.#newest.set(report.partition, report);
    }
  }

  readonly bytesOf = (id: PartitionId): number => this.#newest.get(id)?.bytes ?? 0;

  leaderOf(id: PartitionId): NodeId | undefined {
    return this.#newest.get(id)?.leader;
  }

  /** Whether the partition's size may be stale, or is that of an unfinished restore. */
  isUnsettled(id: PartitionId): boolean {
    const leader = this.leaderOf(id);
    return leader === undefined || !this.#reports.has(leader) || this.#newest.get(id)?.restoring === true;
  }

  /** Names a node that lacks the space to split the partition, either alone or beside the splits and moves in flight. */
  shortage({ id, replicas }: PartitionDescriptor, when: 'alone' | 'now'): string | undefined {
    const neededBytes = this.#spaceToCopy(id);
    for (const { nodeId } of replicas) {
      const claimedBytes = when === 'now' ? this.#claimedBySplits(nodeId) + this.#claimedByMoves(nodeId) : 0;
      const lackingBytes = neededBytes + claimedBytes - this.#spareOn(nodeId);
      if (lackingBytes <= 0) continue;
      const beside = claimedBytes > 0 ? ' while other splits or moves are running' : '';
      return `${nodeId} needs ${Math.ceil(lackingBytes / 2 ** 20)} MiB more free disk space to split partition ${id}${beside}`;
    }
    return undefined;
  }

  /** Whether the move would take space that a split in flight needs. */
  crowdsSplit(move: Target): boolean {
    return this.overfilledBy(move).some((nodeId) => this.#claimedBySplits(nodeId) > 0);
  }

  /** The destinations that lack the space for the move, beside the splits and moves in flight. */
  overfilledBy(move: Target): readonly NodeId[] {
    return destinationsOf(this.#ports, move).filter((nodeId) => {
      const moveBytes = this.#claimedByMoves(nodeId) + this.#spaceToCopy(move.partition);
      return this.#claimedBySplits(nodeId) + moveBytes > this.#spareOn(nodeId);
    });
  }

  #spareOn(nodeId: NodeId): number {
    return this.#spareBytes.get(nodeId) ?? Infinity;
  }

  /** A split may copy every row, as a move does. */
  #spaceToCopy(id: PartitionId): number {
    return spaceToSplit(this.#newest.get(id) ?? { keys: 0, bytes: 0 }, this.#ports.config);
  }

  #claimedBySplits(nodeId: NodeId): number {
    const { map, state } = this.#ports;
    return map.forming
      .filter(({ id }) => placementOf({ map, moves: state.moves }, id).includes(nodeId))
      .reduce((sum, { id, parent = id }) => sum + this.#stillToCopy(nodeId, { from: parent, to: id }), 0);
  }

  #claimedByMoves(nodeId: NodeId): number {
    return [...this.#ports.state.moves]
      .filter(([, { record }]) => destinationsOf(this.#ports, record).includes(nodeId))
      .reduce((sum, [id]) => sum + this.#stillToCopy(nodeId, { from: id, to: id }), 0);
  }

  /** The rows that have arrived are missing from the node's spare bytes already. */
  #stillToCopy(nodeId: NodeId, { from, to }: { readonly from: PartitionId; readonly to: PartitionId }): number {
    const arrivedBytes = this.#reports.get(nodeId)?.find(({ partition }) => partition === to)?.bytes ?? 0;
    return Math.max(0, this.#spaceToCopy(from) - arrivedBytes);
  }
}
