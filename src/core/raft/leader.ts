/** A leader's side: replication and commit (paper 5.3, 5.4), ReadIndex (thesis 6.4), check-quorum (thesis 6.2). */
import { assert } from '../../base/assert.ts';
import { encodeConfiguration } from './configuration.ts';
import {
  appendOwn,
  becomeFollower,
  commitTo,
  findProgress,
  type Leader,
  type Member,
  rareOutputOf,
  send,
} from './member.ts';
import type { Progress } from './progress.ts';
import { maybeQuiesceLeader } from './quiescence.ts';
import { isQuorum, quorumValue } from './quorum.ts';
import { leaveJoint, removedMembers, planChange } from './reconfiguration.ts';
import { maybeStepDownForSlowDisk } from './slow-disk.ts';
import { transferAndStepDown, maybeSendTimeoutNow, resendTimeoutNow, tickTransfer } from './transfer.ts';
import {
  type AppendEntriesResponse,
  type ChangeResult,
  type ConfigurationAt,
  type ConfigurationChange,
  type Entry,
  EntryKind,
  type HeartbeatResponse,
  type LogIndex,
  noReplica,
  type ProposeResult,
  type ReplicaId,
} from './types.ts';

const probeBytesMax = 1024;

/** Appends in memory. The next Ready sends and persists all entries proposed since the previous one. */
export function propose(member: Member, role: Leader, kind: EntryKind, body: Uint8Array): ProposeResult {
  assert(kind === EntryKind.command, 'only commands are proposed');
  if (role.transfer !== undefined) return { type: 'transferring' };
  const bytes = role.uncommittedBytes + body.length;
  if (role.uncommittedBytes > 0 && bytes > member.limits.uncommittedBytesMax) return { type: 'overloaded' };
  const { index, term } = appendCounted(member, role, kind, body);
  return { type: 'appended', index, term };
}

function appendCounted(member: Member, role: Leader, kind: EntryKind, body: Uint8Array): Entry {
  role.uncommittedBytes += body.length;
  role.replicationDue = true;
  return appendOwn(member, kind, body);
}

export function changeConfiguration(member: Member, role: Leader, change: ConfigurationChange): ChangeResult {
  const plan = planChange(member, role, change);
  if (plan.type === 'refused') return plan;
  const { index, term } = appendCounted(member, role, EntryKind.configuration, encodeConfiguration(plan.configuration));
  return { type: 'appended', index, term, configuration: plan.configuration };
}

/** Records the commit index for a read, but only once the no-op commits: until then it may be stale (thesis 6.4). */
export function readIndex(member: Member, role: Leader, context: number): void {
  const noopCommitted = member.commitIndex >= role.termStartIndex;
  if (noopCommitted) role.reads.add(context, member.commitIndex);
  else role.reads.addEarly(context);
}

/**
 * The read index for a read that only `replica` has to confirm. Undefined if this leader and `replica` are not a
 * quorum, or if the no-op is not committed yet.
 */
export function readIndexWith(member: Member, role: Leader, replica: ReplicaId): LogIndex | undefined {
  if (member.commitIndex < role.termStartIndex) return undefined;
  const { configuration } = member.membership;
  return isQuorum(configuration, (id) => id === member.replicaId || id === replica) ? member.commitIndex : undefined;
}

/**
 * An upper bound on every index committed so far, provided that a quorum still follows this leader (thesis 6.4). The
 * commit index may be stale before the no-op commits, but the no-op follows every entry that earlier leaders committed.
 */
export function committedBound(member: Member, role: Leader): LogIndex {
  return Math.max(member.commitIndex, role.termStartIndex) as LogIndex;
}

