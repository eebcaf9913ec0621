/** Checks the claims that a leader's messages make: that it leads its term, and that entries are committed. */
import type { HardState, LogIndex, Term } from '../../../../../src/core/raft/types.ts';
import { entryName } from './entries.ts';
import type { LeaderRecord, PartitionRecord } from './partition-record.ts';
import type { ReplicaRecord } from './replica-record.ts';

/** Checks that a replica which acts as the leader of `term` is its only leader, and has not restarted since. */
export function leads(partition: PartitionRecord, replica: ReplicaRecord, term: Term): LeaderRecord {
  const known = partition.leaderOf(term);
  if (known !== undefined && known.replica !== replica) {
    partition.fail('election safety', `${known.replica.name} and ${replica.name} both lead in term ${term}`);
  }
  if (known !== undefined && known.start !== replica.starts) {
    partition.fail('election safety', `${replica.name} led term ${term} before its crash and does so again`);
  }
  if (replica.hardState.currentTerm !== term) {
    const current = replica.hardState.currentTerm;
    partition.fail('election safety', `${replica.name} is in term ${current} and speaks as leader of term ${term}`);
  }
  if (known !== undefined) return known;
  const leader = partition.newLeader(replica, term);
  replica.leading = term;
  replica.led = term;
  partition.tally.elections += 1;
  return leader;
}

/**
 * A sole voter leads without sending messages, so it is recognized by writing entries in a term in which it voted for
 * itself. A follower also writes such entries if its leader's last act was to make it the sole voter.
 */
export function leadsAlone(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { votedFor, currentTerm }: HardState,
): boolean {
  if (!partition.roster.activeAt(replica.lastEntry).isSoleVoter(replica) || votedFor !== replica.replicaId)
    return false;
  return (partition.leaderOf(currentTerm)?.replica ?? replica) === replica;
}

export function announceCommit(partition: PartitionRecord, leader: LeaderRecord, index: LogIndex): void {
  if (index <= leader.commit) return;
  const { replica, term } = leader;
  claimCommitted(partition, replica, { index, term, rule: 'commit quorum', does: 'announces' });
  partition.committedBy(index, term);
  leader.commit = index;
}

interface Claim {
  readonly index: number;
  /** The last term that the replica led. */
  readonly term: number;
  readonly rule: string;
  readonly does: string;
}

export function claimCommitted(partition: PartitionRecord, replica: ReplicaRecord, claim: Claim): void {
  const { index, term, rule, does } = claim;
  if (partition.commit(replica, index, term)) return;
  const entry = replica.log[index];
  const what = entry === undefined ? `${index}` : entryName(entry);
  const why = entry === undefined ? 'beyond the end of its log' : partition.whyUncommitted(replica, entry, term);
  const who = `${replica.name}, ${term === 0 ? 'no leader in this start' : `last leader of term ${term}`},`;
  partition.fail(rule, `${who} ${does} ${what} as committed: ${why}`);
}
