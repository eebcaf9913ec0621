/** Elections (paper 5.2, 5.4.1) with pre-vote (thesis 9.6) and leader stickiness (thesis 4.2.3). */
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  type Candidate,
  castVote,
  leaderOf,
  type Member,
  restartElectionTimer,
  send,
  sendWhenDurable,
} from './member.ts';
import { voteResult } from './quorum.ts';
import {
  type LogIndex,
  noReplica,
  type PreVoteRequest,
  type PreVoteResponse,
  type ReplicaId,
  type Term,
  type VoteRequest,
  type VoteResponse,
} from './types.ts';

/** The candidate's and a voter's write, each of which may wait for a sync that has begun before it. */
const syncsPerElection = 4;

/** Starts a pre-vote. Does nothing on a leader or a non-voter. */
export function campaign(member: Member): void {
  if (!mayCampaign(member)) return;
  const role = becomePreCandidate(member);
  role.votes.set(member.replicaId, true);
  askForPreVotes(member);
  countPreVotes(member);
}

function askForPreVotes(member: Member): void {
  for (const to of member.membership.voterPeers) askForPreVote(member, to);
}

function askForPreVote(member: Member, to: ReplicaId): void {
  const { log, replicaId: from, hardState } = member;
  const term = (hardState.currentTerm + 1) as Term;
  send(member, { type: 'PreVoteRequest', from, to, term, lastLogIndex: log.lastIndex, lastLogTerm: log.lastTerm });
}

/** See `RaftCore.probeNonVoter`. Safety: a grant is ignored, because only this member's configuration has voters. */
export function probeNonVoter(member: Member, to: ReplicaId): void {
  if (member.removed || leaderOf(member) !== noReplica || member.membership.voterPeers.includes(to)) return;
  askForPreVote(member, to);
}

/**
 * A follower that wakes alone would time out beside a healthy, quiesced leader. A pre-vote request wakes that leader,
 * which ignores it otherwise. Safety: the request changes nothing, and this member ignores a grant while it follows.
 */
export function wakeLeader(member: Member): void {
  const { role } = member;
  if (role.name === 'follower' && role.leader !== noReplica && !role.leaderGone) askForPreVote(member, role.leader);
}

/** A member with a stalled disk cannot persist its own vote, so its campaign would only delay the election. */
function mayCampaign(member: Member): boolean {
  if (member.role.name === 'leader' || !isVoter(member)) return false;
  return member.durability.waitedTicks < member.limits.electionTicksMin;
}

/** True if the member is a voter in any configuration that may still be in force. */
export function isVoter({ configurations, replicaId, removed }: Member): boolean {
  return !removed && configurations.hasVoter(replicaId);
}

/** Leadership transfer (thesis 3.10): campaigns without a pre-vote, and the voters ignore leader stickiness. */
export function handleTimeoutNow(member: Member): void {
  if (!mayCampaign(member) || defersCampaign(member)) return;
  becomePreCandidate(member);
  askForVotes(member, { transfer: true });
}

/**
 * Campaigns when the election timeout expires. A non-voter also requests pre-votes, but ignores the responses. This
 * lets it learn of its removal if the notice was lost, and wakes a leader that quiesced without it.
 */
export function tickElection(member: Member): void {
  member.durability.tick();
  member.electionElapsed++;
  if (member.electionElapsed < ticksUntilCampaign(member)) return;
  if (isVoter(member)) return campaign(member);
  if (member.removed) return;
  // Forget the leader, as a campaigning voter does. A configuration that this member lacks may have made it a voter,
  // and a candidate may need its vote.
  becomeFollower(member, member.hardState.currentTerm, noReplica);
  restartElectionTimer(member);
  askForPreVotes(member);
}

/**
 * A member whose node is shutting down would have to transfer any leadership that it won. It therefore ignores requests
 * to campaign, and adds the longest election timeout to its own. By then every other voter has campaigned, and this
 * member has voted as usual.
 *
 * This affects only the order of campaigns and the time without a leader. Safety rests on the voting rules, which are
 * unchanged. Liveness needs no knowledge of which peers are reachable or stopping: if no other voter can win, because
 * they all lag or are stopping too, this member eventually campaigns. A sole voter does not wait.
 */
export function defersCampaign({ isShuttingDown, membership }: Member): boolean {
  return isShuttingDown && membership.voterPeers.length > 0;
}

function ticksUntilCampaign(member: Member): number {
  const { electionTimeout, limits } = member;
  return electionTimeout + (defersCampaign(member) ? limits.electionTicksMax : 0) + ticksForVotes(member);
}

/**
 * An election needs a write on the candidate and then one on the voters. If those outlast the election timeout, each
 * campaign would cancel the one before it. So a member waits longer for an election that is in progress, by what its own
 * disk takes. The loss of a leader is noticed as soon as ever, and safety does not depend on any timeout.
 */
function ticksForVotes(member: Member): number {
  const { voteTicks } = member.durability;
  // A tick may fall within the fastest write.
  if (voteTicks <= 1 || member.role.name === 'preCandidate' || leaderOf(member) !== noReplica) return 0;
  return syncsPerElection * voteTicks;
}