export function tickLeader(member: Member, role: Leader): void {
  member.durability.tick();
  if (maybeStepDownForSlowDisk(member, role)) return;
  const quiescing = maybeQuiesceLeader(member, role);
  if (quiescing !== undefined) return broadcastHeartbeat(member, role, { to: quiescing, readRound: 0 });
  tickTransfer(member, role);
  // Resume a membership change that an aborted transfer delayed.
  finishChange(member, role);
  if (member.role !== role) return;
  member.electionElapsed++;
  role.heartbeatElapsed++;
  if (member.electionElapsed >= member.limits.electionTicksMin) {
    member.electionElapsed = 0;
    if (!hasQuorumContact(member, role)) {
      becomeFollower(member, member.hardState.currentTerm, noReplica);
      return;
    }
  }
  if (isHeartbeatDue(member, role)) {
    for (const progress of role.progress) progress.repairDue = true;
    // Start a new round for pending reads, because the messages of the last round may have been lost.
    const readRound = role.reads.isWaiting() ? role.reads.startRound() : 0;
    broadcastHeartbeat(member, role, { to: member.membership.peers, readRound });
    confirmReads(member, role);
    resendTimeoutNow(member, role);
  }
}

/**
 * Heartbeats are suppressed while all followers accept entries, which carry the same information. With many lightly
 * loaded groups, heartbeats were an eighth of the cost of a put.
 *
 * Suppression starts after two consecutive heartbeat intervals with entries and ends after two without, since one empty
 * interval is common under light load. Followers therefore hear from the leader at least every three intervals, half
 * the minimum election timeout. Entries that stay unacknowledged for an interval end the suppression at once. Every
 * follower must first have acknowledged a heartbeat, which gives it the log time.
 */
function isHeartbeatDue({ limits, log }: Member, role: Leader): boolean {
  if (role.heartbeatElapsed < limits.heartbeatTicks) return false;
  role.heartbeatElapsed = 0;
  let allAccepted = true;
  let allResponded = true;
  for (const progress of role.progress) {
    const { acceptedEntries, repairDue, matchIndex } = progress;
    allAccepted &&= acceptedEntries;
    allResponded &&= !repairDue && (acceptedEntries || matchIndex >= role.heartbeatIndex);
    progress.acceptedEntries = false;
  }
  if (!allResponded) role.suppressHeartbeats = false;
  else if (allAccepted === role.acceptedEntries) role.suppressHeartbeats = allAccepted;
  role.acceptedEntries = allAccepted && allResponded;
  role.heartbeatIndex = log.lastIndex;
  return !role.suppressHeartbeats || role.reads.isWaiting();
}

/** Check-quorum: a leader that hears from no quorum may have been deposed. Each call starts a new interval. */
function hasQuorumContact(member: Member, role: Leader): boolean {
  const { configuration } = member.membership;
  const active = isQuorum(
    configuration,
    (id) => id === member.replicaId || findProgress(role, id)?.recentlyActive === true,
  );
  for (const progress of role.progress) progress.startQuorumInterval();
  return active;
}

/** Sends the read round and the entries that have accumulated since the last Ready. */
export function flushLeader(member: Member, role: Leader): void {
  if (role.reads.isRoundDue()) {
    broadcastHeartbeat(member, role, { to: readRoundTargets(member, role), readRound: role.reads.startRound() });
    confirmReads(member, role);
  }
  if (role.replicationDue) {
    role.replicationDue = false;
    replicate(member, role);
  }
}

/**
 * With three voters, one follower completes the quorum, and asking both was a seventh of the cost of a get. The round
 * goes to the nearer one. Among equals that is the next voter by id, which spreads the load as evenly as the
 * leaderships. The other voter is asked instead if it has acknowledged a later round. If no response arrives, the next
 * heartbeat starts a new round with all peers.
 */
function readRoundTargets({ membership, replicaId }: Member, role: Leader): readonly ReplicaId[] {
  const { voterPeers, configuration } = membership;
  const hasThreeVoters = configuration.voters.length === 3 && configuration.votersOutgoing.length === 0;
  // A leader that is being removed has three voting peers.
  if (!hasThreeVoters || voterPeers.length !== 2) return voterPeers;
  const [lower, higher] = [Math.min(...voterPeers) as ReplicaId, Math.max(...voterPeers) as ReplicaId];
  const [next, other] = lower < replicaId && higher > replicaId ? [higher, lower] : [lower, higher];
  const [first, second] = role.reads.distant.includes(next) ? [other, next] : [next, other];
  const firstLags = progressOf(role, first).acknowledgedRound < progressOf(role, second).acknowledgedRound;
  if (!firstLags) return [first];
  // The near voter must get the chance to catch up, or one lost message would send all later rounds to the distant one.
  return role.reads.distant.includes(second) ? voterPeers : [second];
}

