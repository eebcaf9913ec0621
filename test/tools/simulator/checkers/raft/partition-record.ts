/** The checker's model of one partition: its leaders, votes and committed entries. */
import type { HardState, LogIndex, ReplicaId, Term } from '../../../../../src/core/raft/types.ts';
import type { PartitionId, ReplicaDescriptor } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';
import { AppliedSteps } from './applied-steps.ts';
import { beforeFirst, EntryTable, entryName, type KnownEntry } from './entries.ts';
import { FreshnessTable } from './freshness-table.ts';
import type { KnownConfiguration } from './known-configuration.ts';
import { highestWhere, type ReplicaRecord } from './replica-record.ts';
import { Roster } from './roster.ts';
import { VoteTable } from './vote-table.ts';

export interface LeaderRecord {
  readonly term: Term;
  readonly replica: ReplicaRecord;
  /** The replica's start count when it was elected. */
  readonly start: number;
  /** The end of its log when it was first seen leading. A leader only appends. */
  readonly last: KnownEntry;
  /** The highest commit index in its messages. */
  commit: number;
  /** The highest read round and log time in its heartbeats. */
  readRound: number;
  logTime: number;
  /** The partition's committed index when each of its heartbeats was sent, by ascending log time. */
  readonly commitsByTime: { readonly logTime: number; readonly committed: LogIndex }[];
  /** For each follower, the last commit index in a heartbeat, and how often it has decreased. */
  readonly heartbeats: Map<ReplicaId, { commit: number; returns: number }>;
}

/** A committed entry, and the term of the leader that committed it. These terms never decrease with the index. */
interface Commitment {
  readonly entry: KnownEntry;
  term: number;
}

/** Totals over all partitions. */
export interface Tally {
  elections: number;
  committed: number;
  checks: number;
}

export class PartitionRecord {
  readonly id: PartitionId;
  readonly entries: EntryTable;
  readonly steps: AppliedSteps;
  readonly roster: Roster;
  readonly freshness = new FreshnessTable();
  readonly tally: Tally;
  /** By ascending term. */
  readonly #leaders: LeaderRecord[] = [];
  readonly #votes = new VoteTable();
  /** By index. */
  readonly #committed: Commitment[] = [{ entry: beforeFirst, term: 0 }];

  constructor(
    id: PartitionId,
    initialMembers: readonly ReplicaDescriptor[],
    { tally, intactVotersMin }: { readonly tally: Tally; readonly intactVotersMin: number },
  ) {
    this.id = id;
    this.tally = tally;
    this.steps = new AppliedSteps(id);
    this.roster = new Roster(id, initialMembers, intactVotersMin);
    this.entries = new EntryTable(id, (entry, previous, node) => this.roster.configured(entry, previous, node));
  }

