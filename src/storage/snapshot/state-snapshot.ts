import { assert } from '../../base/assert.ts';
import type { Scratch } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { SnapshotChunk, StateSnapshot, StoredConfiguration } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import type { DatabaseSnapshot } from '../database.ts';
import { areaCounts } from '../state/area-records.ts';
import { areaEnd, areaKey, successorKey, withinArea, type Area } from '../format/keys.ts';
import { readDurableState } from '../recovery.ts';
import { digestPrefix } from './prefix-digest.ts';
import type { SnapshotReaderOptions } from './reader-options.ts';
import { ChunkWriter } from './snapshot-chunk.ts';
import { StateScan } from '../state/state-scan.ts';

const readAhead = { atOnce: 1024, bulkBytes: 256 * 1024 };

/**
 * An open scan keeps every table that LevelDB compacts meanwhile, so one for a whole transfer, or for a pause in it, could
 * double the size of a busy database. The database snapshot alone keeps only the records that it needs.
 */
const scanMsMax = 250;

/**
 * A point-in-time snapshot of one partition's durable state. The machine state matches the values, because both are
 * written in the same batch and read from the same database snapshot. Consecutive reads share a scan. Only its
 * read-ahead is held here; the caller supplies the memory for each chunk.
 */
export class DurableSnapshot implements StateSnapshot {
  readonly machineState: MachineState;
  readonly configuration: StoredConfiguration | undefined;
  readonly #partition: PartitionId;
  readonly #area: Area;
  readonly #snapshot: DatabaseSnapshot;
  readonly #after: Clock['after'];
  readonly #onClose: (closed: Promise<void>) => void;
  readonly #onCorruption: (error: StorageCorruption) => void;
  #scan: StateScan | undefined;
  /** The last key that was taken from `#scan`, if any was. */
  #scannedThrough: Buffer | undefined;
  #isScanExpired = false;
  #cancelExpiry: () => void = () => undefined;
  /** Resolves once the earlier scans have closed. */
  #scansClosed = Promise.resolve();
  /** The number of records up to and including `#countedThrough`, whether they were sent once, twice or never. */
  #counted = 0;
  #countedThrough: Buffer | undefined;
  #closed = false;
  #reading = false;

  /** Throws a StorageCorruption if the machine state is corrupt. */
  constructor(options: SnapshotReaderOptions, after: Clock['after']) {
    const { snapshot, partition } = options;
    this.#snapshot = snapshot;
    this.#partition = partition;
    this.#after = after;
    this.#onClose = options.onClose;
    this.#onCorruption = options.onCorruption;
    const { machineState, area, configuration } = readDurableState(snapshot, partition);
    this.machineState = machineState;
    this.configuration = configuration;
    this.#area = area;
  }

  read(after: Uint8Array | undefined, bytesMax: number, memory: Scratch): Promise<SnapshotChunk> {
    return this.#alone(() => this.#read(after, new ChunkWriter(this.#partition, { bytesMax, memory })));
  }

  async digestThrough(last: Uint8Array, mayContinue: () => boolean): Promise<Uint8Array | undefined> {
    const range = { from: this.#keyAfter(undefined), to: this.#keyAfter(last) };
    const prefix = await this.#alone(() => digestPrefix(this.#snapshot, range, () => !this.#closed && mayContinue()));
    if (prefix?.last !== undefined && (this.#countedThrough?.compare(prefix.last) ?? -1) < 0) {
      // The next read need not count these records in another scan.
      this.#counted = prefix.records;
      this.#countedThrough = prefix.last;
    }
    return prefix?.digest;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#closeScan();
    this.#onClose(Promise.all([this.#scansClosed, this.#snapshot.close()]).then(() => undefined));
  }

  #closeScan(): void {
    this.#cancelExpiry();
    this.#isScanExpired = false;
    // A scan that fails has already failed its read.
    if (this.#scan !== undefined)
      this.#scansClosed = Promise.allSettled([this.#scansClosed, this.#scan.close()]).then(() => undefined);
    this.#scan = undefined;
  }

  #expireScan(): void {
    if (this.#reading) this.#isScanExpired = true;
    else this.#closeScan();
  }

  async #alone<T>(read: () => Promise<T>): Promise<T> {
    if (this.#closed) throw new Error('the snapshot is closed: open another one');
    assert(!this.#reading, 'one read at a time');
    this.#reading = true;
    try {
      return await read();
    } catch (error) {
      if (error instanceof StorageCorruption) this.#onCorruption(error);
      throw error;
    } finally {
      this.#reading = false;
      if (this.#isScanExpired) this.#closeScan();
    }
  }

  async #read(after: Uint8Array | undefined, chunk: ChunkWriter): Promise<SnapshotChunk> {
    const scan = await this.#scanAfter(after);
    let last: Buffer | undefined;
    for (;;) {
      const record = await scan.peek();
      if (this.#closed) throw new Error('the snapshot was closed during a read');
      if (record === undefined) return { records: chunk.finish(), last, done: true, total: this.#counted };
      const [key, value] = record;
      const name = withinArea(key);
      if (!chunk.hasSpace(name, value)) break;
      areaCounts(key, value);
      chunk.add(name, value, this.#area);
      scan.take();
      last = name;
      this.#scannedThrough = name;
      this.#count(name);
    }
    return { records: chunk.finish(), last, done: false };
  }

  #count(name: Buffer): void {
    if (this.#countedThrough !== undefined && this.#countedThrough.compare(name) >= 0) return;
    this.#counted += 1;
    this.#countedThrough = name;
  }

  /** A transfer can resume after records that an earlier snapshot of the same index has sent. */
  async #countThrough(last: Uint8Array): Promise<void> {
    if (this.#countedThrough !== undefined && this.#countedThrough.compare(last) >= 0) return;
    const range = { from: this.#keyAfter(this.#countedThrough), to: areaKey(this.#partition, this.#area, last) };
    for await (const chunk of this.#snapshot.scanChunks({ ...range, keysOnly: true })) {
      if (this.#closed) throw new Error('the snapshot was closed during a read');
      for (const [key] of chunk) this.#count(withinArea(key));
    }
  }

  #keyAfter(name: Uint8Array | undefined): Buffer {
    return areaKey(this.#partition, this.#area, name === undefined ? noKey : successorKey(name));
  }

  /**
   * Reuses the open scan and its read-ahead if the caller continues where the scan stands.
   *
   * Safety: a caller reads a chunk again if it was lost. A scan that has passed `after` would omit records.
   */
  async #scanAfter(after: Uint8Array | undefined): Promise<StateScan> {
    if (this.#scan !== undefined && after !== undefined && this.#scannedThrough?.equals(after) === true)
      return this.#scan;
    this.#closeScan();
    this.#scannedThrough = undefined;
    if (after !== undefined) await this.#countThrough(after);
    if (this.#closed) throw new Error('the snapshot was closed during a read');
    const from = this.#keyAfter(after);
    this.#scan = new StateScan(
      this.#snapshot.scanChunks({ from, to: areaEnd(this.#partition, this.#area), ...readAhead }),
    );
    this.#cancelExpiry = this.#after(scanMsMax, () => this.#expireScan());
    return this.#scan;
  }
}

const noKey = Buffer.alloc(0);
