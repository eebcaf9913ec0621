import { assert } from '../../base/assert.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { ReadPart, StateDigest, StateReading, StateSlice } from '../../core/ports/storage.ts';
import type { SnapshotReaderOptions } from '../snapshot/reader-options.ts';
import { addCounts, areaCounts, describeCounts } from './area-records.ts';
import type { DatabaseSnapshot } from '../database.ts';
import { areaEnd, areaKey, successorKey, withinArea } from '../format/keys.ts';
import { nothingCounted, type AreaCounts } from '../format/record-family.ts';
import { readDurableState } from '../recovery.ts';
import { StateScan } from './state-scan.ts';
import { StateHasher, digestVersion } from './state-hasher.ts';

/** Computes the digest of one partition's durable state in one pass over a snapshot, holding only the read-ahead. */
export class DurableReading implements StateReading {
  readonly machineState: MachineState;
  readonly #snapshot: DatabaseSnapshot;
  readonly #onClose: (closed: Promise<void>) => void;
  readonly #scanFrom: (from: Uint8Array) => StateScan;
  readonly #hasher: StateHasher;
  #slice: StateSlice = { from: noKey, bytesMax: Infinity };
  #scan: StateScan | undefined;
  #resumeAt: Uint8Array | undefined;
  #counts: AreaCounts = nothingCounted;
  #records = 0;
  #bytes = 0;
  #reading = false;
  #done = false;
  #closed = false;

  /** Throws a StorageCorruption if the machine state is corrupt. */
  constructor({ snapshot, partition, onClose }: SnapshotReaderOptions) {
    this.#snapshot = snapshot;
    this.#onClose = onClose;
    const { machineState, area, configuration } = readDurableState(snapshot, partition);
    this.machineState = machineState;
    this.#hasher = new StateHasher(machineState, configuration);
    const to = areaEnd(partition, area);
    this.#scanFrom = (from) => new StateScan(snapshot.scanChunks({ from: areaKey(partition, area, from), to }));
  }

  restrict(slice: StateSlice): void {
    assert(this.#scan === undefined, 'a slice is chosen before the first read');
    this.#slice = slice;
  }

  async read(bytesMax: number): Promise<ReadPart> {
    if (this.#closed) throw new Error('the state reader is closed: open another one');
    assert(!this.#reading && !this.#done, 'one part is read after the other, up to the last');
    this.#reading = true;
    const before = this.#bytes;
    try {
      while (this.#bytes - before < bytesMax && (await this.#readOne())) continue;
    } finally {
      this.#reading = false;
    }
    return { bytes: this.#bytes - before, done: this.#done };
  }

  digest(): StateDigest {
    assert(this.#done, 'a state is summed up when all of it is read');
    return {
      version: digestVersion,
      sum: this.#hasher.finish(),
      records: this.#records,
      bytes: this.#bytes,
      miscounted: this.#miscounted(),
    };
  }

  resumeAt(): Uint8Array | undefined {
    return this.#resumeAt;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#onClose(Promise.all([this.#scan?.close(), this.#snapshot.close()]).then(() => undefined));
  }

  /** False at the end. */
  async #readOne(): Promise<boolean> {
    const scan = (this.#scan ??= this.#scanFrom(this.#slice.from));
    const record = await scan.peek();
    if (this.#closed) throw new Error('the state reader was closed before it finished');
    if (record === undefined) {
      this.#done = true;
      return false;
    }
    const [key, value] = record;
    this.#counts = addCounts(this.#counts, areaCounts(key, value));
    this.#hasher.add(key, value);
    scan.take();
    this.#records += 1;
    this.#bytes += key.length + value.length;
    if (this.#bytes < this.#slice.bytesMax) return true;
    this.#resumeAt = successorKey(withinArea(key));
    this.#done = true;
    return false;
  }

  /** Diagnostic only. Counters that are equally wrong on all replicas indicate no data loss. */
  #miscounted(): string | undefined {
    // The counters cover the whole state.
    if (this.#slice.from.length > 0 || this.#resumeAt !== undefined) return undefined;
    const [stored, recorded] = [describeCounts(this.#counts), describeCounts(this.machineState)];
    return stored === recorded ? undefined : `found ${stored}, but the machine state records ${recorded}`;
  }
}

const noKey = Buffer.alloc(0);
