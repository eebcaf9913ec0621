/**
 * Files that hold nothing that is needed of the log: a few are kept to be used again, the others removed. It does no harm that they are still there after a crash: a start
 * does not read those older than all that is needed, and finds no frame in the others.
 *
 * They go one at a time, off the event loop. Removing one takes 10 to 30 ms where the file system tells the disk of it, and with many groups a hundred are let go at once,
 * on all nodes in the same second: whoever stood still for that long would lose its leaderships.
 */
import fs from 'node:fs';
import type { Segment } from './segment.ts';

/** Files that are kept to be used again. */
const keptMax = 2;

export class UnusedSegments {
  readonly #kept: Segment[] = [];
  readonly #onFailure: (error: unknown) => void;
  #removed: Promise<void> = Promise.resolve();

  /** `onFailure` hears why a file could not be removed. */
  constructor(onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure;
  }

  /** `isUseful`: it may be used again. */
  add(segment: Segment, isUseful: boolean): void {
    segment.close();
    if (isUseful && this.#kept.length < keptMax) this.#kept.push(segment);
    else this.#remove(segment);
  }

  /** One to be used again, if any was kept. */
  take(): Segment | undefined {
    return this.#kept.pop();
  }

  removeKept(): void {
    for (const segment of this.#kept.splice(0)) this.#remove(segment);
  }

  /** Resolves once none waits to be removed any more. */
  settled(): Promise<void> {
    return this.#removed;
  }

  #remove({ path }: Segment): void {
    this.#removed = this.#removed.then(() => fs.promises.rm(path, { force: true })).catch(this.#onFailure);
  }
}
