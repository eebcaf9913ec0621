/** The interface between a replica and its node's snapshot receiver. */
import type { MachineState } from '../kv/types.ts';
import type { InstallSnapshot } from '../raft/types.ts';
import type { BetweenReplicas, PartitionId } from './ids.ts';

/** Identifies a transfer in each of its requests. `index` is the last entry that the snapshot covers. */
export type SnapshotId = BetweenReplicas;

export type SnapshotWanted =
  | { readonly type: 'yes' }
  /** The replica has already applied that index. */
  | { readonly type: 'not_needed' }
  /** The replica is not hosted here or has another id, the term is stale, or the sending node does not host `from`. */
  | { readonly type: 'refused'; readonly reason: string };

/** A snapshot that is completely and durably staged. */
export interface StagedSnapshot {
  readonly partition: PartitionId;
  readonly request: InstallSnapshot;
  readonly machineState: MachineState;
}

/** `stopped`: the replica is no longer driven and has installed nothing. */
export type InstallOutcome = 'installed' | 'not_needed' | 'stopped';
