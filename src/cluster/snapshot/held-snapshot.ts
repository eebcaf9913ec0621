import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { StateSnapshot, StoredConfiguration } from '../../core/ports/storage.ts';

/** A storage snapshot that stays open across transfer attempts. It is closed exactly once, and never during a read. */
export class HeldSnapshot {
  readonly #snapshot: StateSnapshot;
  #reading = false;
  #released = false;
  #closed: () => void = () => undefined;
  /** Resolves once the storage snapshot is closed. */
  readonly closed: Promise<void>;
  /** Bytes of records that the receiver has staged. */
  bytesSent = 0;
  /** When the receiver last reported staged data, in monotonic ms. Undefined if there is nothing to resume. */
  stagedAt: number | undefined;

  constructor(snapshot: StateSnapshot) {
    this.#snapshot = snapshot;
    this.closed = new Promise((resolve) => (this.#closed = resolve));
  }

  get index(): LogIndex {
    return this.#snapshot.machineState.appliedIndex as LogIndex;
  }

  get machineState(): MachineState {
    return this.#snapshot.machineState;
  }

  get configuration(): StoredConfiguration | undefined {
    return this.#snapshot.configuration;
  }

  async read(after: Uint8Array | undefined, bytesMax: number, memory: Scratch): ReturnType<StateSnapshot['read']> {
    assert(
      !this.#reading && !this.#released,
      'a snapshot is read by one transfer, chunk after chunk, until it is released',
    );
    this.#reading = true;
    try {
      return await this.#snapshot.read(after, bytesMax, memory);
    } finally {
      this.#reading = false;
      this.#closeIfDone();
    }
  }

  /** Closes the snapshot now, or after the read in flight. */
  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#closeIfDone();
  }

  #closeIfDone(): void {
    if (this.#reading || !this.#released) return;
    this.#snapshot.close();
    this.#closed();
  }
}
