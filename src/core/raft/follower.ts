/** A follower's side of replication (paper 5.3). All messages here are of the current term. */
import { assert } from '../../base/assert.ts';
import { expectCommittedPrefix } from './divergence.ts';
import { adoptConfiguration, becomeFollower, commitTo, type Follower, type Member, sendWhenDurable } from './member.ts';
import { isConfiguration } from './membership.ts';
import { maybeQuiesceFollower } from './quiescence.ts';
import {
  type AppendEntriesRequest,
  type AppendEntriesResponse,
  type Entry,
  type Heartbeat,
  type LogIndex,
  noReplica,
  type ReplicaId,
  type Term,
} from './types.ts';

export function handleAppendEntries(member: Member, request: AppendEntriesRequest): void {
  const role = follow(member, request.from);
  expectCommittedPrefix(member, request);
  const { log, commitIndex } = member;
  const { prevLogIndex, entries } = request;
  const lastNewIndex = (prevLogIndex + entries.length) as LogIndex;
  assert(entries.length === 0 || entries[0]?.index === prevLogIndex + 1, 'entries follow prevLogIndex');
  // The logs agree up to the commit index, so a prevLogIndex that was compacted away is no conflict.
  if (prevLogIndex > commitIndex && log.term(prevLogIndex) !== request.prevLogTerm) {
    rejectAppend(member, request);
    return;
  }
  adoptEntries(member, role, entries);
  const verifiedIndex = Math.max(lastNewIndex, commitIndex) as LogIndex;
  role.verifiedIndex = Math.max(role.verifiedIndex, verifiedIndex) as LogIndex;
  // Safety: entries after the last one of this request may be from an old leader, so the commit index stops there
  // (paper, figure 2, AppendEntries rule 5).
  commitTo(member, Math.min(request.leaderCommit, lastNewIndex) as LogIndex);
  acknowledge(member, request.from, verifiedIndex);
}

/** Acknowledges that the log matches the leader's up to `index`, once that much is durable. */
export function acknowledge(member: Member, leader: ReplicaId, index: LogIndex): void {
  respond(member, leader, { success: true, index, hintIndex: 0 as LogIndex, hintTerm: 0 as Term });
}

/** The leader caps `leaderCommit` at this follower's `matchIndex`, so no consistency check is needed. */
export function handleHeartbeat(member: Member, heartbeat: Heartbeat): void {
  const wasGone = member.role.name === 'follower' && member.role.leaderGone;
  const role = follow(member, heartbeat.from);
  role.verifiedIndex = Math.max(role.verifiedIndex, heartbeat.leaderCommit) as LogIndex;
  commitTo(member, heartbeat.leaderCommit);
  // A dead leader's last heartbeat may arrive after the news of its death. Nothing would wake a quiesced follower then.
  if (wasGone || !maybeQuiesceFollower(member, heartbeat)) respondToHeartbeat(member, heartbeat);
}

/**
 * Safety: the response does not echo the read round and log time. The sender may have been re-elected in the current
 * term, and would count an echo from its earlier term as a confirmation of its new leadership.
 */
function refuseOldHeartbeat(member: Member, heartbeat: Heartbeat): void {
  respondToHeartbeat(member, { from: heartbeat.from, readRound: 0, logTime: 0 });
}

type EchoedFields = Pick<Heartbeat, 'from' | 'readRound' | 'logTime'>;

function respondToHeartbeat(member: Member, { from: to, readRound, logTime }: EchoedFields): void {
  const { replicaId: from, hardState } = member;
  const term = hardState.currentTerm;
  const response = { type: 'HeartbeatResponse', from, to, term, readRound, logTime, termStamp: 0 } as const;
  sendWhenDurable(member, response, 0 as LogIndex);
}

/** Recognizes this term's leader. Election Safety (paper 5.2): there is only one. */
export function follow(member: Member, leader: ReplicaId): Follower {
  const { currentTerm } = member.hardState;
  assert(member.role.name !== 'leader', () => `replica ${leader} leads in our own term ${currentTerm}`);
  if (member.role.name !== 'follower') becomeFollower(member, currentTerm, leader);
  const role = member.role as Follower;
  assert(role.leader === noReplica || role.leader === leader, () => `two leaders in term ${currentTerm}`);
  role.leader = leader;
  role.leaderGone = false;
  member.electionElapsed = 0;
  return role;
}

/**
 * Appends the new entries, truncating only at the first entry whose term conflicts. A delayed or duplicate request must
 * not remove entries that a later request appended (paper, figure 2, AppendEntries rules 3 and 4).
 */
function adoptEntries(member: Member, role: Follower, entries: readonly Entry[]): void {
  const { log, commitIndex } = member;
  const first = entries[0]?.index;
  if (first === undefined) return;
  let position = Math.max(0, commitIndex + 1 - first);
  for (; position < entries.length; position++) {
    const entry = entries[position] as Entry;
    if (entry.index > log.lastIndex) break;
    if (log.term(entry.index) === entry.term) continue;
    assert(entry.index > commitIndex, () => `committed entry ${entry.index} would be truncated`);
    assert(entry.index > role.verifiedIndex, () => `entry ${entry.index} of this term's leader would be truncated`);
    truncateFrom(member, entry.index);
    break;
  }
  for (; position < entries.length; position++) append(member, entries[position] as Entry);
}

function append(member: Member, entry: Entry): void {
  member.log.append(entry);
  if (!isConfiguration(entry)) return;
  member.configurations.append(entry);
  adoptConfiguration(member);
}

function truncateFrom(member: Member, index: LogIndex): void {
  member.log.truncateFrom(index);
  member.durability.truncated(index);
  if (member.configurations.truncateFrom(index)) adoptConfiguration(member);
}

/**
 * The logs do not match at `prevLogIndex`. The hint is the highest index at which they still can: it skips all local
 * entries with a term above `prevLogTerm`. It is never below the commit index, where the logs are known to match.
 */
function rejectAppend(member: Member, request: AppendEntriesRequest): void {
  const { log, commitIndex } = member;
  const hintIndex = log.lastIndexUpToTerm(request.prevLogIndex, request.prevLogTerm, commitIndex);
  const hintTerm = log.term(hintIndex);
  assert(hintTerm !== undefined, 'a hint lies within the log');
  respond(member, request.from, { success: false, index: request.prevLogIndex, hintIndex, hintTerm });
}

type AppendOutcome = Pick<AppendEntriesResponse, 'success' | 'index' | 'hintIndex' | 'hintTerm'>;

/** A success waits until the entries up to `index` are durable, even if the request was a duplicate. */
function respond(member: Member, to: ReplicaId, { success, index, hintIndex, hintTerm }: AppendOutcome): void {
  const { replicaId: from, hardState } = member;
  const term = hardState.currentTerm;
  const response = { type: 'AppendEntriesResponse', from, to, term, success, index, hintIndex, hintTerm } as const;
  sendWhenDurable(member, response, success ? index : (0 as LogIndex));
}

/** Sends the current term to a stale leader, which steps down (paper 5.1). This frees a member in a higher term. */
export function refuseOldLeader(member: Member, message: AppendEntriesRequest | Heartbeat): void {
  if (message.type === 'AppendEntriesRequest') {
    const index = message.prevLogIndex;
    respond(member, message.from, { success: false, index, hintIndex: 0 as LogIndex, hintTerm: 0 as Term });
  } else {
    refuseOldHeartbeat(member, message);
  }
}
