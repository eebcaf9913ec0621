import { framesOf, recordHeaderBytes } from './frames.ts';
import type { BatchMemory } from './record-batch.ts';
import { endOfRecord, type RecordIndex } from './record-index.ts';
import type { Segment } from './segment.ts';

/** Iterates over a segment's live records: those that no later record has replaced or deleted. */
export class LiveRecords {
  readonly #bytes: Buffer;
  readonly #segment: Segment;
  readonly #index: RecordIndex;
  readonly #frames: ReturnType<typeof framesOf>;
  #at = 0;
  #frameEnd = 0;
  #isDone = false;

  constructor(bytes: Buffer, segment: Segment, index: RecordIndex) {
    this.#bytes = bytes;
    this.#segment = segment;
    this.#index = index;
    this.#frames = framesOf(bytes, segment.salt);
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  /** Copies the next records that are live now, until the batch has at least `bytes` bytes. */
  copyTo(batch: BatchMemory, bytes: number): void {
    while (batch.length < bytes && !this.#isDone) {
      if (this.#at === this.#frameEnd) this.#beginFrame();
      else this.#copyRecord(batch);
    }
  }

  #beginFrame(): void {
    const next = this.#frames.next();
    if (next.done === true) this.#isDone = true;
    else [this.#at, this.#frameEnd] = [next.value.from, next.value.to];
  }

  #copyRecord(batch: BatchMemory): void {
    const begin = this.#at;
    const keyAt = begin + recordHeaderBytes;
    const valueAt = keyAt + (this.#bytes[begin] ?? 0);
    this.#at = endOfRecord(valueAt, this.#bytes.readUInt32BE(begin + 1));
    const location = this.#index.find(this.#bytes.subarray(keyAt, valueAt));
    if (location?.segment !== this.#segment.number || location.at !== valueAt) return;
    const to = batch.take(this.#at - begin);
    this.#bytes.copy(batch.bytes, to, begin, this.#at);
  }
}
