/** The places inside a node where a fault can make work wait. Each is behind a port. */
import type { Clock } from '../../../../src/base/clock.ts';
import type { HoldWrite, WriteStage } from '../../../../src/cluster/replica/write/pipeline.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { SimScheduler } from './scheduler.ts';

/** `log` and `state` are the batches of those databases. `reads` are scans and prefetches. */
export type Place = WriteStage | 'log' | 'state' | 'reads';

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

/** Keeps the writes that reach a held stage of one node, and resumes them in their order of arrival. */
export function writeHolder(clock: Pick<Clock, 'after'>, heldMs: (place: Place) => number): HoldWrite {
  const waiting = new Map<WriteStage, (() => void)[]>();
  return (stage, resume) => {
    if (waiting.get(stage)?.push(resume) !== undefined) return true;
    if (heldMs(stage) === 0) return false;
    const writes = [resume];
    waiting.set(stage, writes);
    clock.after(Math.ceil(heldMs(stage)), () => {
      waiting.delete(stage);
      for (const resumeWrite of writes) resumeWrite();
    });
    return true;
  };
}
