/** A configuration that some log holds or held, and its quorums: one majority, or two if it is joint (paper 6). */
import type { Configuration, LogIndex, ReplicaId, Term } from '../../../../../src/core/raft/types.ts';
import type { ReplicaRecord } from './replica-record.ts';

interface ConfigurationEntry {
  /** The index and term of its entry. Both are 0 for the bootstrap configuration. */
  readonly index: LogIndex;
  readonly term: Term;
  /** The body of its entry. Undefined for the bootstrap configuration. */
  readonly body: Uint8Array | undefined;
  readonly content: Configuration;
  /** The configuration that precedes it in its log. */
  readonly previous: KnownConfiguration | undefined;
}

export class KnownConfiguration {
  readonly index: LogIndex;
  readonly term: Term;
  readonly body: Uint8Array | undefined;
  readonly content: Configuration;
  readonly previous: KnownConfiguration | undefined;
  /** Incoming voters, outgoing voters and learners, without duplicates. */
  readonly members: readonly ReplicaRecord[];
  readonly #voters: readonly ReplicaRecord[];
  readonly #outgoing: readonly ReplicaRecord[];

  constructor({ index, term, body, content, previous }: ConfigurationEntry, replica: (id: ReplicaId) => ReplicaRecord) {
    this.index = index;
    this.term = term;
    this.body = body;
    this.content = content;
    this.previous = previous;
    this.#voters = content.voters.map(replica);
    this.#outgoing = content.votersOutgoing.map(replica);
    this.members = [...new Set([...this.#voters, ...this.#outgoing, ...content.learners.map(replica)])];
  }

  isVoter(replica: ReplicaRecord): boolean {
    return this.#voters.includes(replica) || this.#outgoing.includes(replica);
  }

  isSoleVoter(replica: ReplicaRecord): boolean {
    return this.#voters.length === 1 && this.#voters[0] === replica && this.#outgoing.length === 0;
  }

  /** Ids are never reused, so a replica whose id was assigned and that is not a member is removed for good. */
  hasRemoved(replica: ReplicaRecord): boolean {
    return replica.replicaId <= this.content.replicaIdMax && !this.members.includes(replica);
  }

  isQuorum(holds: (voter: ReplicaRecord) => boolean): boolean {
    return isMajority(this.#voters, holds) && (this.#outgoing.length === 0 || isMajority(this.#outgoing, holds));
  }

  /** The highest value that a quorum has reached. */
  quorumValue(reached: (voter: ReplicaRecord) => number): number {
    const incoming = majorityValue(this.#voters, reached);
    return this.#outgoing.length === 0 ? incoming : Math.min(incoming, majorityValue(this.#outgoing, reached));
  }

  /** Counts incoming voters that have their data. Voters added since `before` count too, as a loss may be unnoticed. */
  intactVoters(before: KnownConfiguration = this): number {
    return this.#voters.filter((voter) => !voter.gone || !before.isVoter(voter)).length;
  }

  get isJoint(): boolean {
    return this.#outgoing.length > 0;
  }

  /** Like `quorumValue`, for the configuration that follows a joint one: only the incoming voters count. */
  incomingQuorumValue(reached: (voter: ReplicaRecord) => number): number {
    return majorityValue(this.#voters, reached);
  }

  get description(): string {
    const names = (replicas: readonly ReplicaRecord[]): string => replicas.map(({ name }) => name).join(', ');
    const outgoing = this.#outgoing.length === 0 ? '' : ` and outgoing [${names(this.#outgoing)}]`;
    return `voters [${names(this.#voters)}]${outgoing}`;
  }
}

function isMajority(voters: readonly ReplicaRecord[], holds: (voter: ReplicaRecord) => boolean): boolean {
  let count = 0;
  for (const voter of voters) if (holds(voter)) count += 1;
  return count > voters.length / 2;
}

/** Scratch space in descending order. It is shared because a run computes majorities in every turn. */
const sorted: number[] = [];

function majorityValue(voters: readonly ReplicaRecord[], reached: (voter: ReplicaRecord) => number): number {
  for (let count = 0; count < voters.length; count += 1) {
    const value = reached(voters[count] as ReplicaRecord);
    let at = count;
    for (; at > 0 && (sorted[at - 1] as number) < value; at -= 1) sorted[at] = sorted[at - 1] as number;
    sorted[at] = value;
  }
  return voters.length === 0 ? 0 : (sorted[Math.floor(voters.length / 2)] as number);
}