/** Starts a new round with all voters for the pending reads. Returns false if there are none. */
export function repeatReads(member: Member, role: Leader): boolean {
  if (!role.reads.isWaiting()) return false;
  broadcastHeartbeat(member, role, { to: member.membership.voterPeers, readRound: role.reads.startRound() });
  return true;
}

/**
 * A follower learns of a commit only from the next message, which may be three heartbeat intervals away. A commit notice
 * is an ordinary heartbeat that is sent at once, to each follower that `isWatching` and can commit more than it was told.
 * A lost notice is not repeated, because the next message replaces it.
 */
export function maybeSendCommitNotices(
  member: Member,
  role: Leader,
  isWatching: (follower: ReplicaId, sentCommitIndex: LogIndex) => boolean,
): boolean {
  // Only a disconnected follower can lack the commit index then, and a heartbeat would tell it to quiesce too.
  if (member.quiesced) return false;
  let sent = false;
  for (const progress of role.progress) {
    const { replicaId, sentCommitIndex, held } = progress;
    if (held || commitIndexFor(member, progress) <= sentCommitIndex || !isWatching(replicaId, sentCommitIndex))
      continue;
    sendHeartbeat(member, progress, 0);
    sent = true;
  }
  return sent;
}

function broadcastHeartbeat(
  member: Member,
  role: Leader,
  { to: receivers, readRound }: { readonly to: readonly ReplicaId[]; readonly readRound: number },
): void {
  for (const to of receivers) {
    const progress = progressOf(role, to);
    if (!progress.held) sendHeartbeat(member, progress, readRound);
  }
}

function sendHeartbeat(member: Member, progress: Progress, readRound: number): void {
  const { hardState, replicaId: from, quiesced: quiesce } = member;
  const { currentTerm: term } = hardState;
  const { replicaId: to } = progress;
  const leaderCommit = commitIndexFor(member, progress);
  progress.sentCommit(leaderCommit);
  // The replica fills in these fields when it sends the message.
  const stamp = { logTime: 0, freshIndex: 0 as LogIndex, freshTime: 0 };
  send(member, { ...stamp, type: 'Heartbeat', from, to, term, leaderCommit, readRound, quiesce });
}

/** Safety: a heartbeat has no log check. Above `matchIndex`, the follower may hold an old leader's entries. */
function commitIndexFor({ commitIndex }: Member, { matchIndex }: Progress): LogIndex {
  return Math.min(commitIndex, matchIndex) as LogIndex;
}

/** Sends each follower as much as its window allows. Followers with the same `nextIndex` share one array. */
function replicate(member: Member, role: Leader): void {
  const { log, limits } = member;
  let batch: readonly Entry[] | undefined;
  for (const progress of role.progress) {
    const to = progress.replicaId;
    while (progress.canSend()) {
      if (progress.nextIndex > log.lastIndex) {
        if (progress.state === 'probe') sendEntries(member, { to, progress, entries: [] });
        break;
      }
      if (progress.nextIndex < log.firstIndex) {
        needsSnapshot(member, to, progress);
        break;
      }
      if (progress.state === 'probe') {
        sendEntries(member, { to, progress, entries: probeEntries(member, progress) });
        break;
      }
      if (batch?.[0]?.index !== progress.nextIndex) {
        batch = log.entries(progress.nextIndex, log.lastIndex, limits.appendBytesMax);
      }
      sendEntries(member, { to, progress, entries: batch });
    }
  }
}

/**
 * A probe may be rejected, and is repeated at every heartbeat response until it is answered. On a thin link, copies of
 * large entries would pile up, so those wait until the logs are known to match. Small ones, such as a new leader's
 * no-op, save a round trip.
 */
