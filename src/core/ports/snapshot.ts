/** The interface between a replica and its node's snapshot receiver. */
import type { MachineState } from '../kv/types.ts';
import type { InstallSnapshot, LogIndex } from '../raft/types.ts';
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

/** How far a transfer has come, as its sender sees it. */
export interface SnapshotProgress {
  /** Identifies the snapshot. The receiver will need the log entries after this one. */
  readonly index: LogIndex;
  /** The bytes that have reached the receiver. Any change is progress, except a drop when the transfer starts over. */
  readonly sentBytes: number;
  /** The size of the keys and values. Records have a few more bytes, so `sentBytes` ends above this. */
  readonly totalBytes: number;
}

/** `stopped`: the replica is no longer driven and has installed nothing. */
export type InstallOutcome = 'installed' | 'not_needed' | 'stopped';
