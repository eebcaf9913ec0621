/**
 * Drives every replica that has input, once per event loop turn, and then flushes for all of them together. The
 * messages of many groups to one peer thus leave in one write, and their log writes share one fsync.
 */
import type { Driven } from '../replica/options.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Transport } from '../../core/ports/transport.ts';

export interface DriveLoopOptions {
  readonly transport: Pick<Transport, 'flush'>;
  readonly storage: Pick<Storage, 'flush'>;
  /** Runs its callback after pending I/O has been processed, so that one turn sees all of it. */
  readonly schedule: (turn: () => void) => void;
  /** Called at the start of each turn. Its errors are handled like a replica's. */
  readonly onTurn: () => void;
  /** Returns true if the error ended only one replica, so that the others can continue. */
  readonly contain: (error: unknown) => boolean;
  /** Receives an error that is not confined to one replica, such as a broken invariant. The node must stop. */
  readonly onFailure: (error: unknown) => void;
}

export class DriveLoop {
  readonly #options: DriveLoopOptions;
  readonly #turn = () => this.#run();
  readonly #turnStart: Driven = { isWaiting: false, drive: () => this.#options.onTurn() };
  #waiting: Driven[] = [];
  #scheduled = false;
  #stopped = false;

  constructor(options: DriveLoopOptions) {
    this.#options = options;
  }

  /** Queues `driven`. During a turn it is queued for the next one, unless it is still to run in this one. */
  wake(driven: Driven): void {
    if (driven.isWaiting) return;
    driven.isWaiting = true;
    this.#waiting.push(driven);
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#options.schedule(this.#turn);
  }

  stop(): void {
    this.#stopped = true;
  }

  #run(): void {
    this.#scheduled = false;
    if (this.#stopped) return;
    try {
      this.#drive(this.#turnStart);
      const turn = this.#waiting;
      this.#waiting = [];
      for (const driven of turn) {
        driven.isWaiting = false;
        this.#drive(driven);
      }
    } catch (error) {
      this.#stopped = true;
      this.#options.onFailure(error);
      return;
    }
    // Messages leave first, so that the followers' fsyncs overlap with the leader's.
    this.#options.transport.flush();
    this.#options.storage.flush();
  }

  #drive(driven: Driven): void {
    try {
      driven.drive();
    } catch (error) {
      if (!this.#options.contain(error)) throw error;
    }
  }
}
