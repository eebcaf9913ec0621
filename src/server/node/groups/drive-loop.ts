/**
 * Drives every replica that has mail, once in a turn of the event loop, and then flushes for all of them together: what
 * many groups have to say to one peer leaves in one write, and what they have to store shares one fsync.
 */
import type { Driven } from '../../../cluster/replica/options.ts';
import type { Storage } from '../../../core/ports/storage.ts';
import type { Transport } from '../../../core/ports/transport.ts';

export interface DriveLoopOptions {
  readonly transport: Pick<Transport, 'flush'>;
  readonly storage: Pick<Storage, 'flush'>;
  /** Runs its callback after the I/O that is due now was taken in, so that one turn sees all of it. */
  readonly schedule: (turn: () => void) => void;
  /** A turn begins. What it throws is taken as a replica's. */
  readonly onTurn: () => void;
  /** Returns true if the error ended only one replica, so that the others can continue. */
  readonly contain: (error: unknown) => boolean;
  /** What a replica threw is not one replica's matter: a broken invariant, say. The node must stop. */
  readonly onFailure: (error: unknown) => void;
}

export class DriveLoop {
  readonly #options: DriveLoopOptions;
  readonly #turn = () => this.#run();
  readonly #beginning: Driven = { isWaiting: false, drive: () => this.#options.onTurn() };
  #waiting: Driven[] = [];
  #scheduled = false;
  #stopped = false;

  constructor(options: DriveLoopOptions) {
    this.#options = options;
  }

  /** `driven` has mail. Called while a turn runs, it is driven in the next one, unless it still has its turn in this one. */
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
      this.#drive(this.#beginning);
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
    // Messages leave first: the followers' fsyncs run while the leader's own does.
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