  get committedIndex(): LogIndex {
    return (this.#committed.length - 1) as LogIndex;
  }

  get committedConfiguration(): KnownConfiguration {
    return this.roster.activeAt((this.#committed[this.committedIndex] as Commitment).entry);
  }

  committedAt(index: number): KnownEntry | undefined {
    return this.#committed[index]?.entry;
  }

  leaderOf(term: Term): LeaderRecord | undefined {
    for (let position = this.#leaders.length - 1; position >= 0; position -= 1) {
      const leader = this.#leaders[position] as LeaderRecord;
      if (leader.term <= term) return leader.term === term ? leader : undefined;
    }
    return undefined;
  }

  /** A replica votes once per term, even across crashes (paper 5.2). */
  voteDurable(voter: ReplicaRecord, hardState: HardState): void {
    const before = this.#votes.add(voter.replicaId, hardState);
    if (before === undefined) return;
    const both = `for ${this.nameOf(before)}, then for ${this.nameOf(hardState.votedFor)}`;
    this.fail('durable term and vote', `${voter.name} votes twice in term ${hardState.currentTerm}: ${both}`);
  }

  hasDurableVote(voter: ReplicaRecord, term: Term, candidate: ReplicaId): boolean {
    return this.#votes.of(voter.replicaId, term) === candidate;
  }

  /**
   * Called when a replica is first seen leading `term`. Checks Leader Completeness (5.4.3) and Election Safety (5.2): a
   * quorum of the configuration in its log has durably voted for it. That configuration is still the one with which it
   * campaigned, because a candidate appends nothing, and a leader sends messages before it may change the membership.
   *
   * A voter that this configuration has just removed may also lead, elected by the others alone (thesis 4.2.2), because
   * it may not know that the entry is committed. Once it knows, it stops leading and sending.
   */
  newLeader(replica: ReplicaRecord, term: Term): LeaderRecord {
    const configuration = this.roster.activeAt(replica.lastEntry);
    if (!configuration.isVoter(replica) && configuration.previous?.isVoter(replica) !== true) {
      this.fail('election safety', `${replica.name} leads term ${term} and is no voter; ${configuration.description}`);
    }
    if (!configuration.isQuorum((voter) => this.hasDurableVote(voter, term, replica.replicaId))) {
      const votes = this.#votes.in(term).map((vote) => vote.map((id) => this.nameOf(id)).join(' for '));
      const given = `durable votes: ${votes.join(', ')}; ${configuration.description}`;
      this.fail('election safety', `${replica.name} leads term ${term} without a majority; ${given}`);
    }
    const last = replica.lastEntry;
    let committed = this.committedIndex as number;
    while ((this.#committed[committed] as Commitment).term >= term && committed > 0) committed -= 1;
    const { entry } = this.#committed[committed] as Commitment;
    if (replica.log[committed] !== entry) this.#lacks(replica, term, entry);
    const leader = {
      term,
      replica,
      start: replica.starts,
      last,
      commit: 0,
      readRound: 0,
      logTime: 0,
      commitsByTime: [],
      heartbeats: new Map(),
    };
    const position = this.#leaders.findLastIndex((other) => other.term < term) + 1;
    this.#leaders.splice(position, 0, leader);
    return leader;
  }

  /**
   * Records that `replica`, which leads or led `term`, treats `index` as committed. Returns false if no quorum supports
   * that. Only entries of the leader's own term are counted, and they commit all earlier ones (paper 5.4.2).
   */
  commit(replica: ReplicaRecord, index: number, term: number): boolean {
    const entry = replica.log[index];
    if (entry === undefined) return false;
    const known = this.#committed[index];
    if (known !== undefined) {
      if (known.entry !== entry) this.#differs(replica, entry, known.entry);
      return true;
    }
    if (!this.#isCommitted(replica, entry, term)) return false;
    const before = this.committedIndex;
    const { entry: end } = this.#committed[before] as Commitment;
    if (replica.log[before] !== end) this.#differs(replica, replica.log[before] as KnownEntry, end);
    for (let next = before + 1; next <= index; next += 1) {
      this.#committed.push({ entry: replica.log[next] as KnownEntry, term });
    }
    this.committedBy(index, term);
    this.tally.committed += index - before;
    return true;
  }

  /** Whether `entry` is committed, even if only `replica`, which leads or led `term`, can know that yet. */
  isCommitted(replica: ReplicaRecord, entry: KnownEntry, term: number): boolean {
    return this.committedAt(entry.index) === entry || this.#isCommitted(replica, entry, term);
  }

  /**
   * Records that the leader of `term` committed up to `index`, which may already be known from a later leader. Checks
   * that the leaders of all later terms were elected with that entry.
   */
  committedBy(index: number, term: number): void {
    const { entry } = this.#committed[index] as Commitment;
    for (let at = index; at > 0 && (this.#committed[at] as Commitment).term > term; at -= 1) {
      (this.#committed[at] as Commitment).term = term;
    }
    for (let position = this.#leaders.length - 1; position >= 0; position -= 1) {
      const leader = this.#leaders[position] as LeaderRecord;
      if (leader.term <= term) return;
      let had: KnownEntry | undefined = leader.last;
      while (had !== undefined && had.index > index) had = had.previous;
      if (had !== entry) this.#lacks(leader.replica, leader.term, entry);
    }
  }

  whyUncommitted(replica: ReplicaRecord, entry: KnownEntry, term: number): string {
    const configuration = this.roster.activeAt(replica.lastEntry);
    const holders = configuration.members.filter((member) => configuration.isVoter(member) && member.holds(entry));
    const durable = `durable ${holders.length === 0 ? 'on' : 'only on'} [${holders.map(({ name }) => name).join(', ')}]`;
    const voters = configuration.index === 0 ? '' : ` of ${configuration.description}`;
    if (!configuration.isQuorum((voter) => voter.holds(entry))) return `${durable}${voters}`;
    const rule = `no majority holds an entry of term ${term} there or above (paper 5.4.2)`;
    return `${durable.replace('only ', '')}${voters}, but ${rule}`;
  }

  nameOf(replica: ReplicaId): string {
    return this.roster.replica(replica)?.name ?? `replica ${replica}`;
  }

  fail(rule: string, message: string): never {
    throw new Violation(rule, message, this.id);
  }

  /**
   * Whether the leader of `term` may treat `entry` as committed: an entry of its own term, at or above that index, is
   * durable on a quorum.
   *
   * The leader counts by the newest configuration in its log, but the checker may learn of the commit only after the
   * next one was appended. So it tries every configuration of this leadership: the one at the election and those that
   * the leader appended, each only for entries below its successor. Later leaders' configurations, which the log may
   * hold after this leader was deposed, do not count.
   *
   * No false alarms: a quorum still holds what it held when the leader counted. The configuration of that moment is
   * tried, and the entry was in the log then, so it precedes the next configuration.
   *
   * No missed violations: a quorum of configuration C may form only after its successor D was appended, but that is
   * equally safe for entries below D. A later leader elected by C or D intersects that quorum, as quorums of
   * consecutive configurations do. A later configuration elects a leader only after D is committed
   * (`one change at a time`), and with it all entries below D.
   */
  #isCommitted(replica: ReplicaRecord, entry: KnownEntry, term: number): boolean {
    const leader = this.leaderOf(term as Term);
    if (leader?.replica !== replica) return false;
    return this.#isCounted(replica, leader, entry) || this.#isCountedByNext(replica, leader, entry);
  }

  #isCounted(replica: ReplicaRecord, leader: LeaderRecord, entry: KnownEntry): boolean {
    const { log } = replica;
    const { term } = leader;
    const electedWith = this.roster.activeAt(leader.last).index;
    let end = Infinity;
    let configuration: KnownConfiguration | undefined = this.roster.activeAt(replica.lastEntry);
    while (configuration !== undefined && configuration.index >= electedWith && end >= entry.index) {
      if (configuration.term <= term) {
        if (entry.term === term && configuration.isQuorum((voter) => voter.holds(entry))) return true;
        const replicated = Math.min(
          end,
          configuration.quorumValue((voter) => voter.matchOf(log)),
        );
        if (covers(log, replicated, { entry, term })) return true;
      }
      end = configuration.index - 1;
      configuration = configuration.previous;
    }
    return false;
  }

  /**
   * A leader leaves a joint configuration in the turn in which it commits it, and counts by the incoming voters for the
   * rest of that turn. The checker sees its messages before the write of the new configuration. Accepting this is safe,
   * because a committed joint configuration is always left.
   */
  #isCountedByNext(replica: ReplicaRecord, leader: LeaderRecord, entry: KnownEntry): boolean {
    const { log } = replica;
    const joint = this.roster.activeAt(replica.lastEntry);
    if (!joint.isJoint || joint.term > leader.term) return false;
    const begun = log[joint.index];
    const isOver =
      joint.index <= this.committedIndex || (begun !== undefined && this.#isCounted(replica, leader, begun));
    const replicated = joint.incomingQuorumValue((voter) => voter.matchOf(log));
    return isOver && covers(log, replicated, { entry, term: leader.term });
  }

  #lacks(leader: ReplicaRecord, term: Term, entry: KnownEntry): never {
    const own = leader.log[entry.index];
    const instead =
      own === undefined ? `its log ends at ${entryName(leader.lastEntry)}` : `it has ${entryName(own)} there`;
    this.fail(
      'leader completeness',
      `${leader.name} leads term ${term} without the committed entry ${entryName(entry)}: ${instead}`,
    );
  }

  #differs(replica: ReplicaRecord, entry: KnownEntry, committed: KnownEntry): never {
    const message = `${replica.name} takes ${entryName(entry)} for committed, but ${entryName(committed)} was committed there`;
    this.fail('state machine safety', message);
  }
}

/** Whether the log up to `replicated` has an entry of `term` at or above `entry`, which commits it (paper 5.4.2). */
function covers(
  log: readonly (KnownEntry | undefined)[],
  replicated: number,
  { entry, term }: { readonly entry: KnownEntry; readonly term: number },
): boolean {
  const counted = highestWhere(replicated, (index) => (log[index] as KnownEntry).term <= term);
  return counted >= entry.index && (log[counted] as KnownEntry).term === term;
}
