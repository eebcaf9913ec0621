import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type {
  AppendEntriesRequest,
  Heartbeat,
  HeartbeatResponse,
  Message,
  TimeoutNow,
  VoteResponse,
} from '../../../../../src/core/raft/types.ts';
import { checkChange, checkRemovalNotice } from './change-rules.ts';
import { entryName } from './entries.ts';
import { announceCommit, leads } from './leadership.ts';
import type { PartitionRecord } from './partition-record.ts';
import type { ReplicaRecord } from './replica-record.ts';
import { checkSuccess, checkTermDurable } from './rules.ts';

export function checkMessage(partition: PartitionRecord, replica: ReplicaRecord, message: Message): void {
  switch (message.type) {
    case 'PreVoteRequest':
      if (!replica.removed) return;
      return partition.fail('removed replica speaks', `${replica.name} campaigns, but has applied its own removal`);
    case 'PreVoteResponse':
      // Granting a pre-vote promises nothing, but a rejection reports the term.
      if (!message.granted) checkTermDurable(partition, replica, message);
      return;
    case 'VoteRequest':
      // Otherwise it could crash, campaign in the same term with a shorter log, and count votes for the longer one.
      return checkTermDurable(partition, replica, message);
    case 'VoteResponse':
      return checkVote(partition, replica, message);
    case 'HeartbeatResponse':
      checkTermDurable(partition, replica, message);
      return checkConfirms(partition, replica, message);
    case 'AppendEntriesResponse':
      checkTermDurable(partition, replica, message);
      if (message.success) checkSuccess(partition, replica, message);
      return;
    case 'AppendEntriesRequest':
      return checkAppendEntries(partition, replica, message);
    case 'Heartbeat':
      return checkHeartbeat(partition, replica, message);
    case 'TimeoutNow':
      return checkTimeoutNow(partition, replica, message);
    case 'ReplicaRemoved':
      return checkRemovalNotice(partition, replica, partition.roster.replica(message.to));
  }
}

function checkVote(partition: PartitionRecord, replica: ReplicaRecord, message: VoteResponse): void {
  checkTermDurable(partition, replica, message);
  const { term, to, granted } = message;
  if (!granted || partition.hasDurableVote(replica, term, to)) return;
  const vote = `its vote for ${partition.nameOf(to)} in term ${term}`;
  partition.fail('spoke too early', `${replica.name} tells ${vote}, which is not durable`);
}

function checkAppendEntries(partition: PartitionRecord, replica: ReplicaRecord, message: AppendEntriesRequest): void {
  const { term, prevLogIndex, prevLogTerm, entries } = message;
  leads(partition, replica, term);
  const previous = partition.entries.find(prevLogIndex, prevLogTerm);
  const claimed = { index: prevLogIndex, term: prevLogTerm };
  if (previous === undefined && entries.length === 0 && prevLogIndex >= replica.log.length) {
    // Messages leave before the turn's log write is submitted, so one can refer to an entry that was not seen yet.
    replica.claims.push(claimed);
    return checkLeaderCommit(partition, replica, message);
  }
  if (previous === undefined || (prevLogIndex < replica.log.length && replica.log[prevLogIndex] !== previous)) {
    const what = `${replica.name} leads term ${term} and names ${entryName(claimed)}, not in its log`;
    return partition.fail('leader append-only', what);
  }
  if (prevLogIndex < replica.first - 1) {
    const what = `${replica.name} names ${entryName(claimed)} and sends what follows, but its log begins at ${replica.first}`;
    partition.fail('compaction', what);
  }
  let last = previous;
  for (const entry of entries) {
    checkChange(partition, replica, { entry, previous: last });
    last = partition.entries.known(entry, last, replica.name);
    if (last.index < replica.log.length && replica.log[last.index] !== last) {
      partition.fail('leader append-only', `${replica.name} sends entry ${entryName(entry)}, not in its log`);
    }
  }
  checkLeaderCommit(partition, replica, message);
}

function checkLeaderCommit(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { term, leaderCommit }: AppendEntriesRequest,
): void {
  const leader = leads(partition, replica, term);
  if (leaderCommit < leader.commit) {
    const both = `from ${leader.commit} to ${leaderCommit}`;
    partition.fail('commit index', `the commit index of ${replica.name} in term ${term} goes back ${both}`);
  }
  announceCommit(partition, leader, leaderCommit);
}

/** Entries that the leader referred to before writing them must be in its log now. */
export function checkClaims(partition: PartitionRecord, replica: ReplicaRecord): void {
  for (const claimed of replica.claims.splice(0)) {
    if (replica.log[claimed.index]?.term === claimed.term) continue;
    partition.fail('leader append-only', `${replica.name} has named ${entryName(claimed)}, and wrote something else`);
  }
}

