/** Checks when a leader may change the membership, and what a removed replica may still do. */
import {
  EntryKind,
  noReplica,
  type Entry,
  type HardState,
  type LogIndex,
  type Message,
} from '../../../../../src/core/raft/types.ts';
import { entryName, type KnownEntry } from './entries.ts';
import type { LeaderRecord, PartitionRecord } from './partition-record.ts';
import type { ReplicaRecord } from './replica-record.ts';

/**
 * Called when `entry` is sent or written after `previous`. A configuration that is seen for the first time must come
 * from its leader, which must meet two conditions:
 * - It has committed an entry of its own term. Otherwise two leaders could each change the membership on top of a
 *   superseded configuration, and their quorums need not intersect (Ongaro, raft-dev, July 2015).
 * - The previous change is committed, because only consecutive configurations have intersecting quorums.
 */
export function checkChange(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { entry, previous }: { readonly entry: Entry; readonly previous: KnownEntry },
): void {
  if (entry.kind !== EntryKind.configuration) return;
  if (partition.entries.find(entry.index, entry.term) !== undefined) return;
  const leader = partition.leaderOf(entry.term);
  const what = `${replica.name} appends the configuration ${entryName(entry)}`;
  if (leader?.replica !== replica || !hasCommittedInTerm(partition, leader)) {
    partition.fail('change without a committed entry in the term', what);
  }
  const before = partition.roster.activeAt(previous);
  const beforeEntry = replica.log[before.index];
  if (beforeEntry === undefined || !partition.isCommitted(replica, beforeEntry, entry.term)) {
    partition.fail('one change at a time', `${what}, and the one before, ${entryName(before)}, is not committed`);
  }
}

function hasCommittedInTerm(partition: PartitionRecord, { replica, term, last }: LeaderRecord): boolean {
  const { log } = replica;
  let own = last.index + 1;
  while (own > 1 && log[own - 1]?.term === term) own -= 1;
  const first = log[own];
  return first?.term === term && partition.isCommitted(replica, first, term);
}

/** A replica that has applied its own removal casts no more votes, not even for itself. */
export function checkRemovedVote(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  next: HardState | undefined,
): void {
  if (!replica.removed || next === undefined || next.votedFor === noReplica) return;
  const { currentTerm, votedFor } = replica.hardState;
  if (next.currentTerm === currentTerm && next.votedFor === votedFor) return;
  const vote = `votes for ${partition.nameOf(next.votedFor)} in term ${next.currentTerm}`;
  partition.fail('removed replica speaks', `${replica.name} ${vote}, but has applied its own removal`);
}

/** `ReplicaRemoved` requires a committed configuration without its recipient. Only the sender may know of it yet. */
export function checkRemovalNotice(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  recipient: ReplicaRecord | undefined,
): void {
  if (recipient !== undefined && isRemovalCommitted(partition, replica, recipient)) return;
  const whom = recipient === undefined ? 'a replica that never existed' : recipient.name;
  partition.fail('told removed falsely', `${replica.name} tells ${whom} that it was removed, which is not committed`);
}

/** A leader knows of a commit before it applies or announces it, so a quorum on `witness`'s log also counts. */
function isRemovalCommitted(partition: PartitionRecord, witness: ReplicaRecord, removed: ReplicaRecord): boolean {
  if (partition.committedConfiguration.hasRemoved(removed)) return true;
  let first: LogIndex | undefined;
  for (let at = partition.roster.activeAt(witness.lastEntry); at.hasRemoved(removed); at = at.previous) {
    first = at.index;
    if (at.previous === undefined) break;
  }
  return first !== undefined && partition.commit(witness, first, witness.led);
}

/** The only message that a node may send for a replica that it no longer hosts is `ReplicaRemoved`. */
export function checkSentForDead(partition: PartitionRecord, replica: ReplicaRecord, message: Message): void {
  if (replica.up || message.type !== 'ReplicaRemoved') {
    const what = `a ${message.type} leaves ${replica.nodeId ?? 'a node'} in the name of ${replica.name}`;
    partition.fail('dead replicas', `${what}, which is not hosted there`);
  }
  checkRemovalNotice(partition, replica, partition.roster.replica(message.to));
}

/** A replica may be destroyed only after its removal is committed. Until then a quorum may depend on its data. */
export function checkDestroyed(partition: PartitionRecord, replica: ReplicaRecord): void {
  if (isRemovalCommitted(partition, replica, replica)) return;
  const { description } = partition.committedConfiguration;
  partition.fail(
    'destroyed too early',
    `${replica.name} is destroyed, but no committed configuration removes it: ${description}`,
  );
}