function probeEntries({ log, limits }: Member, { nextIndex }: Progress): readonly Entry[] {
  const entries = log.entries(nextIndex, log.lastIndex, Math.min(probeBytesMax, limits.appendBytesMax));
  return (entries[0] as Entry).body.length > probeBytesMax ? [] : entries;
}

/** The follower's next entry was compacted. The caller sends a snapshot and reports back with `snapshotEnded`. */
function needsSnapshot(member: Member, to: ReplicaId, progress: Progress): void {
  progress.becomeSnapshot();
  rareOutputOf(member).snapshotsDue.push(to);
}

export function snapshotEnded(member: Member, role: Leader, replica: ReplicaId): void {
  const progress = findProgress(role, replica);
  if (progress?.state !== 'snapshot') return;
  progress.snapshotEnded(member.log.lastIndex);
  role.replicationDue = true;
}

interface OutgoingAppend {
  readonly to: ReplicaId;
  readonly progress: Progress;
  readonly entries: readonly Entry[];
}

function sendEntries(member: Member, { to, progress, entries }: OutgoingAppend): void {
  const { nextIndex } = progress;
  sendAppend(member, { to, progress, entries });
  let bodyBytes = 0;
  for (const entry of entries) bodyBytes += entry.body.length;
  progress.sent((nextIndex + entries.length - 1) as LogIndex, bodyBytes);
}

function sendAppend(member: Member, { to, progress, entries }: OutgoingAppend): void {
  const { log, hardState, commitIndex, replicaId: from } = member;
  const prevLogIndex = (progress.nextIndex - 1) as LogIndex;
  const prevLogTerm = log.term(prevLogIndex);
  assert(prevLogTerm !== undefined, () => `no term at prevLogIndex ${prevLogIndex}`);
  progress.sentCommit(Math.min(commitIndex, prevLogIndex + entries.length) as LogIndex);
  send(member, {
    type: 'AppendEntriesRequest',
    from,
    to,
    term: hardState.currentTerm,
    prevLogIndex,
    prevLogTerm,
    entries,
    leaderCommit: commitIndex,
  });
}

export function handleAppendEntriesResponse(member: Member, role: Leader, response: AppendEntriesResponse): void {
  const { log } = member;
  const progress = progressOf(role, response.from);
  progress.recordResponse();
  if (response.success) {
    progress.acceptedEntries = true;
    assert(response.index <= log.lastIndex, () => `replica ${response.from} holds ${response.index}, beyond our log`);
    const grew = progress.succeeded(response.index);
    if (progress.state === 'snapshot' && progress.matchIndex + 1 >= log.firstIndex) progress.leaveSnapshot();
    if (progress.nextIndex <= log.lastIndex && progress.canSend()) role.replicationDue = true;
    if (grew && response.index > member.commitIndex) advanceCommit(member, role);
    if (grew) maybeSendTimeoutNow(member, role);
    return;
  }
  const floor = Math.max(progress.matchIndex, log.firstIndex - 1) as LogIndex;
  const { hintIndex, hintTerm } = response;
  // If the follower's log ends before this log begins, no match can be found here, and it needs a snapshot.
  const hint =
    hintIndex < floor
      ? (Math.max(hintIndex, progress.matchIndex) as LogIndex)
      : log.lastIndexUpToTerm(hintIndex, hintTerm, floor);
  if (progress.refused(response.index, hint)) role.replicationDue = true;
}

export function handleHeartbeatResponse(member: Member, role: Leader, response: HeartbeatResponse): void {
  const progress = progressOf(role, response.from);
  progress.recordResponse();
  if (progress.repairDue) {
    progress.repairDue = false;
    repair(member, role, { to: response.from, progress });
  }
  if (response.readRound > progress.acknowledgedRound) {
    progress.acknowledgedRound = response.readRound;
    confirmReads(member, role);
  }
}

/**
 * Recovers from lost messages. In `probe`, the probe is repeated. In `replicate` with unacknowledged entries, an empty
 * AppendEntries follows the last entry sent: a success frees the window, and a rejection restarts probing from
 * `matchIndex`. The empty request bypasses the window, so a full window cannot block it.
 */
