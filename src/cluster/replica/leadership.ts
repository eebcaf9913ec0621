/** A replica's view of who leads its group, and transfers of leadership, in terms of nodes instead of replica ids. */
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Raft } from '../../core/raft/raft.ts';
import { type Leadership, noReplica, type RoleName, type Term, type TransferResult } from '../../core/raft/types.ts';
import type { MemberHosts } from './member-hosts.ts';
import { chooseTransferee } from './transferee.ts';

export interface ReplicaLeadershipOptions {
  readonly partition: PartitionId;
  readonly nodeId: NodeId;
  readonly raft: Pick<Raft, 'term' | 'status' | 'configuration' | 'transferLeadership' | 'hasSentTimeoutNow'>;
  readonly hosts: Pick<MemberHosts, 'hostOf' | 'membersOn'>;
  readonly wake: () => void;
}

export type Successor =
  | { readonly type: 'found'; readonly nodeId: NodeId }
  /** There are eligible voters, but none has responded recently. That can change, so the caller may ask again. */
  | { readonly type: 'none_active' }
  | { readonly type: 'none' };

/**
 * The state of a leadership transfer. `abandoned`: it certainly has no effect. `uncertain`: the transferee was sent
 * TimeoutNow and may still take over, or this replica no longer leads the term in which the transfer began.
 */
export type TransferState = 'in_flight' | 'abandoned' | 'uncertain';

export class ReplicaLeadership {
  readonly #options: ReplicaLeadershipOptions;
  /** As of the last `Ready`. Within a turn the core can be ahead of it. */
  #current: Leadership;
  #hasSeenLeader = false;
  #wasAskedToTransfer = false;

  constructor(options: ReplicaLeadershipOptions) {
    this.#options = options;
    this.#current = { role: 'follower', term: options.raft.term, leader: noReplica };
  }

  get role(): RoleName {
    return this.#current.role;
  }

  get term(): Term {
    return this.#current.term;
  }

  get leads(): boolean {
    return this.#current.role === 'leader';
  }

  /** Whether this replica has known any leader since it started. */
  get hasSeenLeader(): boolean {
    return this.#hasSeenLeader;
  }

  /** Whether `transfer` has started one since this replica last became the leader. */
  get wasAskedToTransfer(): boolean {
    return this.#wasAskedToTransfer;
  }

  leader(): LeaderHint | undefined {
    const { role, leader, term } = this.#current;
    if (role === 'leader') return { nodeId: this.#options.nodeId, term };
    const nodeId = this.#options.hosts.hostOf(leader);
    return leader === noReplica || nodeId === undefined ? undefined : { nodeId, term };
  }

  update(leadership: Leadership): void {
    this.#current = leadership;
    if (leadership.role === 'leader') this.#wasAskedToTransfer = false;
    if (leadership.leader !== noReplica) this.#hasSeenLeader = true;
  }

  /** Starts a transfer to the replica on `nodeId`. It is aborted after an election timeout and `extraTicks`. */
  transfer(nodeId: NodeId, extraTicks = 0): TransferResult {
    const { partition, raft, hosts, wake } = this.#options;
    const [to] = hosts.membersOn(nodeId, raft.configuration.configuration);
    if (to === undefined) return { type: 'refused', reason: `${nodeId} has no replica of partition ${partition}` };
    const result = raft.transferLeadership(to, extraTicks);
    if (result.type === 'started') this.#wasAskedToTransfer = true;
    wake();
    return result;
  }

  /** The state of a transfer to `nodeId` that this replica started in `term`. */
  transferStanding(nodeId: NodeId, term: Term): TransferState {
    const { raft, hosts } = this.#options;
    const { role, term: currentTerm, transferee, configuration } = raft.status();
    if (role !== 'leader' || currentTerm !== term) return 'uncertain';
    const members = hosts.membersOn(nodeId, configuration);
    if (members.includes(transferee)) return 'in_flight';
    return members.some((to) => raft.hasSentTimeoutNow(to)) ? 'uncertain' : 'abandoned';
  }

  /** The best transferee among the responsive voters outside `excluded`. */
  successor(excluded: ReadonlySet<NodeId>, preferred?: ReadonlySet<NodeId>): Successor {
    const { raft, hosts } = this.#options;
    const { progress, configuration } = raft.status();
    const eligible = progress.flatMap(({ replicaId, recentlyActive, matchIndex }) => {
      const nodeId = hosts.hostOf(replicaId);
      const mayLead = configuration.voters.includes(replicaId) && nodeId !== undefined && !excluded.has(nodeId);
      return mayLead ? [{ nodeId, recentlyActive, matchIndex }] : [];
    });
    if (eligible.length === 0) return { type: 'none' };
    const active = eligible.filter(({ recentlyActive }) => recentlyActive);
    const nodeId = chooseTransferee(active, preferred);
    return nodeId === undefined ? { type: 'none_active' } : { type: 'found', nodeId };
  }
}
