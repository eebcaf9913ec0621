/** Checks the rules for a single replica: what it may write, acknowledge and recover. */
import type {
  AppendEntriesResponse,
  HardState,
  LogIndex,
  LogReader,
  Message,
  Term,
} from '../../../../../src/core/raft/types.ts';
import { noReplica } from '../../../../../src/core/raft/types.ts';
import type { MachineState } from '../../../../../src/core/kv/types.ts';
import { StorageCorruption } from '../../../../../src/storage/corruption.ts';
import { isSameContent, entryName, type KnownEntry } from './entries.ts';
import type { PartitionRecord } from './partition-record.ts';
import { highestWhere, sharedEnd, type ObservedWrite, type ReplicaRecord } from './replica-record.ts';
import { checkStoredConfiguration, type StoredConfiguration } from './snapshot-rules.ts';

/** The term never decreases, and a vote never changes within a term (paper 5.1 and 5.2). */
export function checkHardState(partition: PartitionRecord, replica: ReplicaRecord, next: HardState | undefined): void {
  if (next === undefined) return;
  const { currentTerm, votedFor } = replica.hardState;
  const changesVote = next.currentTerm === currentTerm && votedFor !== noReplica && next.votedFor !== votedFor;
  if (next.currentTerm >= currentTerm && !changesVote) return;
  const way = `${describe(partition, replica.hardState)} to ${describe(partition, next)}`;
  partition.fail('durable term and vote', `${replica.name} goes from ${way}`);
}

/** A leader never truncates its log, nor a follower what it acknowledged in `term`, the term after this write. */
export function checkTruncation(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { write, installed, term }: { write: ObservedWrite; installed: KnownEntry | undefined; term: Term },
): void {
  const { leading, acknowledged, lastEntry, name, log } = replica;
  const cutFrom = installed === undefined ? write.truncateFrom : sharedEnd(log, installed) + 1;
  if (cutFrom === undefined) return;
  if (leading === term && cutFrom <= lastEntry.index) {
    const what = `entries ${cutFrom} to ${lastEntry.index} of its log`;
    partition.fail('leader append-only', `${name} leads term ${term} and removes ${what}`);
  }
  if (acknowledged.term === term && cutFrom <= acknowledged.index) {
    const what = `it has told the leader of that term that it holds all up to ${acknowledged.index}`;
    const how =
      installed === undefined ? 'truncates' : `installs a snapshot up to ${entryName(installed)} and truncates`;
    partition.fail('acknowledged entry lost', `${name} ${how} from ${cutFrom} in term ${term}, though ${what}`);
  }
}

export function lastCommittedEntry(partition: PartitionRecord, { log }: ReplicaRecord): KnownEntry {
  const end = Math.min(partition.committedIndex, log.length - 1);
  const isHeld = (index: number): boolean => log[index] === partition.committedAt(index);
  return log[isHeld(end) ? end : highestWhere(end, isHeld)] as KnownEntry;
}

/** Paper, figure 2: "updated on stable storage before responding". */
export function checkTermDurable(partition: PartitionRecord, replica: ReplicaRecord, { type, term }: Message): void {
  const durable = replica.diskHardState.currentTerm;
  if (durable >= term) return;
  partition.fail('spoke too early', `${replica.name} sends a ${type} of term ${term}, and only ${durable} is durable`);
}

/** The leader counts successful responses, so the acknowledged entries must be durable and match the leader's. */
export function checkSuccess(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  response: AppendEntriesResponse,
): void {
  const { index, term } = response;
  const entry = replica.log[index];
  if (entry === undefined || !replica.holds(entry)) {
    const last = replica.matchOf(replica.log);
    const instead = `only entries up to ${last} are durable there`;
    partition.fail('spoke too early', `${replica.name} says in term ${term} that it holds ${index}; ${instead}`);
  }
  const leader = partition.leaderOf(term)?.replica;
  if (leader?.leading === term && leader.log[index] !== entry) {
    const own = leader.log[index];
    const theirs = own === undefined ? `ends at ${entryName(leader.lastEntry)}` : `has ${entryName(own)} there`;
    const what = `${leader.name} that their logs match up to ${entryName(entry)}, but the leader's ${theirs}`;
    partition.fail('false match', `${replica.name} tells ${what}`);
  }
  const { acknowledged } = replica;
  replica.acknowledged = { term, index: acknowledged.term === term ? Math.max(acknowledged.index, index) : index };
}

