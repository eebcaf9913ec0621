/** By whom a leader's reads can be confirmed together with those of other groups: see `server/node/groups/term-stamps.ts`. */
import type { ReplicaId } from '../../../core/raft/types.ts';
import type { NodeId } from '../../../core/ports/ids.ts';

/** Another replica, and the term stamp of its node when it last said that it is in this leader's term. */
export interface Confirmer {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
  readonly termStamp: number;
}

export class Confirmers {
  readonly #self: NodeId;
  #inOrder: readonly Confirmer[] = [];

  constructor(self: NodeId) {
    this.#self = self;
  }

  /** All groups that a node leads ask the same one first, the next by name: so every node is asked by as many. */
  get inOrder(): readonly Confirmer[] {
    return this.#inOrder;
  }

  /** A replica lives on one node as long as it lives: the stamp is that node's. 0 is none. */
  heard(confirmer: Confirmer): void {
    const { replicaId: id, nodeId: node, termStamp: stamp } = confirmer;
    // Nearly always nothing has changed.
    if (this.#inOrder.some((one) => one.replicaId === id && one.nodeId === node && one.termStamp === stamp)) return;
    const others = this.#inOrder.filter(({ replicaId }) => replicaId !== confirmer.replicaId);
    const known = confirmer.termStamp === 0 ? others : [...others, confirmer];
    this.#inOrder = known.toSorted((one, other) => (this.#place(one) < this.#place(other) ? -1 : 1));
  }

  /** It was started anew: what it had said does not bind it. */
  forget(nodeId: NodeId): void {
    this.#inOrder = this.#inOrder.filter((confirmer) => confirmer.nodeId !== nodeId);
  }

  /** What was said to another leadership says nothing to this one. */
  clear(): void {
    this.#inOrder = [];
  }

  #place({ nodeId }: Confirmer): string {
    return `${nodeId > this.#self ? 0 : 1}${nodeId}`;
  }
}
