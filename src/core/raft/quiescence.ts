/**
 * An idle group quiesces, like a range in CockroachDB: it stops ticks and heartbeats, and costs nothing. The leader
 * quiesces once its whole log is committed and on every connected member, and announces this in a final heartbeat.
 *
 * Safety: quiescence grants no lease. A read still needs a quorum's confirmation after it arrives, and the voting rules
 * are unchanged. The group only loses failure detection by timeout. The node does that for all its groups together, and
 * calls `wake` when a connection to a member's node is lost or established.
 *
 * Liveness: a member whose node is disconnected may lag, because ticking would bring it nothing. It gets no final
 * heartbeat. When the connection returns, the leader wakes, and stays awake until that member has caught up, which
 * needs no write. The loss of another connection wakes it too. It quiesces again only once a quorum has responded, and
 * otherwise steps down. A disconnected member that is running asks the others for pre-votes. They then wake the leader
 * (`wakeLeader`), so that they hear from it before they would grant one.
 */
import type { Leader, Member } from './member.ts';
import { isQuorum } from './quorum.ts';
import type { Heartbeat, Message, ReplicaId } from './types.ts';

/** Called once per tick. If the leader quiesces now, returns the members that must get the final heartbeat. */
export function maybeQuiesceLeader(member: Member, role: Leader): readonly ReplicaId[] | undefined {
  const { quiesceTicks } = member.limits;
  role.idleTicks = isIdle(member, role) ? role.idleTicks + 1 : 0;
  if (quiesceTicks === 0 || role.idleTicks < quiesceTicks) return undefined;
  const connected = role.progress.filter(({ replicaId }) => member.isConnected(replicaId));
  // A follower that has not responded may be down, which a quiesced group would not notice.
  if (!connected.every((progress) => progress.recentlyActive && progress.respondedSinceWake)) return undefined;
  const followers = connected.map(({ replicaId }) => replicaId);
  const { configuration } = member.membership;
  if (!isQuorum(configuration, (id) => id === member.replicaId || followers.includes(id))) return undefined;
  // No quorum check follows that would end the activity of the others.
  for (const progress of role.progress) if (!connected.includes(progress)) progress.forgetActivity();
  member.quiesced = true;
  return followers;
}

/** The whole log is committed, applied and durable on every connected member, and no other work is pending. */
function isIdle(member: Member, role: Leader): boolean {
  const { log, commitIndex, appliedIndex, durability, isSettled } = member;
  const { lastIndex } = log;
  if (commitIndex !== lastIndex || appliedIndex !== lastIndex || durability.durableIndex !== lastIndex) return false;
  if (!isSettled || role.transfer !== undefined || role.reads.isWaiting()) return false;
  for (const { replicaId, matchIndex } of role.progress) {
    if (matchIndex !== lastIndex && member.isConnected(replicaId)) return false;
  }
  return true;
}

/** A follower quiesces only if its whole log is committed and durable. Otherwise it responds and keeps ticking. */
export function maybeQuiesceFollower(member: Member, heartbeat: Heartbeat): boolean {
  const isFullyCommitted = member.commitIndex === member.log.lastIndex && heartbeat.leaderCommit === member.commitIndex;
  const isDurable = member.durability.durableIndex === member.log.lastIndex;
  member.quiesced = heartbeat.quiesce && isFullyCommitted && isDurable;
  return member.quiesced;
}

/** Resumes ticking. A leader sends a heartbeat at the next tick, and has a full election timeout to reach a quorum. */
export function wake(member: Member): void {
  if (!member.quiesced) return;
  member.quiesced = false;
  member.electionElapsed = 0;
  if (member.role.name !== 'leader') return;
  member.role.idleTicks = 0;
  for (const progress of member.role.progress) progress.respondedSinceWake = false;
  member.role.heartbeatElapsed = member.limits.heartbeatTicks;
}

/** Most messages wake a quiesced member, but late responses do not. */
export function shouldWake({ membership, log }: Member, message: Message): boolean {
  switch (message.type) {
    case 'PreVoteRequest':
      // A non-member that cannot win may be a learner whose addition was truncated. It requests pre-votes forever.
      return (
        membership.peers.includes(message.from) ||
        log.isUpToDate({ index: message.lastLogIndex, term: message.lastLogTerm })
      );
    case 'Heartbeat':
      return !message.quiesce;
    case 'HeartbeatResponse':
    case 'PreVoteResponse':
    case 'VoteResponse':
      return false;
    case 'AppendEntriesResponse':
      return !message.success;
    default:
      return true;
  }
}
