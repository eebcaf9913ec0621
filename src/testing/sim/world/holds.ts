/**
 * The places inside a node where a fault can make work wait. Each is behind a port, so the server has no test code.
 * The waits of a split, of a follower that catches up and of a backup follow from these, because each waits for reads
 * or for the log.
 */
import { WriteAdmission, type WriteAdmissionOptions } from '../../../cluster/scheduler/write-admission.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { SimScheduler } from './scheduler.ts';

/** `log` and `state` are the batches of those databases. `reads` are scans and prefetches. */
export type Place = 'write queue' | 'log' | 'state' | 'reads';

export class Holds {
  readonly #scheduler: SimScheduler;
  readonly #endsAt = new Map<NodeId, Partial<Record<Place, number>>>();

  constructor(scheduler: SimScheduler) {
    this.#scheduler = scheduler;
  }

  hold(nodeId: NodeId, place: Place, durationMs: number): void {
    const endsAt = this.#scheduler.now() + Math.max(durationMs, this.leftMs(nodeId, place));
    this.#endsAt.set(nodeId, { ...this.#endsAt.get(nodeId), [place]: endsAt });
  }

  leftMs(nodeId: NodeId, place: Place): number {
    return Math.max(0, (this.#endsAt.get(nodeId)?.[place] ?? 0) - this.#scheduler.now());
  }
}

/** Reports that the disk takes no write while the write queue is held, so that even light writes wait there. */
export class HeldAdmission extends WriteAdmission {
  readonly #heldMs: (place: Place) => number;

  constructor(options: WriteAdmissionOptions, heldMs: (place: Place) => number) {
    super(options);
    this.#heldMs = heldMs;
  }

  override get inFlightMax(): number {
    return this.#heldMs('write queue') > 0 ? -Infinity : super.inFlightMax;
  }
}
