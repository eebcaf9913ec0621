import { assert } from '../../base/assert.ts';
import { type Scratch, writeU64 } from '../../base/bytes.ts';
import { appended, emptyList } from '../../base/lists.ts';
import type { Entry, LogIndex, LogReader, SnapshotPoint, Term } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { LogWrite } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../corruption.ts';
import type { Database, DatabaseBatch } from '../database.ts';
import { indexKey, keyPrefixBytes, RecordKind } from '../format/keys.ts';
import { decodeEntry, encodeEntry, encodeLogStart, type ChainedEntry, type LogStart } from '../format/records.ts';
import { putRecord } from '../format/sealing.ts';

/** An entry's position in the checksum chain. The next entry's record stores this checksum. */
export interface ChainPosition {
  readonly index: LogIndex;
  readonly term: Term;
  readonly checksum: number;
}

/** The entries of the batch being encoded, not yet in the database. Lookups are rare, so groups share one list. */
export class EntriesInBatch {
  #positions: (ChainPosition & { readonly partition: PartitionId })[] = [];

  /** Call when a new batch starts. */
  clear(): void {
    this.#positions = [];
  }

  add(partition: PartitionId, { index, term }: Entry, checksum: number): void {
    this.#positions.push({ partition, index, term, checksum });
  }

  /** If the batch has several entries at `index`, the last one has replaced the others. */
  find(partition: PartitionId, index: LogIndex): ChainPosition | undefined {
    return this.#positions.findLast((position) => position.index === index && position.partition === partition);
  }
}

/**
 * One group's Raft log. Writes pass through three stages, each in submission order: `queued` on submission, `encode`
 * when their batch is built, and `durable` after its fsync.
 *
 * Entries removed by an install, a truncation or a compaction are invisible from `queued` on. Appended entries are
 * visible only from `durable` on. Entries are read by key and never scanned, so no read has to skip tombstones.
 */
export class GroupLog implements LogReader {
  readonly #database: Database;
  readonly #partition: PartitionId;
  /** The index and term that precede the first readable entry. */
  #start: SnapshotPoint;
  /** The log start as of the last encoded write. */
  #encodedStart: LogStart;
  /** The last index after all queued writes. */
  #queuedLast: LogIndex;
  /** The last encoded entry and its checksum, which is signed so that V8 stores it inline as a small integer. */
  #encodedLast = 0 as LogIndex;
  #encodedChecksum = 0;
  readonly #inBatch: EntriesInBatch;
  /** The last entry that is durable and not removed by a pending truncation. */
  #readableLast: LogIndex;
  /** The first index of each truncation that is not durable yet, oldest first. */
  #truncations: LogIndex[] = emptyList();
  /** Installs that are not durable yet. Entries that become durable before them belong to the replaced log. */
  #installsWaiting = 0;

  constructor(options: {
    readonly database: Database;
    readonly partition: PartitionId;
    readonly start: LogStart;
    readonly last: ChainPosition;
    readonly inBatch: EntriesInBatch;
  }) {
    this.#database = options.database;
    this.#partition = options.partition;
    this.#inBatch = options.inBatch;
    const { firstIndex, previousTerm } = options.start;
    this.#start = { index: (firstIndex - 1) as LogIndex, term: previousTerm };
    this.#encodedStart = options.start;
    this.#encodedTo(options.last);
    this.#queuedLast = options.last.index;
    this.#readableLast = options.last.index;
  }

