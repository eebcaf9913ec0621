/**
 * A quorum is a majority of the voters and, during joint consensus (paper, section 6), also a majority of the outgoing
 * voters. All functions are pure.
 */
import type { Configuration, ReplicaId } from './types.ts';

/**
 * The highest value that a quorum has reached, given what each replica has reached (higher values include lower ones).
 * With `matchIndex` it is the committed index (paper 5.3), with acknowledged rounds the confirmed ReadIndex round.
 */
export function quorumValue(configuration: Configuration, reached: (replica: ReplicaId) => number): number {
  const incoming = majorityValue(configuration.voters, reached);
  if (configuration.votersOutgoing.length === 0) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, reached));
}

export function isQuorum(configuration: Configuration, holds: (replica: ReplicaId) => boolean): boolean {
  return quorumValue(configuration, (replica) => (holds(replica) ? 1 : 0)) === 1;
}

export type VoteResult = 'won' | 'lost' | 'pending';

/** `votes` has true for a granted vote and false for a rejection. `lost`: the missing votes cannot make a quorum. */
export function voteResult(configuration: Configuration, votes: ReadonlyMap<ReplicaId, boolean>): VoteResult {
  if (isQuorum(configuration, (voter) => votes.get(voter) === true)) return 'won';
  return isQuorum(configuration, (voter) => votes.get(voter) !== false) ? 'pending' : 'lost';
}

/** The highest value that a majority has reached. 0 without voters, so an empty configuration commits nothing. */
function majorityValue(voters: readonly ReplicaId[], reached: (replica: ReplicaId) => number): number {
  // This runs for every response, and most groups have three voters, whose median needs no sorting.
  if (isThree(voters)) return middle(reached(voters[0]), reached(voters[1]), reached(voters[2]));
  const values = voters.map(reached).sort((a, b) => a - b);
  const majority = Math.floor(values.length / 2) + 1;
  return values[values.length - majority] ?? 0;
}

function isThree(voters: readonly ReplicaId[]): voters is readonly [ReplicaId, ReplicaId, ReplicaId] {
  return voters.length === 3;
}

function middle(one: number, other: number, third: number): number {
  return Math.max(Math.min(one, other), Math.min(Math.max(one, other), third));
}
