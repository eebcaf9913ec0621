/** What the nodes reported at one moment about their disks and the sizes of their replicas. */
import type { Config } from '../../../config/config.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { ReplicaStatus } from '../../admin/status-types.ts';
import type { StatusReports } from '../../admin/status.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { memberNodes } from '../../map/partition-map.ts';
import type { MetadataState } from '../../metadata/state.ts';
import { copyBytesOf, plainBytesOf, type StateTotals } from '../../snapshot/copy-size.ts';
import type { NodeSpace, PartitionBytes } from '../../snapshot/node-space.ts';
import { spaceToSplit } from '../../split/space.ts';

export interface SurveyPorts {
  readonly map: LiveMap;
  readonly state: Pick<MetadataState, 'moves' | 'nodes' | 'partitions' | 'replication'>;
  /** Resolves with undefined if the node does not respond. */
  readonly spaceOf: (nodeId: NodeId) => Promise<NodeSpace | undefined>;
  readonly reports: () => Promise<StatusReports>;
  readonly config: Pick<Config, 'raft' | 'storage'>;
}

interface Measurements {
  readonly reports: StatusReports;
  readonly spaces: ReadonlyMap<NodeId, NodeSpace | undefined>;
  /** The nodes that the directory listed before the measurements, for each group that was not being split off. */
  readonly holders: ReadonlyMap<PartitionId, readonly NodeId[]>;
}

export class DiskSurvey {
  readonly reports: StatusReports;
  readonly #ports: SurveyPorts;
  readonly #measured: Measurements;
  /** The report of each group's most advanced replica, so that a group without a leader has a size too. */
  readonly #newest = new Map<PartitionId, ReplicaStatus>();
  readonly #storedBytes = new Map<NodeId, number>();
  readonly #tableShares = new Map<NodeId, number>();
  readonly #byFileSystem = new Map<string, NodeId[]>();
  // These are indexed by `keyOf`.
  readonly #replicas = new Map<string, ReplicaStatus>();
  readonly #diskBytes = new Map<string, number>();
  readonly #receivedBytes = new Map<string, number>();

  static async take(ports: SurveyPorts): Promise<DiskSurvey> {
    const { map } = ports;
    const holders = new Map(
      [map.metadata, ...map.partitions].map(({ id, replicas }) => [id, replicas.map(({ nodeId }) => nodeId)]),
    );
    const asked = memberNodes(map).map(async ({ nodeId }) => [nodeId, await ports.spaceOf(nodeId)] as const);
    const [reports, spaces] = await Promise.all([ports.reports(), Promise.all(asked)]);
    return new DiskSurvey(ports, { reports, spaces: new Map(spaces), holders });
  }