  firstIndex(): LogIndex {
    return (this.#start.index + 1) as LogIndex;
  }

  lastIndex(): LogIndex {
    return this.#readableLast;
  }

  term(index: LogIndex): Term | undefined {
    if (index === this.#start.index) return this.#start.term;
    if (index < this.#start.index || index > this.#readableLast) return undefined;
    return this.#read(index).entry.term;
  }

  entries(from: LogIndex, to: LogIndex, bytesMax: number): readonly Entry[] {
    assert(from > this.#start.index, () => `entry ${from} precedes the log's first entry, ${this.firstIndex()}`);
    const end = Math.min(to, this.#readableLast);
    const entries: Entry[] = [];
    let bytes = 0;
    let previous: ChainedEntry | undefined;
    for (let index = from; index <= end; index = (index + 1) as LogIndex) {
      const record = this.#read(index);
      if (previous !== undefined) checkChain(this.#partition, previous, record);
      bytes += record.entry.body.length;
      if (bytes > bytesMax && entries.length > 0) break;
      entries.push(record.entry);
      previous = record;
    }
    return entries;
  }

  /** Returns how many entries the write removes from the front of the log. */
  queued(write: LogWrite): number {
    let removed = 0;
    if (write.install !== undefined) {
      removed += this.#queuedLast - this.#start.index;
      this.#start = write.install;
      this.#queuedLast = write.install.index;
      this.#readableLast = write.install.index;
      this.#installsWaiting += 1;
    }
    if (write.truncateFrom !== undefined) {
      assert(write.truncateFrom > this.#start.index, 'a compacted entry cannot be truncated');
      this.#truncations = appended(this.#truncations, write.truncateFrom);
      this.#queuedLast = Math.min(this.#queuedLast, write.truncateFrom - 1) as LogIndex;
      // Hide them now: a batch in flight may delete or replace them before `durable` is called.
      this.#readableLast = Math.min(this.#readableLast, write.truncateFrom - 1) as LogIndex;
    }
    for (const entry of write.entries) {
      assert(entry.index === this.#queuedLast + 1, () => `entry ${entry.index} appended after ${this.#queuedLast}`);
      this.#queuedLast = entry.index;
    }
    const { compactThrough } = write;
    if (compactThrough === undefined || compactThrough <= this.#start.index) return removed;
    assert(compactThrough <= this.#readableLast, () => `the log ends before ${compactThrough}, where it is to begin`);
    removed += compactThrough - this.#start.index;
    const { index, term } = this.#read(compactThrough).entry;
    this.#start = { index, term };
    return removed;
  }

  /** Adds the install, the truncation and the entries to `batch`. Returns the bytes added. */
  encode(write: LogWrite, batch: DatabaseBatch, scratch: Scratch): number {
    let bytes = 0;
    if (write.install !== undefined) bytes += this.#install(write.install, batch, scratch);
    if (write.truncateFrom !== undefined) this.#truncate(write.truncateFrom, batch);
    for (const entry of write.entries) {
      const record = encodeEntry(scratch, this.#partition, entry, this.#encodedChecksum >>> 0);
      bytes += putRecord(batch, record);
      this.#encodedTo({ index: entry.index, term: entry.term, checksum: record.checksum });
      this.#inBatch.add(this.#partition, entry, record.checksum);
    }
    return bytes;
  }

  /** Adds the new log start to `batch` and deletes the entries before it. Returns the bytes added. */
  encodeCompaction(through: LogIndex, batch: DatabaseBatch, scratch: Scratch): number {
    if (through < this.#encodedStart.firstIndex) return 0;
    const previous = this.#positionAt(through);
    this.#delete(this.#encodedStart.firstIndex, through, batch);
    return this.#putStart(previous, batch, scratch);
  }

  /** The entries that the database will hold once the current batch is written. */
  storedEntries(): { readonly firstIndex: LogIndex; readonly lastIndex: LogIndex } {
    return { firstIndex: this.#encodedStart.firstIndex, lastIndex: this.#encodedLast };
  }

  durable(write: LogWrite): void {
    if (write.install !== undefined) this.#installsWaiting -= 1;
    if (write.truncateFrom !== undefined) {
      this.#truncations = this.#truncations.length > 1 ? this.#truncations.slice(1) : emptyList();
    }
    const last = write.entries.at(-1)?.index;
    if (last === undefined || this.#installsWaiting > 0) return;
    this.#readableLast = last;
    for (const from of this.#truncations) this.#readableLast = Math.min(this.#readableLast, from - 1) as LogIndex;
  }

  /** A snapshot restarts the chain: the next entry stores 0 as its predecessor's checksum, as entry 1 does. */
  #install({ index, term }: SnapshotPoint, batch: DatabaseBatch, scratch: Scratch): number {
    this.#delete(this.#encodedStart.firstIndex, this.#encodedLast, batch);
    const position = { index, term, checksum: 0 };
    this.#encodedTo(position);
    return this.#putStart(position, batch, scratch);
  }

  #putStart({ index, term, checksum }: ChainPosition, batch: DatabaseBatch, scratch: Scratch): number {
    const firstIndex = (index + 1) as LogIndex;
    this.#encodedStart = { firstIndex, previousTerm: term, previousChecksum: checksum };
    return putRecord(batch, encodeLogStart(scratch, this.#partition, this.#encodedStart));
  }

  #delete(from: LogIndex, to: LogIndex, batch: DatabaseBatch): void {
    const key = indexKey(this.#partition, RecordKind.logEntry, from);
    for (let index = from; index <= to; index = (index + 1) as LogIndex) {
      writeU64(key, index, keyPrefixBytes);
      batch.delete(key);
    }
  }

  #truncate(from: LogIndex, batch: DatabaseBatch): void {
    this.#delete(from, this.#encodedLast, batch);
    if (from > this.#encodedLast) return;
    this.#encodedTo(this.#positionAt((from - 1) as LogIndex));
  }

  #encodedTo({ index, checksum }: ChainPosition): void {
    this.#encodedLast = index;
    this.#encodedChecksum = checksum | 0;
  }

  #positionAt(index: LogIndex): ChainPosition {
    const { firstIndex, previousTerm: term, previousChecksum: checksum } = this.#encodedStart;
    if (index === firstIndex - 1) return { index, term, checksum };
    const inBatch = this.#inBatch.find(this.#partition, index);
    if (inBatch !== undefined) return inBatch;
    // No batch is in flight while one is encoded, so an entry that is not in this batch is in the database.
    const record = this.#read(index);
    return { index, term: record.entry.term, checksum: record.checksum };
  }

  #read(index: LogIndex): ChainedEntry {
    const key = indexKey(this.#partition, RecordKind.logEntry, index);
    const value = this.#database.get(key);
    if (value === undefined) {
      throw new StorageCorruption(`partition ${this.#partition}: log entry ${index} is missing`, this.#partition);
    }
    return decodeEntry(key, value);
  }
}

/** Each entry stores its predecessor's checksum, so a truncated entry that reappears breaks the chain. */
export function checkChain(partition: PartitionId, previous: ChainedEntry, next: ChainedEntry): void {
  const { index } = next.entry;
  if (index !== previous.entry.index + 1) {
    const missing = `log entries ${previous.entry.index + 1} to ${index - 1} are missing`;
    throw new StorageCorruption(`partition ${partition}: ${missing}`, partition);
  }
  if (next.previousChecksum !== previous.checksum || next.entry.term < previous.entry.term) {
    const broken = `log entry ${index} does not follow the stored entry ${index - 1}`;
    throw new StorageCorruption(`partition ${partition}: ${broken}`, partition);
  }
}
