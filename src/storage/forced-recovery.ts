/**
 * The storage side of forced recovery, which restarts a group from the local replica after its majority is lost. Only
 * an operator triggers it (`server/recovery/`), on a stopped node.
 *
 * One log batch covers all recovered groups of the node. For each, it appends the new configuration to the log and
 * writes the hard state, the new replica id, and a tombstone for all lower ids. A crash therefore leaves either all
 * groups recovered or none. The state database is not modified.
 *
 * Safety: the old configuration can get no help from this node. The tombstone answers a vote request to an old id with
 * a notice of removal, no other message is sent under those ids, and the new id is in no old configuration.
 */
import { assert } from '../base/assert.ts';
import type { Entry, HardState, ReplicaId } from '../core/raft/types.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import type { LogWrite, Storage } from '../core/ports/storage.ts';

export interface GroupRecovery {
  readonly partition: PartitionId;
  /** Higher than every id that the group has ever issued. */
  readonly replicaId: ReplicaId;
  readonly hardState: HardState;
  /** Appended after the last stored entry. The first is the new configuration. */
  readonly entries: readonly Entry[];
  /** The body of that configuration entry. */
  readonly configuration: Uint8Array;
}

/** The storage of a stopped node. */
export interface OfflineStorage extends Storage {
  /** Recovers all groups atomically and durably. The caller must then reopen the storage, whose memory is stale. */
  forceRecovery(groups: readonly GroupRecovery[]): Promise<void>;
}

export function forcedRecoveryWrite({ partition, hardState, entries }: GroupRecovery): LogWrite {
  assert(entries.length > 0, 'a forced recovery appends a configuration entry');
  return { partition, hardState, truncateFrom: undefined, entries };
}
