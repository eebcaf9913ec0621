/**
 * Compares a peer's stall or lost leadership with this node's own troubles, so that nodes that are equally busy do not
 * penalize each other. One hiccup of this node does not hide a peer that keeps failing.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';

const recentMs = 60_000;
/** The pauses of nodes on one overloaded machine differ by about this factor. */
const similarFactor = 4;

export class OwnIncidents {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** This node's recent pauses, oldest first. Each takes time, which bounds their number. */
  #pauses: { readonly at: number; readonly ms: number }[] = [];
  /** The peers that have not reported an incident since this node's last one. */
  #unmatched = new Set<NodeId>();
  #incidentAt = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  paused(ms: number): void {
    const now = this.#clock.monotonicMs();
    this.#pauses = [...this.#pauses.filter(({ at }) => now < at + recentMs), { at: now, ms }];
  }

  /** Each incident of this node offsets one of each peer. */
  recordIncident(peers: readonly NodeId[]): void {
    this.#incidentAt = this.#clock.monotonicMs();
    this.#unmatched = new Set(peers);
  }

  /** Call once for each incident that a peer reports. Two pauses of similar length here offset any number of them. */
  offsets(peer: NodeId, pauseMs: number): boolean {
    const now = this.#clock.monotonicMs();
    if (this.#unmatched.delete(peer) && now < this.#incidentAt + recentMs) return true;
    return this.#pauses.filter(({ at, ms }) => now < at + recentMs && similarFactor * ms >= pauseMs).length >= 2;
  }
}
