/**
 * The in-memory index of the write-ahead log: the location of each key's newest version. A get takes at most one read.
 * Most keys are numbered, like log entries, and each group has only a few others.
 */
import { readU32, readU64 } from '../../base/bytes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { lowest } from '../binary-search.ts';
import { indexKey, indexKeyBytes, keyPrefixBytes, writeKeyPrefix, type RecordKind } from '../format/keys.ts';
import { recordHeaderBytes } from './frames.ts';
import { IndexRun, type ValueLocation } from './index-run.ts';

export interface WalKeyRange {
  readonly from: Buffer;
  readonly to: Buffer;
}

/** A byte range of a segment that holds complete records. */
export interface SegmentExtent {
  readonly segment: number;
  readonly from: number;
  readonly to: number;
}

/** A single record under its key, or a run under its key prefix. No other key sorts between two keys of a run. */
interface KeyGroup {
  readonly key: Buffer;
  readonly run?: IndexRun;
}

export class RecordIndex {
  /** Keyed by partition and kind, packed into one number that sorts as their bytes do. */
  readonly #runs = new Map<number, IndexRun>();
  /** Keyed by Latin-1 strings, which sort as their bytes do. */
  readonly #single = new Map<string, ValueLocation>();
  /** Built on demand and dropped by any write. Ranges are read during recovery, when nothing is written. */
  #sorted: readonly KeyGroup[] | undefined;
  readonly #onLiveBytes: (segment: number, bytes: number) => void;

  /** `onLiveBytes` receives each change in a segment's live bytes, negative for a decrease. */
  constructor(onLiveBytes: (segment: number, bytes: number) => void) {
    this.#onLiveBytes = onLiveBytes;
  }

  /** Indexes the records, which replace earlier ones with the same keys. */
  apply(bytes: Buffer, { segment, from, to }: SegmentExtent): void {
    this.#sorted = undefined;
    let written = 0;
    for (let at = from; at < to;) {
      const keyAt = at + recordHeaderBytes;
      const valueAt = keyAt + (bytes[at] ?? 0);
      const length = readU32(bytes, at + 1);
      const location = length === 0 ? undefined : { segment, at: valueAt, bytes: length - 1 };
      if (valueAt - keyAt === indexKeyBytes) this.#setNumbered(bytes, keyAt, location);
      else this.#setSingle(bytes.toString('latin1', keyAt, valueAt), location);
      const end = endOfRecord(valueAt, length);
      if (location !== undefined) written += end - at;
      at = end;
    }
    if (written > 0) this.#onLiveBytes(segment, written);
  }

  find(key: Buffer): ValueLocation | undefined {
    if (key.length !== indexKeyBytes) return this.#single.get(key.toString('latin1'));
    return this.#runs.get(runOf(key, 0))?.find(readU64(key, keyPrefixBytes));
  }

  /** The total size of the values with from <= key <= to. */
  bytes(range: WalKeyRange): number {
    let sum = 0;
    for (const { key, run } of this.#groups(range, false)) {
      if (run === undefined) sum += this.#single.get(key.toString('latin1'))?.bytes ?? 0;
      else {
        const [begin, end] = within(key, run, range);
        for (let index = begin; index < end; index += 1) sum += run.bytesOf(index);
      }
    }
    return sum;
  }

  /** The keys with from <= key <= to, in ascending or descending order. */
  *keys(range: WalKeyRange, backwards: boolean): Generator<Buffer> {
    for (const { key, run } of this.#groups(range, backwards)) {
      if (run === undefined) yield key;
      else yield* keysOfRun(key, run, range, backwards);
    }
  }

  /** The groups that may have a key in the range. */
  *#groups({ from, to }: WalKeyRange, backwards: boolean): Generator<KeyGroup> {
    const sorted = (this.#sorted ??= this.#sort());
    const prefix = from.subarray(0, keyPrefixBytes);
    const begin = lowest(0, sorted.length, (at) => (sorted[at] as KeyGroup).key.compare(prefix) >= 0);
    const end = lowest(begin, sorted.length, (at) => (sorted[at] as KeyGroup).key.compare(to) > 0);
    for (let step = 0; step < end - begin; step += 1) {
      const group = sorted[backwards ? end - 1 - step : begin + step] as KeyGroup;
      if (group.run !== undefined || group.key.compare(from) >= 0) yield group;
    }
  }

  #sort(): readonly KeyGroup[] {
    const single = [...this.#single.keys()].map((key) => ({ key: Buffer.from(key, 'latin1') }));
    const runs = [...this.#runs].map(([id, run]) => ({ key: prefixOf(id), run }));
    return [...single, ...runs].sort((one, other) => one.key.compare(other.key));
  }

  #setNumbered(bytes: Buffer, keyAt: number, location: ValueLocation | undefined): void {
    const id = runOf(bytes, keyAt);
    const index = readU64(bytes, keyAt + keyPrefixBytes);
    let run = this.#runs.get(id);
    if (run === undefined) this.#runs.set(id, (run = new IndexRun()));
    this.#replaced(indexKeyBytes, run.find(index));
    if (location !== undefined) run.put(index, location);
    else {
      run.delete(index);
      if (run.size === 0) this.#runs.delete(id);
    }
  }

  #setSingle(key: string, location: ValueLocation | undefined): void {
    this.#replaced(key.length, this.#single.get(key));
    if (location === undefined) this.#single.delete(key);
    else this.#single.set(key, location);
  }

  #replaced(keyBytes: number, before: ValueLocation | undefined): void {
    if (before !== undefined) this.#onLiveBytes(before.segment, -recordHeaderBytes - keyBytes - before.bytes);
  }
}

/** `length` is the stored field: the value's length + 1, or 0 for a delete. */
export function endOfRecord(valueAt: number, length: number): number {
  return length === 0 ? valueAt : valueAt + length - 1;
}

function runOf(bytes: Buffer, keyAt: number): number {
  return readU32(bytes, keyAt) * 256 + (bytes[keyAt + keyPrefixBytes - 1] ?? 0);
}

function prefixOf(run: number): Buffer {
  const prefix = Buffer.alloc(keyPrefixBytes);
  writeKeyPrefix(prefix, Math.floor(run / 256) as PartitionId, (run % 256) as RecordKind);
  return prefix;
}

function* keysOfRun(prefix: Buffer, run: IndexRun, range: WalKeyRange, backwards: boolean): Generator<Buffer> {
  const [begin, end] = within(prefix, run, range);
  for (let step = 0; step < end - begin; step += 1) {
    const index = backwards ? end - 1 - step : begin + step;
    if (run.find(index) !== undefined) yield keyOf(prefix, index);
  }
}

function keyOf(prefix: Buffer, index: number): Buffer {
  return indexKey(readU32(prefix, 0) as PartitionId, prefix[keyPrefixBytes - 1] as RecordKind, index);
}

/** The run's indexes within the range, as a half-open interval. */
function within(
  prefix: Buffer,
  { first = 0, last = -1 }: IndexRun,
  { from, to }: WalKeyRange,
): [begin: number, end: number] {
  const begin = lowest(first, last + 1, (index) => keyOf(prefix, index).compare(from) >= 0);
  return [begin, lowest(begin, last + 1, (index) => keyOf(prefix, index).compare(to) > 0)];
}
