/**
 * A leader whose disk stands still. What it takes on is committed by its followers' disks, and an election leaves everybody without a leader for longer
 * than most disks stand still, so it leads on for a while. But a leader that can't write is none, where another can: in the end whoever is
 * ahead of it is brought up to date and takes over, so that nobody waits; where that comes to nothing, it steps down all the same.
 *
 * Safety does not hang on any of this: an entry counts here only once it is on this disk.
 */
import { findProgress, type Leader, type Member } from './member.ts';
import { handOverAndStepDown, transferLeadership } from './transfer.ts';
import type { LogIndex, ReplicaId } from './types.ts';

/** Once a tick. Returns whether it has stepped down. */
export function maybeGiveWay(member: Member, role: Leader): boolean {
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
    handOverAndStepDown(member, role);
    return true;
  }
  if (role.overtakenTicks === limits.diskBehindTicksMax && role.transfer === undefined) {
    const [heir] = voters
      .filter((id) => id !== replicaId)
      .toSorted((one, other) => matchIndex(other) - matchIndex(one));
    if (heir !== undefined) transferLeadership(member, role, heir);
  }
  return false;
}

/**
 * For how long this disk has completed nothing while another voter's was ahead of it. While nobody is ahead, all disks stand still (one machine's,
 * say, or under a flood), and an election, whose votes have to be written too, would only take the leader away for as long as that lasts.
 */
function countOvertaken({ durability }: Member, role: Leader, othersIndex: number): void {
  const isOvertaken = othersIndex > durability.durableIndex;
  role.overtakenTicks = isOvertaken ? Math.min(role.overtakenTicks + 1, durability.waitedTicks) : 0;
}
