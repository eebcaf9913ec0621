/**
 * The database of Raft's records: batches are appended to files, and where the newest version of each record lies is known in memory. What is in a log is
 * written once, read hardly ever, and deleted from its front. A tree of sorted tables would write all of it two times more, and while it merges hold up those who wait for
 * an fsync. (After Bitcask, and after Raft Engine, which took the place of RocksDB for the same purpose in TiKV.)
 *
 * Safety: an older version of a record, or one that was deleted, must not come back. A segment goes only once a later, durable frame has said that it is not needed, and the oldest ones go
 * first: so what replaced or deleted a record is never gone before it.
 */
import { viewOf, writeBytes } from '../../base/bytes.ts';
import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import { assert } from '../../base/assert.ts';
import type { StorageConfig } from '../../config/config.ts';
import { readFailure, StorageDamage } from '../damage.ts';
import { prepareDirectory } from '../directory/data-directory.ts';
import type { Database, DatabaseBatch, DatabaseRecord, ScanRange } from '../database.ts';
import { giveBackMemory, takeMemory } from './aligned-memory.ts';
import { AliveRecords } from './alive-records.ts';
import { frameHeaderBytes, sealFrame, wholeBlocks } from './frames.ts';
import { BatchMemory, RecordBatch } from './record-batch.ts';
import { RecordIndex, type Records } from './record-index.ts';
import { replay } from './replay.ts';
import { Segment, segmentNumberMax } from './segment.ts';
import { SyncedFile } from './synced-file.ts';
import { UnusedSegments } from './unused-segments.ts';

export interface WriteAheadLogOptions {
  readonly directory: string;
  readonly config: Pick<StorageConfig, 'sync' | 'logSegmentBytes' | 'logUnusedBytesMax'>;
  /** False: there was a log, which must not be replaced by an empty one. */
  readonly mayCreate: boolean;
}

/** Where the next frame goes. */
interface Head {
  readonly segment: Segment;
  readonly file: SyncedFile;
  readonly memory: Buffer;
  end: number;
}

type Prepared = Pick<Head, 'segment' | 'file'>;

/** What is alive in old segments is written anew in frames of about so much: nobody waits long behind one. */
const movedBytes = 256 * 1024;
const pieceRecords = 64;
/** Hardly anything is read soon after it was written. So the index is told of frames together: what it has of a group is fetched once for several entries. */
const unindexedBytesMax = 512 * 1024;

/** Fails with a DataDirectoryError or a StorageDamage. */
export async function openWriteAheadLog(options: WriteAheadLogOptions): Promise<WriteAheadLog> {
  prepareDirectory(options.directory);
  const log = new WriteAheadLog(options);
  await log.open();
  return log;
}

export class WriteAheadLog implements Database {
  readonly #options: WriteAheadLogOptions;
  /** In the order of their numbers; the last one is written to. */
  readonly #segments = new Map<number, Segment>();
  /** Up to date only behind `#bringUpIndex`. */
  readonly #index: RecordIndex;
  /** Frames that it does not know yet, in their order: all of the segment that is written to. */
  #unindexed: Records[] = [];
  #unindexedBytes = 0;
  #aliveBytes = 0;
  #fileBytes = 0;
  readonly #unused = new UnusedSegments((error) => void this.#refuseWrites(error));
  #newestSegment = 0;
  #lastFrame = 0;
  #head: Head | undefined;
  /** What the head was before: its memory is still read from. */
  #previous: Segment | undefined;
  #next: Promise<Prepared> | undefined;
  /** Frames are written one after the other. */
  #written: Promise<void> = Promise.resolve();
  /** Those under way, and those that wait for them; one that has failed counts for good. */
  #unwritten = 0;
  #memory: BatchMemory | undefined;
  #tidying: Promise<void> | undefined;
  #isLow = false;
  #closed = false;

