/** Partitions and nodes as the partition map describes them. */
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';

/** A partition owns the hashes from `from` to `to`, inclusive. The partitions cover 0 to 2^32 - 1 without gaps. */
export interface PartitionDescriptor {
  readonly id: PartitionId;
  readonly from: number;
  readonly to: number;
  /**
   * Starts at 1 and increases with every recorded membership change. Replicas take the range epoch that commands carry
   * from the bootstrap map, so a membership change does not affect commands.
   */
  readonly epoch: number;
  /** The recovery generation, which distinguishes it from earlier partitions of the same range. Starts at 1. */
  readonly generation: number;
  readonly replicas: readonly ReplicaDescriptor[];
  /** Campaigns first at bootstrap, so that leaders start out evenly spread. */
  readonly preferredLeader: NodeId;
  /** The partition that it was split from. Absent for one of the bootstrap map. */
  readonly parent?: PartitionId;
  /** How many partitions have taken a part of its range. Absent for none. */
  readonly splits?: number;
}

/** `http` is a URL without a trailing slash, and `peer` is host:port. */
export interface NodeAddresses {
  readonly http: string;
  readonly peer: string;
}

/** The location that a running member announces. */
export interface Announced extends NodeAddresses {
  /** See `addresses/label-edits.ts`. */
  readonly labelEdits?: NodeDescriptor['labels'];
}

export interface NodeDescriptor extends NodeAddresses {
  readonly nodeId: NodeId;
  readonly labels: Readonly<Record<string, string>>;
}