/**
 * Leader stickiness (thesis 4.2.3): a follower that heard from its leader within the minimum election timeout ignores
 * campaigns. So does the leader, which steps down by itself if it loses its quorum. A partitioned or removed member
 * therefore cannot disrupt the group.
 */
export function isLeaderAlive(member: Member): boolean {
  if (member.role.name === 'leader') return true;
  if (member.role.name !== 'follower' || member.role.leaderGone) return false;
  return member.role.leader !== noReplica && member.electionElapsed < member.limits.electionTicksMin;
}

/**
 * A pre-vote changes no term, vote or timer. A grant promises nothing durable, so it is sent at once. A rejection
 * carries this member's term, which updates a pre-candidate with a stale term that could otherwise never win.
 */
export function handlePreVoteRequest(member: Member, request: PreVoteRequest): void {
  const { log, replicaId: from, hardState } = member;
  const last = { index: request.lastLogIndex, term: request.lastLogTerm };
  const granted = request.term > hardState.currentTerm && log.isUpToDate(last);
  if (granted) {
    send(member, { type: 'PreVoteResponse', from, to: request.from, term: request.term, granted });
  } else {
    refusePreVote(member, request);
  }
}

export function refusePreVote(member: Member, request: PreVoteRequest): void {
  const { replicaId: from, hardState } = member;
  const term = hardState.currentTerm;
  const refusal: PreVoteResponse = { type: 'PreVoteResponse', from, to: request.from, term, granted: false };
  sendWhenDurable(member, refusal, 0 as LogIndex);
}

/**
 * Paper 5.2, 5.4.1: one vote per term, for the first candidate whose log is up to date. `request.term` is current. Only
 * a granted vote resets the election timer, because a candidate that cannot win must not delay the others.
 */
export function handleVoteRequest(member: Member, request: VoteRequest): void {
  const { votedFor } = member.hardState;
  const canVote = votedFor === request.from || (votedFor === noReplica && leaderOf(member) === noReplica);
  const granted = canVote && member.log.isUpToDate({ index: request.lastLogIndex, term: request.lastLogTerm });
  if (granted) {
    castVote(member, request.from);
    member.electionElapsed = 0;
  }
  respondToVote(member, request, granted);
}

/** Safety: the response waits until the vote is durable. Otherwise the member could crash and vote a second time. */
export function respondToVote(member: Member, request: VoteRequest, granted: boolean): void {
  const { replicaId: from, hardState } = member;
  const response: VoteResponse = {
    type: 'VoteResponse',
    from,
    to: request.from,
    term: hardState.currentTerm,
    granted,
    timeTerm: 0 as Term,
    logTime: 0,
  };
  sendWhenDurable(member, response, 0 as LogIndex);
}

/** A grant carries the requested term. Grants from an earlier pre-vote are dropped. */
export function handlePreVoteResponse(member: Member, response: PreVoteResponse): void {
  const { role, hardState } = member;
  if (role.name !== 'preCandidate') return;
  if (response.granted && response.term !== hardState.currentTerm + 1) return;
  recordVote(member, role.votes, response);
  countPreVotes(member);
}

export function handleVoteResponse(member: Member, response: VoteResponse): void {
  const { role } = member;
  if (role.name !== 'candidate') return;
  recordVote(member, role.votes, response);
  countVotes(member, role);
}

/** Only a voter's first response counts. */
function recordVote(
  member: Member,
  votes: Map<ReplicaId, boolean>,
  { from, granted }: PreVoteResponse | VoteResponse,
): void {
  const { voterPeers } = member.membership;
  // Ignore replicas that are not voters in the current configuration, such as one that was just removed.
  if (!voterPeers.includes(from)) return;
  if (!votes.has(from)) votes.set(from, granted);
}

/** Counts the candidate's own vote. It must be durable first, or a crash could erase it. */
export function countOwnVote(member: Member, role: Candidate): void {
  if (role.votes.has(member.replicaId)) return;
  role.votes.set(member.replicaId, true);
  countVotes(member, role);
}

function countPreVotes(member: Member): void {
  const { role } = member;
  if (role.name !== 'preCandidate') return;
  const result = voteResult(member.membership.configuration, role.votes);
  if (result === 'lost') becomeFollower(member, member.hardState.currentTerm, noReplica);
  if (result === 'won') askForVotes(member, { transfer: false });
}

/** The requests wait until the term and own vote are durable, so that a restart cannot campaign twice in one term. */
function askForVotes(member: Member, { transfer }: { readonly transfer: boolean }): void {
  becomeCandidate(member);
  const { log, replicaId: from, hardState } = member;
  const fields = { lastLogIndex: log.lastIndex, lastLogTerm: log.lastTerm, transfer };
  for (const to of member.membership.voterPeers) {
    const request: VoteRequest = { type: 'VoteRequest', from, to, term: hardState.currentTerm, ...fields };
    sendWhenDurable(member, request, 0 as LogIndex);
  }
}

function countVotes(member: Member, role: Candidate): void {
  const result = voteResult(member.membership.configuration, role.votes);
  if (result === 'lost') becomeFollower(member, member.hardState.currentTerm, noReplica);
  if (result === 'won') becomeLeader(member);
}