  constructor(options: WriteAheadLogOptions) {
    this.#options = options;
    this.#index = new RecordIndex((number, bytes) => {
      const segment = this.#segments.get(number);
      assert(segment !== undefined, () => `segment ${number} holds a record and is not there`);
      segment.aliveBytes += bytes;
      this.#aliveBytes += bytes;
    });
  }

  /** Reads what is stored. To be called once, before all else. */
  async open(): Promise<void> {
    const { directory, config, mayCreate } = this.#options;
    const found = await replay(directory, this.#index, (segment) => this.#add(segment));
    if (found.lastNumber === 0 && !mayCreate)
      throw new StorageDamage(`${directory} no longer contains a write-ahead log`);
    // Where writes are synced in a second step, a process that was killed between the two has left its last batch in the system's cache alone. What follows relies on it.
    const newest = found.segments.at(-1);
    if (config.sync && newest !== undefined) await sync(newest.path);
    this.#lastFrame = found.lastNumber;
    this.#newestSegment = Math.max(0, ...[...found.segments, ...found.unused].map(({ number }) => number));
    for (const segment of found.unused) this.#unuse(segment);
    await this.#turnTo(0);
  }

  batch(): DatabaseBatch {
    const memory = this.#memory ?? new BatchMemory();
    this.#memory = undefined;
    return new RecordBatch(memory, (filled) => this.#append(() => filled));
  }

  get(key: Buffer): Buffer | undefined {
    this.#bringUpIndex();
    const place = this.#index.find(key);
    return place && this.#segments.get(place.segment)?.read(place.at, place.bytes);
  }

  async *scan(range: ScanRange): AsyncGenerator<DatabaseRecord> {
    for await (const piece of this.scanPieces(range)) yield* piece;
  }

  async *scanPieces({ from, to, reverse = false, limit = Infinity }: ScanRange): AsyncGenerator<DatabaseRecord[]> {
    let piece: DatabaseRecord[] = [];
    let left = limit;
    this.#bringUpIndex();
    for (const key of this.#index.keys({ from, to }, reverse)) {
      if (left === 0) break;
      left -= 1;
      const value = this.get(key);
      assert(value !== undefined, 'nothing is deleted while the log is scanned');
      piece.push([key, value]);
      if (piece.length < pieceRecords) continue;
      yield piece;
      piece = [];
    }
    if (piece.length > 0) yield piece;
  }

  async approximateBytes(from: Buffer, to: Buffer): Promise<number> {
    this.#bringUpIndex();
    return this.#index.bytes({ from, to });
  }

  /** Whether the disk has little room left: then what is not needed goes without delay. */
  hurry(isLow: boolean): void {
    this.#isLow = isLow;
    if (!isLow) return;
    this.#bringUpIndex();
    this.#unused.removeKept();
    this.#maybeTidy();
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#tidying;
    // Whoever waited for what could not be written was told so.
    await this.#written.catch(() => undefined);
    await this.#unused.settled();
    const prepared = await this.#next?.catch(() => undefined);
    await prepared?.file.close();
    if (prepared !== undefined) fs.rmSync(prepared.segment.path, { force: true });
    await this.#head?.file.close();
    for (const segment of this.#segments.values()) segment.close();
    for (const segment of [this.#head?.segment, this.#previous]) if (segment !== undefined) forget(segment);
  }

  /** `fill` says what is to be written when all before it is durable. */
  #append(fill: () => BatchMemory): Promise<void> {
    // After a failure nothing is written any more: the next frame would stand behind one of which nothing is known.
    this.#written = this.#unwritten === 0 ? this.#write(fill) : this.#written.then(() => this.#write(fill));
    this.#unwritten += 1;
    this.#written.catch(() => undefined);
    return this.#written;
  }

  async #write(fill: () => BatchMemory): Promise<void> {
    const records = fill();
    const recordBytes = records.length;
    const frameBytes = wholeBlocks(frameHeaderBytes + recordBytes);
    const head = this.#headWithRoom(frameBytes) ?? (await this.#turnTo(frameBytes));
    const { segment, file, memory, end: at } = head;
    const from = at + frameHeaderBytes;
    writeBytes(memory, viewOf(records.bytes, 0, recordBytes), from);
    records.clear();
    this.#memory ??= records;
    const number = this.#lastFrame + 1;
    const oldestSegment = this.#oldestAlive().number;
    const end = sealFrame(memory, { at, recordBytes, salt: segment.salt }, { number, oldestSegment });
    await file.write(memory, at, end);
    this.#lastFrame = number;
    head.end = end;
    this.#unindexed.push({ segment: segment.number, from, to: from + recordBytes });
    this.#unindexedBytes += recordBytes;
    if (this.#isLow || this.#unindexedBytes > unindexedBytesMax) this.#bringUpIndex();
    this.#dropBefore(oldestSegment);
    this.#unwritten -= 1;
    this.#maybeTidy();
  }

  /**
   * Until then a segment may seem to hold what was replaced since, and is kept longer. None can seem to hold less than it does: what is not counted yet lies in the one that is written
   * to, which is always kept.
   */
  #bringUpIndex(): void {
    const memory = this.#head?.memory;
    if (memory === undefined || this.#unindexed.length === 0) return;
    for (const records of this.#unindexed) this.#index.apply(memory, records);
    this.#unindexed = [];
    this.#unindexedBytes = 0;
  }

  #headWithRoom(frameBytes: number): Head | undefined {
    const head = this.#head;
    return head !== undefined && head.end + frameBytes <= head.memory.length ? head : undefined;
  }

  /** Goes on in a new segment, whose first frame has so many bytes. */
  async #turnTo(frameBytes: number): Promise<Head> {
    const { logSegmentBytes } = this.#options.config;
    const bytes = Math.max(logSegmentBytes, frameBytes);
    let next = await (this.#next ?? this.#prepare(logSegmentBytes));
    if (bytes > logSegmentBytes) {
      await next.file.close();
      this.#unuse(next.segment);
      next = await this.#prepare(bytes);
    }
    this.#bringUpIndex();
    const before = this.#head;
    const { segment } = next;
    segment.memory = takeMemory(bytes);
    this.#head = { ...next, memory: segment.memory, end: 0 };
    this.#add(segment);
    this.#next = this.#prepare(logSegmentBytes);
    // Whoever needs it hears why it is not there.
    this.#next.catch(() => undefined);
    if (before !== undefined) {
      await before.file.close();
      if (this.#previous !== undefined) forget(this.#previous);
      this.#previous = before.segment;
    }
    return this.#head;
  }

  /** The next segment, with its name on the disk before anything is in it. */
  async #prepare(bytes: number): Promise<Prepared> {
    const { directory, config } = this.#options;
    this.#newestSegment += 1;
    assert(this.#newestSegment <= segmentNumberMax, 'the numbers of segments last for ever');
    const segment = new Segment(directory, { number: this.#newestSegment, salt: randomInt(2 ** 32) }, bytes);
    const reused = bytes === config.logSegmentBytes ? this.#unused.take() : undefined;
    if (reused !== undefined) await fs.promises.rename(reused.path, segment.path);
    const file = await SyncedFile.open({ path: segment.path, sync: config.sync, roomEnd: wholeBlocks(bytes) });
    await sync(directory);
    return { segment, file };
  }

  #add(segment: Segment): void {
    this.#segments.set(segment.number, segment);
    this.#fileBytes += segment.fileBytes;
  }

  #oldestAlive(): Segment {
    let newest: Segment | undefined;
    for (const segment of this.#segments.values()) {
      if (segment.aliveBytes > 0) return segment;
      newest = segment;
    }
    assert(newest !== undefined, 'the segment that is written to is there');
    return newest;
  }

  /** A durable frame has said that they are not needed. */
  #dropBefore(oldest: number): void {
    for (const segment of this.#segments.values()) {
      if (segment.number >= oldest) return;
      this.#segments.delete(segment.number);
      this.#fileBytes -= segment.fileBytes;
      if (segment === this.#previous) this.#previous = undefined;
      forget(segment);
      this.#unuse(segment);
    }
  }

  #unuse(segment: Segment): void {
    this.#unused.add(segment, !this.#isLow && segment.fileBytes <= this.#options.config.logSegmentBytes);
  }

  /** Whether files take too much beside what is alive: at least as much as that, so that each byte that is moved makes room for another. */
  #isWasteful(): boolean {
    const { logSegmentBytes, logUnusedBytesMax } = this.#options.config;
    const bytesMax = Math.max(this.#aliveBytes, this.#isLow ? logSegmentBytes : logUnusedBytesMax);
    if (this.#closed || this.#oldestAlive() === this.#head?.segment) return false;
    return this.#fileBytes - this.#aliveBytes > bytesMax;
  }

  #maybeTidy(): void {
    if (this.#tidying !== undefined || !this.#isWasteful()) return;
    this.#tidying = this.#tidy()
      // Of damage whoever writes next hears, as of a write that failed. What else went wrong is tried again behind that.
      .catch((error: unknown) => (error instanceof StorageDamage ? this.#refuseWrites(error) : undefined))
      .catch(() => undefined)
      .finally(() => (this.#tidying = undefined));
  }

  /** Writes anew what is alive in the oldest segments, so that they can go. */
  async #tidy(): Promise<void> {
    while (this.#isWasteful()) {
      const oldest = this.#oldestAlive();
      const records = new AliveRecords(await readAlive(oldest), oldest, this.#index);
      while (!records.isDone && !this.#closed) {
        // In its turn: what is alive then is older than all that is written behind it.
        await this.#append(() => {
          this.#bringUpIndex();
          const batch = new BatchMemory();
          records.copyTo(batch, movedBytes);
          return batch;
        });
      }
      this.#bringUpIndex();
      if (records.isDone && oldest.aliveBytes > 0) {
        throw new StorageDamage(`${oldest.path} has lost ${oldest.aliveBytes} bytes of live records`);
      }
    }
    // Says that they are not needed.
    await this.#append(() => new BatchMemory());
  }

  #refuseWrites(reason: unknown): Promise<void> {
    return this.#append(() => {
      throw reason;
    });
  }
}

/** All of a segment's file. Fails with a StorageDamage where that is lost while something in it is needed: else it may be in use again, under another name. */
async function readAlive(segment: Segment): Promise<Buffer> {
  try {
    return await fs.promises.readFile(segment.path);
  } catch (error) {
    throw segment.aliveBytes > 0 ? readFailure(segment.path, error) : error;
  }
}

/** It is read from the disk from now on. */
function forget(segment: Segment): void {
  if (segment.memory !== undefined) giveBackMemory(segment.memory);
  segment.memory = undefined;
}

/** A file, or the names in a directory. */
async function sync(path: string): Promise<void> {
  const handle = await fs.promises.open(path, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
