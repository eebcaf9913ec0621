/** Decides by a message's sender and term whether it counts, and passes it to the rule for its type. */
import { unreachable } from '../../base/assert.ts';
import {
  respondToVote,
  handlePreVoteRequest,
  handlePreVoteResponse,
  handleVoteRequest,
  handleTimeoutNow,
  handleVoteResponse,
  isLeaderAlive,
  refusePreVote,
} from './election.ts';
import { handleAppendEntries, handleHeartbeat, refuseOldLeader } from './follower.ts';
import { handleAppendEntriesResponse, handleHeartbeatResponse } from './leader.ts';
import { becomeFollower, type Member, sendWhenDurable } from './member.ts';
import { hasRemoved } from './membership.ts';
import { wake } from './quiescence.ts';
import { type LogIndex, type Message, noReplica, type ReplicaId } from './types.ts';

/** Checks the message's term (paper 5.1), then dispatches it. */
export function receive(member: Member, message: Message): void {
  // Read each field once. With ten message shapes, V8 needs a slow lookup for every access.
  const { type, from, to, term } = message;
  // The message is misrouted, or is for an earlier replica on this node.
  if (to !== member.replicaId || from === member.replicaId) return;
  if (member.removed) {
    // A removed replica only notifies other removed replicas, which may have no other peer left to ask.
    maybeNotifyRemoved(member, message);
    return;
  }
  if (type === 'ReplicaRemoved') return handleRemoval(member);
  if (!acceptSender(member, message)) return;
  const { currentTerm } = member.hardState;
  if (term < currentTerm) {
    receiveStale(member, message);
    return;
  }
  if (term > currentTerm && !acceptTerm(member, message)) return;
  receiveCurrent(member, message);
}

/** A committed configuration has removed this replica. Stepping down fails its pending requests. */
function handleRemoval(member: Member): void {
  wake(member);
  becomeFollower(member, member.hardState.currentTerm, noReplica);
  member.removed = true;
}

/**
 * Filters messages from replicas outside the current configuration. The sender may have been added by an entry that has
 * not arrived yet. Its requests follow the usual rules (thesis 4.1), or lagging voters could never elect it. If it was
 * removed instead, it is notified. Its responses are ignored in both cases.
 */
function acceptSender(member: Member, message: Message): boolean {
  const { type, from } = message;
  switch (type) {
    case 'PreVoteRequest':
    case 'VoteRequest':
      return isPeer(member, from) || !maybeNotifyRemoved(member, message);
    case 'AppendEntriesResponse':
    case 'HeartbeatResponse':
      return isPeer(member, from);
    default:
      return true;
  }
}

function isPeer(member: Member, id: ReplicaId): boolean {
  return member.membership.peers.includes(id);
}

/** Responds to a vote request from a replica that a committed configuration has removed. */
function maybeNotifyRemoved(member: Member, { type, from: to }: Message): boolean {
  if (type !== 'PreVoteRequest' && type !== 'VoteRequest') return false;
  if (!hasRemoved(member.configurations.newestCommitted.configuration, to)) return false;
  const { replicaId: from, hardState } = member;
  sendWhenDurable(member, { type: 'ReplicaRemoved', from, to, term: hardState.currentTerm }, 0 as LogIndex);
  return true;
}

/** Rejects a request from an older term with the current term, which updates the sender. Drops stale responses. */
function receiveStale(member: Member, message: Message): void {
  switch (message.type) {
    case 'PreVoteRequest':
      refusePreVote(member, message);
      return;
    case 'VoteRequest':
      respondToVote(member, message, false);
      return;
    case 'AppendEntriesRequest':
    case 'Heartbeat':
      refuseOldLeader(member, message);
      return;
    case 'PreVoteResponse':
    case 'VoteResponse':
    case 'AppendEntriesResponse':
    case 'HeartbeatResponse':
    case 'TimeoutNow':
    case 'ReplicaRemoved':
      return;
    default:
      unreachable(message);
  }
}

/** Adopts a higher term if the message requires it. Returns false if the message must be ignored. */
function acceptTerm(member: Member, message: Message): boolean {
  switch (message.type) {
    case 'PreVoteRequest':
      // The pre-candidate has not entered this term.
      return !isLeaderAlive(member);
    case 'VoteRequest':
      if (isLeaderAlive(member) && !message.transfer) return false;
      break;
    case 'PreVoteResponse':
      // A grant carries the requested term. A rejection carries the responder's own.
      if (message.granted) return true;
      break;
    default:
      break;
  }
  becomeFollower(member, message.term, noReplica);
  return true;
}

function receiveCurrent(member: Member, message: Message): void {
  const { role } = member;
  switch (message.type) {
    case 'PreVoteRequest':
      handlePreVoteRequest(member, message);
      return;
    case 'PreVoteResponse':
      handlePreVoteResponse(member, message);
      return;
    case 'VoteRequest':
      handleVoteRequest(member, message);
      return;
    case 'VoteResponse':
      handleVoteResponse(member, message);
      return;
    case 'AppendEntriesRequest':
      handleAppendEntries(member, message);
      return;
    case 'AppendEntriesResponse':
      if (role.name === 'leader') handleAppendEntriesResponse(member, role, message);
      return;
    case 'Heartbeat':
      handleHeartbeat(member, message);
      return;
    case 'HeartbeatResponse':
      if (role.name === 'leader') handleHeartbeatResponse(member, role, message);
      return;
    case 'TimeoutNow':
      handleTimeoutNow(member);
      return;
    case 'ReplicaRemoved':
      return;
    default:
      unreachable(message);
  }
}
