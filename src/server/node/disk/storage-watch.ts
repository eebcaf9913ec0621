/**
 * Notices storage that fails without an error: files that are no longer where a restart looks for them, and a disk that
 * has stopped responding.
 *
 * The files are checked periodically and off the event loop, because a check per write would cost a round trip to the
 * thread pool. Writes are therefore acknowledged for up to one period after a loss.
 */
import type { Clock } from '../../../base/clock.ts';

export interface StorageWatchOptions {
  readonly dataDir: string;
  readonly clock: Pick<Clock, 'after'>;
}

export interface DiskStall {
  readonly stalledMs: number;
  /** The same for as long as the stall lasts, so that it is logged once. */
  readonly reason: string;
}

const periodMs = 500;

/**
 * How long each operation may take before the disk counts as stalled. LevelDB delays state batches for seconds on a
 * healthy disk while its compactions lag, and a check may queue for a thread.
 */
const operations = {
  log: { msMax: 3000, name: 'a write to the log' },
  check: { msMax: 10_000, name: 'a check of its files' },
  state: { msMax: 30_000, name: 'a write to the state' },
} as const;

type DiskOperation = keyof typeof operations;

export class StorageWatch {
  readonly #options: StorageWatchOptions;
  /** Counts periods instead of reading the clock, so that a paused process does not look like a stalled disk. */
  #periods = 0;
  /** The period in which each operation began. At most one of each kind is in flight. */
  readonly #begunIn: Record<DiskOperation, number | undefined> = { log: undefined, check: undefined, state: undefined };
  #cancel: (() => void) | undefined;

  constructor(options: StorageWatchOptions) {
    this.#options = options;
  }

  /** Runs `check` periodically, until it rejects or the watch is stopped. */
  start(check: () => Promise<void>, onLost: (error: unknown) => void): void {
    this.#cancel = this.#options.clock.after(periodMs, () => {
      this.#periods += 1;
      this.start(check, onLost);
      // A hung disk must not take more than one thread of the pool.
      if (this.#begunIn.check !== undefined) return;
      this.begun('check');
      check().then(
        () => this.ended('check'),
        (error: unknown) => {
          if (this.#cancel === undefined) return;
          this.stop();
          onLost(error);
        },
      );
    });
  }

  /** Call before storage closes, which deletes files. */
  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  begun(operation: DiskOperation): void {
    this.#begunIn[operation] = this.#periods;
  }

  ended(operation: DiskOperation): void {
    this.#begunIn[operation] = undefined;
  }

  /** Undefined while the disk responds. */
  stall(): DiskStall | undefined {
    for (const [operation, { msMax, name }] of Object.entries(operations)) {
      const stalledMs = (this.#periods - (this.#begunIn[operation as DiskOperation] ?? this.#periods)) * periodMs;
      if (stalledMs <= msMax) continue;
      const reason = `the disk of ${this.#options.dataDir} is not responding: ${name} has taken over ${msMax / 1000} s`;
      return { stalledMs, reason };
    }
    return undefined;
  }
}
