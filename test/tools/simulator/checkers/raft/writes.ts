/** Checks a write that a replica submits to its storage, and then applies it to the model. */
import { checkChange, checkRemovedVote } from './change-rules.ts';
import { entryName, type KnownEntry } from './entries.ts';
import { leads, leadsAlone } from './leadership.ts';
import type { PartitionRecord } from './partition-record.ts';
import type { ObservedWrite, ReplicaRecord } from './replica-record.ts';
import { checkHardState, checkTruncation, lastCommittedEntry } from './rules.ts';
import { checkCompaction, checkInstall, checkRetained } from './snapshot-rules.ts';

export function checkWrite(partition: PartitionRecord, replica: ReplicaRecord, write: ObservedWrite): void {
  const hardState = write.hardState ?? replica.hardState;
  const term = hardState.currentTerm;
  checkHardState(partition, replica, write.hardState);
  checkRemovedVote(partition, replica, write.hardState);
  if (write.entries.length > 0 && leadsAlone(partition, replica, hardState)) leads(partition, replica, term);
  const installed = checkInstall(partition, replica, write);
  checkTruncation(partition, replica, { write, installed, term });
  if (installed !== undefined) checkRetained(partition, replica, installed);
  checkCompaction(partition, replica, { write, installed });
  const committed = lastCommittedEntry(partition, replica);
  replica.submit(write, { entries: knownEntries(partition, replica, { write, installed }), installed });
  if (replica.lastEntry.term > term) {
    const entry = entryName(replica.lastEntry);
    partition.fail('durable term and vote', `${replica.name} writes entry ${entry} and is only in term ${term}`);
  }
  if (replica.log[committed.index] !== committed) {
    partition.fail('committed entry lost', `${replica.name} drops the committed entry ${entryName(committed)}`);
  }
  if (term > replica.leading) replica.leading = 0;
  if (installed !== undefined) replica.removed = partition.roster.activeAt(installed).hasRemoved(replica);
}

/** Interns the entries of a write. They must follow the end of the log or its truncation point. */
function knownEntries(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { write, installed }: { readonly write: ObservedWrite; readonly installed: KnownEntry | undefined },
): KnownEntry[] {
  const end = write.truncateFrom ?? replica.log.length;
  let previous = installed ?? replica.log[end - 1];
  if (previous === undefined) {
    partition.fail('log matching', `${replica.name} writes at ${end}, its log ends at ${entryName(replica.lastEntry)}`);
  }
  const known: KnownEntry[] = [];
  for (const entry of write.entries) {
    if (entry.index !== previous.index + 1) {
      partition.fail('log matching', `${replica.name} appends ${entryName(entry)} right after ${entryName(previous)}`);
    }
    checkChange(partition, replica, { entry, previous });
    previous = partition.entries.known(entry, previous, replica.name);
    known.push(previous);
  }
  return known;
}
