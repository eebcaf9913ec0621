/**
 * Handles a leader whose disk has stalled. The followers' disks can still commit its entries, and an election takes
 * longer than most stalls, so it keeps leading for a while. If the stall continues while another voter can write, it
 * transfers leadership to the most advanced voter, which avoids an election timeout. If that fails, it steps down.
 *
 * Safety does not depend on this: the leader counts its own copy of an entry only once it is durable.
 */
import { findProgress, type Leader, type Member } from './member.ts';
import { transferAndStepDown, transferLeadership } from './transfer.ts';
import type { LogIndex, ReplicaId } from './types.ts';

/** Called once per tick. Returns whether the leader stepped down. */
export function maybeStepDownForSlowDisk(member: Member, role: Leader): boolean {
  const { limits, membership, replicaId, durability } = member;
  if (durability.waitedTicks === 0 || role.progress.every(({ matchIndex }) => matchIndex <= durability.durableIndex)) {
    role.overtakenTicks = 0;
    return false;
  }
  const { voters, votersOutgoing } = membership.configuration;
  const matchIndex = (id: ReplicaId): LogIndex => findProgress(role, id)?.matchIndex ?? (0 as LogIndex);
  const others = [...voters, ...votersOutgoing].filter((id) => id !== replicaId);
  countOvertaken(member, role, Math.max(0, ...others.map(matchIndex)));
  if (role.overtakenTicks >= limits.diskBehindTicksMax + limits.electionTicksMin) {
    transferAndStepDown(member, role);
    return true;
  }
  if (role.overtakenTicks === limits.diskBehindTicksMax && role.transfer === undefined) {
    const [transferee] = voters
      .filter((id) => id !== replicaId)
      .toSorted((one, other) => matchIndex(other) - matchIndex(one));
    if (transferee !== undefined) transferLeadership(member, role, transferee);
  }
  return false;
}

/**
 * Counts the ticks for which this disk has been stalled while another voter's was ahead. If none is ahead, all disks
 * are stalled, as on a shared machine or under overload. Votes need the disk too, so an election would only leave the
 * group without a leader until the stall ends.
 */
function countOvertaken({ durability }: Member, role: Leader, othersIndex: number): void {
  const isOvertaken = othersIndex > durability.durableIndex;
  role.overtakenTicks = isOvertaken ? Math.min(role.overtakenTicks + 1, durability.waitedTicks) : 0;
}