function repair(
  member: Member,
  role: Leader,
  { to, progress }: { readonly to: ReplicaId; readonly progress: Progress },
): void {
  const { log } = member;
  if (progress.state === 'probe') {
    progress.allowProbe();
    role.replicationDue = true;
  } else if (progress.state === 'replicate' && progress.nextIndex < log.firstIndex) {
    needsSnapshot(member, to, progress);
  } else if (progress.state === 'replicate' && progress.matchIndex < log.lastIndex) {
    if (progress.nextIndex <= log.lastIndex && progress.canSend()) role.replicationDue = true;
    else sendAppend(member, { to, progress, entries: [] });
  }
}

/**
 * Commits the highest index that is durable on a quorum. The leader counts only its own durable entries.
 *
 * Safety (paper 5.4.2, figure 8): only an entry of the current term is committed by counting replicas, which commits
 * all earlier entries too. An entry of an earlier term can be on a majority and still be overwritten by a later leader.
 */
export function advanceCommit(member: Member, role: Leader): void {
  const { durability, replicaId, log, commitIndex } = member;
  const index = quorumValue(member.membership.configuration, (id) =>
    id === replicaId ? durability.durableIndex : progressOf(role, id).matchIndex,
  ) as LogIndex;
  if (index <= commitIndex || index < role.termStartIndex) return;
  assert(log.term(index) === member.hardState.currentTerm, 'entries after the no-op have the current term');
  const firstOwn = Math.max(commitIndex + 1, role.termStartIndex) as LogIndex;
  role.uncommittedBytes -= log.bodyBytes(firstOwn, index);
  const before = member.isSettled ? undefined : member.configurations.newestCommitted;
  commitTo(member, index);
  role.reads.releaseEarly(index);
  if (before !== undefined) afterCommit(member, role, before);
  maybeSendTimeoutNow(member, role);
}

/** Once a configuration is committed, notifies the removed replicas, releases new learners and continues the change. */
function afterCommit(member: Member, role: Leader, before: ConfigurationAt): void {
  const { newestCommitted } = member.configurations;
  if (newestCommitted !== before) {
    const { hardState, replicaId: from } = member;
    for (const to of removedMembers(before.configuration, newestCommitted.configuration)) {
      if (to !== from) send(member, { type: 'ReplicaRemoved', from, to, term: hardState.currentTerm });
    }
    for (const progress of role.progress) progress.held = false;
    role.replicationDue = true;
  }
  finishChange(member, role);
}

/** Leaves a committed joint configuration, even an inherited one. Steps down if the final one omits this leader. */
function finishChange(member: Member, role: Leader): void {
  if (member.isSettled) return;
  const { newest, newestCommitted } = member.configurations;
  if (newest !== newestCommitted || member.commitIndex < role.termStartIndex) return;
  const { configuration } = newest;
  if (configuration.votersOutgoing.length > 0) {
    // Nothing is appended during a leadership transfer. The next leader finishes the change.
    if (role.transfer !== undefined) return;
    appendCounted(member, role, EntryKind.configuration, encodeConfiguration(leaveJoint(configuration)));
    return;
  }
  if (configuration.voters.includes(member.replicaId)) return;
  // Paper, section 6: a leader that is not in the new configuration steps down once that is committed.
  transferAndStepDown(member, role);
  member.removed = true;
}

/** Releases the reads whose round a quorum has acknowledged. A sole voter is its own quorum. */
function confirmReads(member: Member, role: Leader): void {
  if (!role.reads.isWaiting()) return;
  const round = quorumValue(member.membership.configuration, (id) =>
    id === member.replicaId ? role.reads.newest : progressOf(role, id).acknowledgedRound,
  );
  const confirmed = role.reads.confirmTo(round);
  if (confirmed.length > 0) rareOutputOf(member).reads.push(...confirmed);
}

function progressOf(role: Leader, id: ReplicaId): Progress {
  const progress = findProgress(role, id);
  assert(progress !== undefined, () => `replica ${id} has no progress`);
  return progress;
}
