/**
 * Leadership transfer (thesis 3.10). The leader stops accepting proposals, brings the transferee up to date, and sends
 * it TimeoutNow. The transferee campaigns at once, bypassing pre-vote and leader stickiness. The transfer ends with a
 * higher term, or is aborted after an election timeout, and proposals resume.
 *
 * Safety does not depend on this: the transferee must win an ordinary election. Waiting until it has the whole log, and
 * all of that is committed, keeps the transfer short and leaves no client waiting on the old leader.
 */
import { becomeFollower, findProgress, type Leader, type Member, send } from './member.ts';
import { noReplica, type ReplicaId, type TransferResult } from './types.ts';

/** A new request replaces a transfer in progress. `extraTicks` postpones the abort. */
export function transferLeadership(member: Member, role: Leader, to: ReplicaId, extraTicks = 0): TransferResult {
  const { configuration } = member.membership;
  if (to === member.replicaId) {
    role.transfer = undefined;
    return { type: 'done' };
  }
  if (!configuration.voters.includes(to)) return { type: 'refused', reason: `replica ${to} is not a voter` };
  if (role.transfer?.to === to) return { type: 'started' };
  role.transfer = { to, elapsedTicks: 0 - extraTicks, timeoutNowSent: false };
  maybeSendTimeoutNow(member, role);
  return { type: 'started' };
}

/** Aborts the transfer after an election timeout, because the transferee may be down. */
export function tickTransfer(member: Member, role: Leader): void {
  const { transfer } = role;
  if (transfer === undefined) return;
  transfer.elapsedTicks++;
  if (transfer.elapsedTicks >= member.limits.electionTicksMin) role.transfer = undefined;
}

/** Called whenever the transferee's `matchIndex` or the commit index may have advanced. */
export function maybeSendTimeoutNow(member: Member, role: Leader): void {
  const { transfer } = role;
  if (member.role !== role || transfer === undefined || transfer.timeoutNowSent) return;
  const complete = isCaughtUp(member, role, transfer.to) && member.commitIndex === member.log.lastIndex;
  if (!complete) return;
  transfer.timeoutNowSent = true;
  role.timeoutNowSentTo.add(transfer.to);
  sendTimeoutNow(member, transfer.to);
}

/** Resends TimeoutNow with each heartbeat, in case it was lost. */
export function resendTimeoutNow(member: Member, role: Leader): void {
  if (role.transfer === undefined) return;
  role.transfer.timeoutNowSent = false;
  maybeSendTimeoutNow(member, role);
}

/** Steps down, after sending TimeoutNow to an active, up-to-date voter if there is one. */
export function transferAndStepDown(member: Member, role: Leader): void {
  const { voters } = member.membership.configuration;
  const transferee = voters.find((id) => findProgress(role, id)?.isActive === true && isCaughtUp(member, role, id));
  if (transferee !== undefined) sendTimeoutNow(member, transferee);
  becomeFollower(member, member.hardState.currentTerm, noReplica);
}

function isCaughtUp(member: Member, role: Leader, id: ReplicaId): boolean {
  return findProgress(role, id)?.matchIndex === member.log.lastIndex;
}

function sendTimeoutNow(member: Member, to: ReplicaId): void {
  const { replicaId: from, hardState } = member;
  send(member, { type: 'TimeoutNow', from, to, term: hardState.currentTerm });
}
