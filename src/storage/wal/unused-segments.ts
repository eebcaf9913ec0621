/**
 * Obsolete segment files. A few are kept for recycling and the rest are deleted. Leftovers are harmless after a crash:
 * replay ignores files older than the oldest needed segment, and finds no frame in the others.
 *
 * Files are deleted one at a time, off the event loop. A delete takes 10 to 30 ms on file systems that discard blocks.
 * With many groups, a hundred files become obsolete at once on every node, and blocking that long would cost the node
 * its leaderships.
 */
import fs from 'node:fs';
import type { Segment } from './segment.ts';

/** Files kept for recycling. */
const keptMax = 2;

export class UnusedSegments {
  readonly #kept: Segment[] = [];
  readonly #onFailure: (error: unknown) => void;
  #removed: Promise<void> = Promise.resolve();

  /** `onFailure` is called if a file cannot be deleted. */
  constructor(onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure;
  }

  add(segment: Segment, isRecyclable: boolean): void {
    segment.close();
    if (isRecyclable && this.#kept.length < keptMax) this.#kept.push(segment);
    else this.#remove(segment);
  }

  take(): Segment | undefined {
    return this.#kept.pop();
  }

  removeKept(): void {
    for (const segment of this.#kept.splice(0)) this.#remove(segment);
  }

  /** Resolves once all queued deletes have finished. */
  settled(): Promise<void> {
    return this.#removed;
  }

  #remove({ path }: Segment): void {
    this.#removed = this.#removed.then(() => fs.promises.rm(path, { force: true })).catch(this.#onFailure);
  }
}
