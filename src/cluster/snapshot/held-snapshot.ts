import { assert } from '../../base/assert.ts';
import { asBuffer, type Scratch } from '../../base/bytes.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { StateSnapshot, StoredConfiguration } from '../../core/ports/storage.ts';
import type { PrefixDigest } from './snapshot-messages.ts';

/** A storage snapshot that stays open across transfer attempts. It is closed exactly once, and never during a read. */
export class HeldSnapshot {
  readonly #snapshot: StateSnapshot;
  #reading = false;
  #released = false;
  #prefix: PrefixDigest | undefined;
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

  read(after: Uint8Array | undefined, bytesMax: number, memory: Scratch): ReturnType<StateSnapshot['read']> {
    return this.#use(() => this.#snapshot.read(after, bytesMax, memory));
  }

  /** Undefined if the snapshot is released meanwhile. The result is kept, in case the attempt fails before it is sent. */
  async digestThrough(last: Uint8Array, onProgress: () => void): Promise<PrefixDigest | undefined> {
    if (this.#prefix !== undefined && asBuffer(this.#prefix.last).equals(last)) return this.#prefix;
    const mayContinue = (): boolean => {
      onProgress();
      return !this.#released;
    };
    const digest = await this.#use(() => this.#snapshot.digestThrough(last, mayContinue));
    this.#prefix = digest && { last, digest };
    return this.#prefix;
  }

  /** Closes the snapshot now, or after the read in flight. */
  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#closeIfDone();
  }

  async #use<T>(read: () => Promise<T>): Promise<T> {
    assert(
      !this.#reading && !this.#released,
      'a snapshot is read by one transfer, chunk after chunk, until it is released',
    );
    this.#reading = true;
    try {
      return await read();
    } finally {
      this.#reading = false;
      this.#closeIfDone();
    }
  }

  #closeIfDone(): void {
    if (this.#reading || !this.#released) return;
    this.#snapshot.close();
    this.#closed();
  }
}
