/** Group views as a leader reports them, and a fake group that applies changes by the Raft core's rules. */
import { expect } from 'vitest';
import type { GroupView, MemberProgress } from '../../../src/cluster/admin/group-members.ts';
import type { Configuration, ConfigurationChange, LogIndex, ReplicaId } from '../../../src/core/raft/types.ts';

export const promotionLagMax = 10;

export type Hosts = Readonly<Record<number, string>>;

export interface ViewParts {
  readonly voters: Hosts;
  readonly outgoing?: Hosts;
  readonly learners?: Hosts;
  readonly committed?: boolean;
  readonly leader?: number;
  readonly lastIndex?: number;
  /** Overrides by replica id. By default a member is replicating, active and caught up. */
  readonly progress?: Readonly<Record<number, Partial<MemberProgress>>>;
  /** Members for which the leader has no progress yet. */
  readonly unknown?: readonly number[];
}

export function configurationOf({ voters, outgoing = {}, learners = {} }: ViewParts): Configuration {
  const hosts = new Map(
    Object.entries({ ...voters, ...outgoing, ...learners }).map(([id, host]) => [Number(id) as ReplicaId, host]),
  );
  const ids = (of: Hosts): ReplicaId[] => Object.keys(of).map((id) => Number(id) as ReplicaId);
  const replicaIdMax = Math.max(0, ...hosts.keys()) as ReplicaId;
  const members = { voters: ids(voters), votersOutgoing: ids(outgoing), learners: ids(learners) };
  return { ...members, replicaIdMax, generation: 1, hosts };
}

export function viewOf(parts: ViewParts): GroupView {
  const { committed = true, lastIndex = 1000, progress = {}, unknown = [] } = parts;
  const configuration = configurationOf(parts);
  const leader = (parts.leader ?? configuration.voters[0] ?? 0) as ReplicaId;
  const others = [...configuration.hosts.keys()].filter((id) => id !== leader && !unknown.includes(id));
  return {
    index: 7 as LogIndex,
    configuration,
    committed,
    leader,
    lastIndex: lastIndex as LogIndex,
    progress: others.map((replicaId) => {
      const healthy = {
        replicaId,
        matchIndex: lastIndex as LogIndex,
        state: 'replicate',
        recentlyActive: true,
      } as const;
      return { ...healthy, ...progress[replicaId] };
    }),
    bytes: 0,
  };
}

/** A group that commits every requested change. Learners start empty, and the test decides when they catch up. */
export class FakeGroup {
  voters = new Map<number, string>();
  learners = new Map<number, string>();
  readonly caughtUp = new Set<number>();
  /** The index of the last change. */
  index = 1;
  leader = 1;
  committed = true;
  /** Learners catch up immediately. */
  quick = false;
  /** Keeps the learner on a node from catching up, by returning what the leader knows of it. */
  hinder: (host: string) => Partial<MemberProgress> | undefined = () => undefined;
  /** Overrides parts of the view. */
  viewed: Partial<GroupView> = {};
  fewestVoters: number;
  #idMax = 0;

  constructor(hosts: readonly string[]) {
    for (const host of hosts) this.voters.set(++this.#idMax, host);
    this.fewestVoters = this.voters.size;
  }

  view(): GroupView {
    const progress = Object.fromEntries(
      [...this.learners].map(([id, host]) => [
        id,
        this.hinder(host) ?? (this.caughtUp.has(id) ? {} : { matchIndex: 0 as LogIndex }),
      ]),
    );
    const { committed, leader } = this;
    const members = { voters: Object.fromEntries(this.voters), learners: Object.fromEntries(this.learners) };
    return { ...viewOf({ ...members, progress, committed, leader }), index: this.index as LogIndex, ...this.viewed };
  }

  /** Fails the test on a change that the Raft core would refuse. */
  apply(change: ConfigurationChange): void {
    this.index += 1;
    if (change.type === 'addLearner') {
      const present = [...this.voters.values(), ...this.learners.values()];
      expect(present, 'one replica of a group on each node').not.toContain(change.host);
      this.learners.set(++this.#idMax, change.host);
      if (this.quick) this.caughtUp.add(this.#idMax);
      return;
    }
    if (change.type === 'removeLearner') {
      expect(this.learners.delete(change.replicaId), 'only learners are removed like that').toBe(true);
      return;
    }
    if (change.type === 'raiseGeneration') throw new Error('a move never raises the generation');
    const before = new Map([...this.voters, ...this.learners]);
    for (const id of change.voters) {
      if (this.voters.has(id)) continue;
      expect(this.learners.has(id) && this.caughtUp.has(id), `${id} was a learner that had caught up`).toBe(true);
      this.learners.delete(id);
    }
    this.voters = new Map(change.voters.map((id) => [id, before.get(id) ?? '']));
    this.fewestVoters = Math.min(this.fewestVoters, this.voters.size);
    if (!this.voters.has(this.leader)) this.leader = change.voters[0] ?? 0;
  }

  /** The nodes of the voters. */
  hosts(): string[] {
    return [...this.voters.values()].toSorted();
  }
}
