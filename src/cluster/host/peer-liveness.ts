/** What this node knows about the availability of the other members. These are hints: safety never depends on them. */
import type { LiveMap } from '../map/live-map.ts';
import { memberNodes } from '../map/partition-map.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';

export interface PeerLivenessOptions {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly transport: Pick<Transport, 'connected' | 'linked'>;
}

export class PeerLiveness {
  readonly #transport: PeerLivenessOptions['transport'];
  #members: readonly NodeId[];
  readonly #gone = new Set<NodeId>();
  readonly #leaving = new Set<NodeId>();

  constructor({ nodeId, map, transport }: PeerLivenessOptions) {
    const otherMembers = (): NodeId[] =>
      memberNodes(map)
        .map((node) => node.nodeId)
        .filter((peer) => peer !== nodeId);
    this.#transport = transport;
    this.#members = otherMembers();
    map.onChange(() => {
      this.#members = otherMembers();
    });
  }

  /** All members except this node. */
  get members(): readonly NodeId[] {
    return this.#members;
  }

  /** Peers that refused the last connection attempt, so their process is gone. */
  get gone(): ReadonlySet<NodeId> {
    return this.#gone;
  }

  /** Peers that have announced their shutdown. They get no requests and no leaderships. */
  get leaving(): ReadonlySet<NodeId> {
    return this.#leaving;
  }

  /** The members whose link fails in either direction. An overdue link causes no event, so this must be polled. */
  disconnected(): readonly NodeId[] {
    return this.#members.filter((peer) => !this.#transport.linked(peer));
  }

  areAllConnected(): boolean {
    return this.#members.every((peer) => this.#transport.connected(peer));
  }

  markGone(peer: NodeId): void {
    this.#gone.add(peer);
  }

  connectionChanged(peer: NodeId): void {
    if (this.#transport.connected(peer)) this.#gone.delete(peer);
  }

  markLeaving(peer: NodeId): void {
    this.#leaving.add(peer);
  }

  markRestarted(peer: NodeId): void {
    this.#leaving.delete(peer);
  }
}
