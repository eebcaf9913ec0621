/** Maps a group's replica ids to nodes, from its configurations and from the senders of its messages. */
import { membersOf } from '../../core/raft/configuration.ts';
import type { Configuration, ReplicaId } from '../../core/raft/types.ts';
import type { NodeId, ReplicaDescriptor } from '../../core/ports/ids.ts';

/** The limit on tracked senders that no known configuration lists. An untracked sender gets no response. */
const unlistedMax = 64;

export class MemberHosts {
  /** From all configurations seen, because a removed member may still have to be notified. */
  readonly #configured: Map<ReplicaId, NodeId>;
  readonly #unlisted = new Map<ReplicaId, NodeId>();

  readonly #committedIdMax: () => ReplicaId;

  /** `committedIdMax` returns the highest id allocated by a configuration that is known to be committed. */
  constructor(members: readonly ReplicaDescriptor[], committedIdMax: () => ReplicaId) {
    this.#committedIdMax = committedIdMax;
    this.#configured = new Map(members.map(({ replicaId, nodeId }) => [replicaId, nodeId]));
  }

  learn({ hosts }: Configuration): void {
    for (const [replicaId, nodeId] of hosts) {
      this.#configured.set(replicaId, nodeId as NodeId);
      this.#unlisted.delete(replicaId);
    }
  }

  /**
   * Returns false if `replicaId` is known to be hosted by a node other than `sender`.
   *
   * An uncommitted configuration proves nothing: another leader may have allocated the same id to another node, which
   * may be the sender. No replica runs under an id until the configuration that allocates it is committed, so a node
   * that sends under that id is its real host.
   */
  accepts(replicaId: ReplicaId, sender: NodeId): boolean {
    const named = this.#configured.get(replicaId);
    if (named === sender) return true;
    if (named !== undefined) {
      if (replicaId <= this.#committedIdMax()) return false;
      this.#configured.set(replicaId, sender);
      return true;
    }
    const host = this.#unlisted.get(replicaId);
    if (host !== undefined) return host === sender;
    if (this.#unlisted.size >= unlistedMax) return false;
    this.#unlisted.set(replicaId, sender);
    return true;
  }

  hostOf(replicaId: ReplicaId): NodeId | undefined {
    return this.#configured.get(replicaId) ?? this.#unlisted.get(replicaId);
  }

  /** The members of `configuration` that `nodeId` hosts. */
  membersOn(nodeId: NodeId, configuration: Configuration): readonly ReplicaId[] {
    return membersOf(configuration).filter((id) => this.hostOf(id) === nodeId);
  }
}
