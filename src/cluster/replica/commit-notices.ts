/**
 * Decides which followers a leader tells of a commit at once (`core/raft/leader.ts`): those that watch its keys. A
 * watch that polled the leader instead would cost over a third of the write throughput.
 */
import type { NodeId } from '../../core/ports/ids.ts';
import type { Raft } from '../../core/raft/raft.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { MemberHosts } from './member-hosts.ts';
import type { ReplicaOptions } from './options.ts';
import type { WatchedEvents } from './subscriptions.ts';

export interface CommitNoticesOptions extends Pick<ReplicaOptions, 'watchedBy'> {
  readonly raft: Pick<Raft, 'configuration'>;
  readonly hosts: Pick<MemberHosts, 'hostOf' | 'membersOn'>;
  readonly wake: () => void;
}

export class CommitNotices {
  readonly #options: CommitNoticesOptions;
  /** The last index that the watchers on each follower's node wait for. */
  readonly #awaited = new Map<ReplicaId, number>();

  constructor(options: CommitNoticesOptions) {
    this.#options = options;
  }

  readonly isDue = (follower: ReplicaId, sentCommitIndex: number): boolean =>
    sentCommitIndex < (this.#awaited.get(follower) ?? 0);

  /** The leader has applied an entry. */
  applied(index: number, events: WatchedEvents): void {
    const { voters, votersOutgoing, learners } = this.#options.raft.configuration.configuration;
    this.#match(voters, index, events);
    this.#match(votersOutgoing, index, events);
    this.#match(learners, index, events);
  }

  /** The leader has reported its position to a node, whose bookmarks now wait for its replica to get there. */
  reported(nodeId: NodeId, index: number): void {
    const { raft, hosts, watchedBy, wake } = this.#options;
    if (watchedBy(nodeId) === undefined) return;
    for (const follower of hosts.membersOn(nodeId, raft.configuration.configuration)) {
      if (index <= (this.#awaited.get(follower) ?? 0)) continue;
      this.#awaited.set(follower, index);
      wake();
    }
  }

  #match(members: readonly ReplicaId[], index: number, events: WatchedEvents): void {
    const { hosts, watchedBy } = this.#options;
    for (const member of members) {
      const nodeId = hosts.hostOf(member);
      const ranges = nodeId === undefined ? undefined : watchedBy(nodeId);
      if (ranges !== undefined && (events === undefined || ranges.hasAny(events))) this.#awaited.set(member, index);
    }
  }
}