/** Names the rule that is broken if the recovered state is not the durable state plus some pending writes. */
export function failRecovery(
  partition: PartitionRecord,
  { name, disk, diskFirst, diskHardState, pendingWrites }: ReplicaRecord,
  found: { readonly hardState: HardState; readonly log: LogReader },
): never {
  const { hardState, log } = found;
  const last = disk[disk.length - 1] as KnownEntry;
  const lastFound = { index: log.lastIndex(), term: log.term(log.lastIndex()) ?? 0 };
  const durable = `${describe(partition, diskHardState)} and ${describeLog(diskFirst, last)} were durable`;
  const recovered = `${describe(partition, hardState)} and ${describeLog(log.firstIndex(), lastFound)}`;
  const message = `${name} came back with ${recovered}; ${durable}, ${pendingWrites} writes pending`;
  const { currentTerm, votedFor } = diskHardState;
  const lostVote = hardState.currentTerm === currentTerm && votedFor !== noReplica && hardState.votedFor !== votedFor;
  if (hardState.currentTerm < currentTerm || lostVote) partition.fail('durable term and vote', message);
  if (log.term(last.index) !== last.term) partition.fail('durable log', message);
  partition.fail('recovered state', message);
}

/** Checks that the stored entries are those that were written. Each is read back only once. */
export function compareStored(partition: PartitionRecord, replica: ReplicaRecord, stored: LogReader): void {
  const last = stored.lastIndex();
  try {
    const before = (stored.firstIndex() - 1) as LogIndex;
    if (stored.term(before) !== replica.log[before]?.term) {
      const term = `${stored.term(before) ?? 'no term'} for ${before}, its last compacted entry`;
      partition.fail('durable log', `the disk of ${replica.name} names ${term}`);
    }
    for (let next = Math.max(stored.firstIndex(), replica.comparedTo + 1) as LogIndex; next <= last;) {
      for (const entry of stored.entries(next, last, Infinity)) {
        const own = replica.log[entry.index];
        if (entry.index !== next || own?.term !== entry.term || !isSameContent(own, entry)) {
          const expected = own === undefined ? 'nothing' : entryName(own);
          const difference = `holds entry ${entryName(entry)} where ${expected} was written, or with another content`;
          partition.fail('durable log', `the disk of ${replica.name} ${difference}`);
        }
        next = (entry.index + 1) as LogIndex;
      }
      replica.comparedTo = next - 1;
    }
  } catch (error) {
    // The node detects the corruption itself when it reads that entry.
    if (!(error instanceof StorageCorruption)) throw error;
  }
}

/**
 * Checks that the recovered state is not ahead of the log. It must also not be behind an earlier recovered state, the
 * state that was reported durable, or the compacted prefix. A corrupt disk is exempt from that, because its state may
 * have been rolled back, and the node then replays the log if it can.
 */
export function recoverState(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  found: { machineState: MachineState; configuration: StoredConfiguration | undefined; corrupted: boolean },
): void {
  const { name, appliedMax, recoveredApplied, stateDurable, lastEntry, first } = replica;
  const { appliedIndex } = found.machineState;
  const fail = (why: string): never =>
    partition.fail('recovered state', `${name} came back with the state after ${appliedIndex}, ${why}`);
  if (appliedIndex > appliedMax) fail(`and had applied no more than ${appliedMax}`);
  if (!found.corrupted) {
    if (appliedIndex < recoveredApplied) fail(`and before that with the state after ${recoveredApplied}`);
    if (appliedIndex < first - 1) fail(`and its log begins at ${first}`);
    if (appliedIndex < stateDurable) fail(`and the state after ${stateDurable} was durable`);
  }
  if (appliedIndex > lastEntry.index) fail(`and its log ends at ${entryName(lastEntry)}`);
  const covered = partition.committedAt(appliedIndex);
  if (covered === undefined || replica.log[appliedIndex] !== covered)
    return fail('and its log has another entry there');
  partition.steps.reached(name, found.machineState, 'came back with');
  checkStoredConfiguration(partition, replica, { covered, configuration: found.configuration });
  replica.appliedIndex = appliedIndex;
  replica.recoveredApplied = appliedIndex;
  replica.stateDurable = appliedIndex;
  replica.removed = partition.roster.activeAt(covered).hasRemoved(replica);
}

function describeLog(first: number, last: { readonly index: number; readonly term: number }): string {
  return `the log ${first > 1 ? `from ${first} ` : ''}up to ${entryName(last)}`;
}

function describe(partition: PartitionRecord, { currentTerm, votedFor }: HardState): string {
  const vote = votedFor === noReplica ? 'no vote' : `a vote for ${partition.nameOf(votedFor)}`;
  return `term ${currentTerm} with ${vote}`;
}

/** A replica that has applied a command has every entry that was committed before the command's timestamp. */
export function checkFreshState(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { appliedIndex, appliedTerm, logTime }: MachineState,
): void {
  // The timestamp is visible only if the command advanced log time.
  if (logTime === partition.steps.logTimeAfter(appliedIndex - 1)) return;
  const before = partition.leaderOf(appliedTerm as Term)?.commitsByTime.findLast((sent) => sent.logTime < logTime);
  if (before === undefined || before.committed < appliedIndex) return;
  const stamped = `entry ${entryName({ index: appliedIndex, term: appliedTerm })}, stamped at log time ${logTime}`;
  const both = `${before.committed} was committed by ${before.logTime}`;
  partition.fail('freshness', `${replica.name} applies ${stamped}, when ${both}`);
}