  private constructor(ports: SurveyPorts, measured: Measurements) {
    this.#ports = ports;
    this.#measured = measured;
    this.reports = measured.reports;
    for (const report of [...measured.reports.values()].flat()) {
      this.#replicas.set(keyOf(report.nodeId, report.partition), report);
      const knownIndex = this.#newest.get(report.partition)?.appliedIndex ?? -1;
      const isNewer = report.role === 'leader' ? report.appliedIndex >= knownIndex : report.appliedIndex > knownIndex;
      if (isNewer) this.#newest.set(report.partition, report);
    }
    for (const [nodeId, space] of measured.spaces) {
      addAll(this.#diskBytes, nodeId, space?.replicas);
      addAll(this.#receivedBytes, nodeId, space?.received);
      if (space?.fileSystemId !== undefined) {
        this.#byFileSystem.set(space.fileSystemId, [...(this.#byFileSystem.get(space.fileSystemId) ?? []), nodeId]);
      }
    }
    for (const [key, report] of this.#replicas) {
      // A size on disk is missing if the node did not respond, or could not measure the replica.
      const bytes = this.#diskBytes.get(key) ?? plainBytesOf(report);
      this.#storedBytes.set(report.nodeId, this.storedBytes(report.nodeId) + bytes);
    }
  }

  /** Adds a node that is not a member yet. */
  including(nodeId: NodeId, space: NodeSpace): DiskSurvey {
    const spaces = new Map([...this.#measured.spaces, [nodeId, space]]);
    return new DiskSurvey(this.#ports, { ...this.#measured, spaces });
  }

  /** Undefined if the node did not respond. */
  spaceOf(nodeId: NodeId): NodeSpace | undefined {
    return this.#measured.spaces.get(nodeId);
  }

  /** The nodes that draw on the same free space as this one, which is among them. */
  sharing(nodeId: NodeId): readonly NodeId[] {
    const fileSystemId = this.spaceOf(nodeId)?.fileSystemId;
    return (fileSystemId === undefined ? undefined : this.#byFileSystem.get(fileSystemId)) ?? [nodeId];
  }

  newest(id: PartitionId): ReplicaStatus | undefined {
    return this.#newest.get(id);
  }

  totalsOf(id: PartitionId): StateTotals {
    return this.#newest.get(id) ?? { keys: 0, bytes: 0 };
  }

  /** What a copy of the partition would take on the node. */
  copyBytes(id: PartitionId, to: NodeId): number {
    const sender = this.#newest.get(id)?.nodeId;
    if (sender === undefined) return 0;
    const bytes = this.#diskBytes.get(keyOf(sender, id));
    const size = bytes === undefined ? undefined : { bytes, isCompressed: this.spaceOf(sender)?.compresses === true };
    return copyBytesOf(this.totalsOf(id), size, this.spaceOf(to)?.compresses === true);
  }

  /** What all replicas of the node take on its disk. */
  storedBytes(nodeId: NodeId): number {
    return this.#storedBytes.get(nodeId) ?? 0;
  }

  /** The size of the cluster's data in the node's tables, as a share of its size without compression. */
  tableShare(nodeId: NodeId): number {
    return this.#tableShares.getOrInsertComputed(nodeId, () => {
      const ids = [...this.#newest.keys()];
      const plainBytes = ids.reduce((sum, id) => sum + plainBytesOf(this.totalsOf(id)), 0);
      return plainBytes === 0 ? 1 : ids.reduce((sum, id) => sum + this.copyBytes(id, nodeId), 0) / plainBytes;
    });
  }

  /** The most that a split of the partition adds to the node. */
  splitBytes(id: PartitionId, nodeId: NodeId): number {
    return spaceToSplit(this.totalsOf(id), this.#ports.config, this.copyBytes(id, nodeId));
  }

  /** How much of a copy of `source` was on the node already, in its replica of `id`. Only a split makes the two differ. */
  arrivedBytes(nodeId: NodeId, id: PartitionId, source = id): number {
    const key = keyOf(nodeId, id);
    const appliedShare = (this.#replicas.get(key)?.bytes ?? 0) / Math.max(1, this.totalsOf(source).bytes);
    return Math.max(appliedShare * this.copyBytes(source, nodeId), this.#receivedBytes.get(key) ?? 0);
  }

  /** False for the child of a split whose copy had not ended. */
  wasComplete(id: PartitionId): boolean {
    return this.#measured.holders.has(id);
  }

  /** Whether the node's free space already reflects its replica. The directory lists a wiped node for a while. */
  wasOn(nodeId: NodeId, id: PartitionId): boolean {
    const isListed = this.#measured.holders.get(id)?.includes(nodeId) === true;
    return isListed && (!this.reports.has(nodeId) || this.#replicas.has(keyOf(nodeId, id)));
  }

  /**
   * Whether a new replica on the node would replace one that the node itself has lost. No record says which replicas a
   * wiped node had. But it rejoins only after its groups have dropped it, so they are those that have not
   * changed since, and lack a replica for another reason than a raised replication factor.
   */
  isRebuild(nodeId: NodeId, id: PartitionId): boolean {
    const { map, state } = this.#ports;
    if ((map.partition(id)?.replicas.length ?? 0) >= map.replicationFactor) return false;
    if (this.spaceOf(nodeId)?.quarantined.includes(id) === true) return true;
    const node = state.nodes.get(nodeId);
    const changedAt = state.partitions.get(id)?.revision ?? 0;
    const hasRejoinedSince = node !== undefined && node.record.stay > 0 && node.revision > changedAt;
    return hasRejoinedSince && changedAt > (state.replication?.revision ?? -1);
  }
}

function addAll(sizes: Map<string, number>, nodeId: NodeId, list: readonly PartitionBytes[] = []): void {
  for (const { partition, bytes } of list) sizes.set(keyOf(nodeId, partition), bytes);
}

function keyOf(nodeId: NodeId, id: PartitionId): string {
  return `${id} ${nodeId}`;
}
