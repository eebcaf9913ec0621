/** The followers whose nodes can confirm a leader's reads by term stamp. See `term-stamps.ts`. */
import { isNearer, nearest, nearestFirst } from '../../base/round-trips.ts';
import type { ReplicaId } from '../../core/raft/types.ts';
import type { NodeId } from '../../core/ports/ids.ts';

/** A node's term stamp at some time after a read began. */
export interface PeerStamp {
  readonly nodeId: NodeId;
  readonly termStamp: number;
}

/** A follower, and the term stamp that its node had when the follower last responded in this leader's term. */
export interface Confirmer {
  readonly replicaId: ReplicaId;
  readonly nodeId: NodeId;
  readonly termStamp: number;
}

export class Confirmers {
  readonly #self: NodeId;
  readonly #roundTripMs: (confirmer: Confirmer) => number;
  #inOrder: readonly Confirmer[] = [];

  constructor(self: NodeId, roundTripMs: (nodeId: NodeId) => number | undefined) {
    this.#self = self;
    this.#roundTripMs = ({ nodeId }) => roundTripMs(nodeId) ?? Infinity;
  }

  /** Starts at the next node by name. All groups led here thus ask the same peer, and all nodes are asked equally. */
  get inOrder(): readonly Confirmer[] {
    return this.#inOrder;
  }

  /** Keeps that order among equals. It runs for every read, so it copies nothing if the first is the nearest. */
  byDistance(): readonly Confirmer[] {
    const [first] = this.#inOrder;
    const firstMs = first && this.#roundTripMs(first);
    const hasNearer = this.#inOrder.some((other) => other !== first && isNearer(this.#roundTripMs(other), firstMs));
    return hasNearer ? nearestFirst(this.#inOrder, this.#roundTripMs) : this.#inOrder;
  }

  /** The followers that are clearly farther away than another, or disconnected. */
  distant(): readonly ReplicaId[] {
    const near = nearest(this.#inOrder, this.#roundTripMs);
    return this.#inOrder.filter((one) => !near.includes(one)).map(({ replicaId }) => replicaId);
  }

  /** A replica never moves, so all its stamps come from one node. A stamp of 0 means none. */
  heard(confirmer: Confirmer): void {
    const { replicaId: id, nodeId: node, termStamp: stamp } = confirmer;
    // The usual case: nothing has changed.
    if (this.#inOrder.some((one) => one.replicaId === id && one.nodeId === node && one.termStamp === stamp)) return;
    const others = this.#inOrder.filter(({ replicaId }) => replicaId !== confirmer.replicaId);
    const known = confirmer.termStamp === 0 ? others : [...others, confirmer];
    this.#inOrder = known.toSorted((one, other) => (this.#sortKey(one) < this.#sortKey(other) ? -1 : 1));
  }

  /** The node has restarted, so its stamps are no longer valid. */
  forget(nodeId: NodeId): void {
    this.#inOrder = this.#inOrder.filter((confirmer) => confirmer.nodeId !== nodeId);
  }

  /** A stamp is valid only for the leadership that received it. */
  clear(): void {
    this.#inOrder = [];
  }

  #sortKey({ nodeId }: Confirmer): string {
    return `${nodeId > this.#self ? 0 : 1}${nodeId}`;
  }
}