function checkHeartbeat(partition: PartitionRecord, replica: ReplicaRecord, message: Heartbeat): void {
  const { term, to, leaderCommit } = message;
  const leader = leads(partition, replica, term);
  leader.readRound = Math.max(leader.readRound, message.readRound);
  leader.logTime = Math.max(leader.logTime, message.logTime);
  announceCommit(partition, leader, leaderCommit);
  leader.commitsByTime.push({ logTime: message.logTime, committed: partition.committedIndex });
  checkFreshness(partition, replica, message);
  const receiver = partition.roster.replica(to);
  const entry = replica.log[leaderCommit];
  if (receiver === undefined || entry === undefined) return;
  if (!receiver.holds(entry)) {
    const claim = `that ${entryName(entry)} is committed and durable there, which it is not`;
    partition.fail('commit index', `${replica.name} tells ${receiver.name} ${claim}`);
  }
  const seen = leader.heartbeats.get(to) ?? { commit: 0, returns: 0 };
  leader.heartbeats.set(to, seen);
  // The index may go back once per follower restart. A wiped replica never restarts, but its node does, to rejoin.
  if (leaderCommit < seen.commit && !receiver.gone) seen.returns += 1;
  if (seen.returns > receiver.starts) {
    const where = `to ${receiver.name} in term ${term} goes back from ${seen.commit} to ${leaderCommit}`;
    partition.fail('commit index', `the commit index of ${replica.name} ${where}`);
  }
  seen.commit = leaderCommit;
}

/** Followers derive their staleness from this, so nothing above `freshIndex` may be committed by `freshTime`. */
function checkFreshness(partition: PartitionRecord, replica: ReplicaRecord, message: Heartbeat): void {
  const { logTime, freshIndex, freshTime } = message;
  partition.freshness.noteCommitted(logTime, partition.committedIndex);
  if (freshTime === 0) return; // No claim is made.
  const committed = partition.freshness.committedBy(freshTime);
  if (committed === undefined || committed <= freshIndex) return;
  const claim = `that all entries committed by log time ${freshTime} are at or below ${freshIndex}`;
  partition.fail('freshness', `${replica.name} says ${claim}, when ${committed} was committed`);
}

/** A response confirms a read round or log time only to the leader that requested it, and only in that term. */
function checkConfirms(partition: PartitionRecord, replica: ReplicaRecord, message: HeartbeatResponse): void {
  const { term, to, readRound, logTime } = message;
  if (readRound === 0 && logTime === 0) return; // Nothing is confirmed.
  const leader = partition.leaderOf(term);
  const wasRequested = leader?.replica.replicaId === to && leader.readRound >= readRound && leader.logTime >= logTime;
  if (wasRequested) return;
  const claim = `round ${readRound} of log time ${logTime} in term ${term}`;
  partition.fail(
    'confirmed unasked',
    `${replica.name} confirms ${claim} to ${partition.nameOf(to)}, which did not request it in that term`,
  );
}

/** A group quiesces only if its whole log is committed and durable on all connected members, as nothing is sent later. */
export function checkQuiesce(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { to, leaderCommit }: Heartbeat,
  mayLag: (nodeId: NodeId) => boolean,
): void {
  const { lastEntry, name } = replica;
  const fail = (why: string): never =>
    partition.fail('quiesce', `${name} quiesces its group with its log at ${entryName(lastEntry)}, ${why}`);
  if (leaderCommit !== lastEntry.index) fail(`and names ${leaderCommit} as committed`);
  const { members, content } = partition.roster.activeAt(lastEntry);
  for (const member of members) {
    if (member.replicaId !== to && mayLag(content.hosts.get(member.replicaId) as NodeId)) continue;
    if (!member.holds(lastEntry)) fail(`which ${member.name} does not hold durably`);
  }
}

/** The transferee must be a voter with the leader's whole log, which it needs to win the election (thesis 3.10). */
function checkTimeoutNow(partition: PartitionRecord, replica: ReplicaRecord, { term, to }: TimeoutNow): void {
  leads(partition, replica, term);
  const { lastEntry, name } = replica;
  const target = partition.roster.replica(to);
  const fail = (whom: string): never =>
    partition.fail('transfer to a lagging target', `${name} hands the leadership of term ${term} to ${whom}`);
  if (target === undefined || !partition.roster.activeAt(lastEntry).isVoter(target)) {
    return fail(`${partition.nameOf(to)}, which does not vote`);
  }
  if (!target.holds(lastEntry)) fail(`${target.name}, which does not hold ${entryName(lastEntry)} durably`);
}
