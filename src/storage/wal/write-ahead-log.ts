/**
 * The default store for Raft records: append-only segment files with an in-memory index. Log entries are written once,
 * rarely read, and deleted from the front. An LSM tree would write each of them twice more, and its compactions would
 * delay fsyncs. The design follows Bitcask, and Raft Engine, which replaced RocksDB for this purpose in TiKV.
 *
 * Safety: an overwritten or deleted record must never reappear in a replay. A segment is dropped only after a later
 * durable frame has declared it obsolete, and segments become obsolete oldest first. The record that replaced or
 * deleted another therefore never disappears before it.
 */
import { randomInt } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { canSyncDirectories, syncOpenFlags } from '../../base/platform.ts';
import { assert } from '../../base/assert.ts';
import type { StorageConfig } from '../../config/config.ts';
import { readFailure, StorageCorruption } from '../corruption.ts';
import { prepareDirectory } from '../directory/data-directory.ts';
import { FileLost, PinnedFile, unlessMissing } from '../directory/pinned-file.ts';
import type { Database, DatabaseBatch, DatabaseRecord, ScanRange } from '../database.ts';
import type { ReclaimSteps } from '../reclaim-schedule.ts';
import { releaseAlignedMemory, acquireAlignedMemory } from './aligned-memory.ts';
import { LiveRecords } from './live-records.ts';
import { frameHeaderBytes, sealFrame, wholeBlocks } from './frames.ts';
import { BatchMemory, RecordBatch } from './record-batch.ts';
import { RecordIndex, type SegmentExtent } from './record-index.ts';
import { replay } from './replay.ts';
import { Segment, segmentNumberMax } from './segment.ts';
import { SyncedFile } from './synced-file.ts';
import { UnusedSegments } from './unused-segments.ts';
import { giveToOwner } from '../directory/ownership.ts';

export interface WriteAheadLogOptions {
  readonly directory: string;
  readonly config: Pick<StorageConfig, 'sync' | 'logSegmentBytes' | 'logUnusedBytesMax'>;
  /** False if a log must exist already, so that an empty one never replaces it. */
  readonly mayCreate: boolean;
}

/** The active segment. The next frame is written at `end`. */
interface ActiveSegment {
  readonly segment: Segment;
  readonly file: SyncedFile;
  readonly memory: Buffer;
  end: number;
}

type PreparedSegment = Pick<ActiveSegment, 'segment' | 'file'>;

/** Live records of old segments are rewritten in frames of about this size, which bounds the delay for appends. */
const rewriteFrameBytes = 256 * 1024;
/** `shrink` leaves this much unused space, relative to the live records. */
const unusedShareMax = 1 / 4;
const chunkRecords = 64;
/** New records are rarely read, so they are indexed lazily. That touches a group's index once for several entries. */
const unindexedBytesMax = 512 * 1024;

/** Rejects with a DataDirectoryError or a StorageCorruption. */
export async function openWriteAheadLog(options: WriteAheadLogOptions): Promise<WriteAheadLog> {
  prepareDirectory(options.directory);
  giveToOwner(options.directory);
  const log = new WriteAheadLog(options);
  await log.open();
  return log;
}

export class WriteAheadLog implements Database {
  readonly #options: WriteAheadLogOptions;
  readonly #directory: PinnedFile;
  /** In ascending order. The last one is the active segment. */
  readonly #segments = new Map<number, Segment>();
  /** Up to date only after `#updateIndex`. */
  readonly #index: RecordIndex;
  /** The frames that are not indexed yet, in order. All are in the active segment. */
  #unindexed: SegmentExtent[] = [];
  #unindexedBytes = 0;
  #liveBytes = 0;
  #fileBytes = 0;
  readonly #unused = new UnusedSegments((error) => void this.#refuseWrites(error));
  #newestSegment = 0;
  #lastFrame = 0;
  #active: ActiveSegment | undefined;
  /** The previous active segment, which is still read from memory. */
  #previous: Segment | undefined;
  #next: Promise<PreparedSegment> | undefined;
  /** The last queued write. Frames are written one at a time. */
  #written: Promise<void> = Promise.resolve();
  /** Writes that are queued or in flight. A failed write is never subtracted, so all later ones chain to it. */
  #unwritten = 0;
  #memory: BatchMemory | undefined;
  #collecting: Promise<void> | undefined;
  #isLow = false;
  #closed = false;

  constructor(options: WriteAheadLogOptions) {
    this.#options = options;
    this.#directory = new PinnedFile(options.directory);
    this.#index = new RecordIndex((number, bytes) => {
      const segment = this.#segments.get(number);
      assert(segment !== undefined, () => `segment ${number} is indexed but unknown`);
      segment.liveBytes += bytes;
      this.#liveBytes += bytes;
    });
  }

  /** Replays the stored log. Call once, before any other method. */
  async open(): Promise<void> {
    const { directory, config, mayCreate } = this.#options;
    const found = await replay(directory, this.#index, (segment) => this.#add(segment));
    if (found.lastNumber === 0 && !mayCreate)
      throw new StorageCorruption(`${directory} no longer contains a write-ahead log`);
    // Without O_DSYNC, a process killed between write and sync leaves its last frame only in the page cache. Later
    // frames rely on that one, so it must be durable first.
    const newest = found.segments.at(-1);
    if (config.sync && newest !== undefined) await sync(newest.path);
    this.#lastFrame = found.lastNumber;
    this.#newestSegment = Math.max(0, ...[...found.segments, ...found.unused].map(({ number }) => number));
    for (const segment of found.unused) this.#retire(segment);
    await this.#rotate(0);
  }

  batch(): DatabaseBatch {
    const memory = this.#memory ?? new BatchMemory();
    this.#memory = undefined;
    return new RecordBatch(memory, (filled) => this.#append(() => filled));
  }

  get(key: Buffer): Buffer | undefined {
    this.#updateIndex();
    const location = this.#index.find(key);
    return location && this.#segments.get(location.segment)?.read(location.at, location.bytes);
  }

  async *scan(range: ScanRange): AsyncGenerator<DatabaseRecord> {
    for await (const chunk of this.scanChunks(range)) yield* chunk;
  }

  async *scanChunks({ from, to, reverse = false, limit = Infinity }: ScanRange): AsyncGenerator<DatabaseRecord[]> {
    let chunk: DatabaseRecord[] = [];
    let left = limit;
    this.#updateIndex();
    for (const key of this.#index.keys({ from, to }, reverse)) {
      if (left === 0) break;
      left -= 1;
      const value = this.get(key);
      assert(value !== undefined, 'nothing is deleted while the log is scanned');
      chunk.push([key, value]);
      if (chunk.length < chunkRecords) continue;
      yield chunk;
      chunk = [];
    }
    if (chunk.length > 0) yield chunk;
  }

  async approximateBytes(from: Buffer, to: Buffer): Promise<number> {
    this.#updateIndex();
    return this.#index.bytes({ from, to });
  }

  /** While the disk is low, unused space is reclaimed without delay. */
  setDiskLow(isLow: boolean): void {
    this.#isLow = isLow;
    if (!isLow) return;
    this.#updateIndex();
    this.#unused.removeKept();
    this.#maybeCollectGarbage();
  }

  /** Whether `shrink` would free enough to be worth its writes. */
  canShrink(): boolean {
    const active = this.#active;
    if (this.#closed || active === undefined) return false;
    this.#updateIndex();
    const unusedBytes = this.#fileBytes - this.#liveBytes - (active.segment.fileBytes - active.segment.liveBytes);
    return unusedBytes > Math.max(this.#options.config.logSegmentBytes, unusedShareMax * this.#liveBytes);
  }

  /**
   * Frees unused space, a segment at a time. Appends tolerate more of it, because later ones usually free it without
   * copying. A bulk delete may be followed by none.
   */
  async *shrink(): ReclaimSteps {
    const end = this.#active?.segment.number ?? 0;
    for (let left = this.#segments.size; left > 0 && this.canShrink(); left -= 1) {
      await this.#collect(async () => {
        await this.#dropUnused();
        const oldest = this.#oldestLive();
        if (oldest.number >= end || !this.canShrink()) return;
        await this.#rewrite(oldest);
        await this.#dropUnused();
      });
      yield 'worked';
    }
    if (!this.#closed) this.#unused.removeKept();
  }

  /** Rejects with a FileLost if a restart would not find the segments that it needs. */
  async checkFiles(): Promise<void> {
    const { directory } = this.#options;
    await this.#directory.check();
    const [active, needed] = [this.#active, [...this.#segments.values()]];
    // A segment that was dropped during the check may have been recycled or deleted.
    const isNeeded = (segment: Segment): boolean => this.#segments.has(segment.number);
    await active?.file.pinned.check().catch((error: unknown) => {
      if (isNeeded(active.segment)) throw error;
    });
    const names = await unlessMissing(directory, fs.promises.readdir(directory));
    if (names === undefined) return;
    const found = new Set(names);
    const missing = needed.find((segment) => isNeeded(segment) && !found.has(path.basename(segment.path)));
    if (missing !== undefined) throw new FileLost(missing.path, 'missing');
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#collecting;
    // A failed write has already been reported to its caller.
    await this.#written.catch(() => undefined);
    await this.#unused.settled();
    const prepared = await this.#next?.catch(() => undefined);
    await prepared?.file.close();
    if (prepared !== undefined && (await this.#directory.isInPlace()))
      fs.rmSync(prepared.segment.path, { force: true });
    await this.#active?.file.close();
    for (const segment of this.#segments.values()) segment.close();
    for (const segment of [this.#active?.segment, this.#previous]) if (segment !== undefined) releaseMemory(segment);
  }

  /** Queues a frame. `fill` supplies its records once all earlier frames are durable. */
  #append(fill: () => BatchMemory): Promise<void> {
    // A failure rejects all later writes, because no frame may follow one that might be torn.
    this.#written = this.#unwritten === 0 ? this.#write(fill) : this.#written.then(() => this.#write(fill));
    this.#unwritten += 1;
    this.#written.catch(() => undefined);
    return this.#written;
  }

  async #write(fill: () => BatchMemory): Promise<void> {
    const records = fill();
    const recordBytes = records.length;
    const frameBytes = wholeBlocks(frameHeaderBytes + recordBytes);
    const active = this.#activeWithSpace(frameBytes) ?? (await this.#rotate(frameBytes));
    const { segment, file, memory, end: at } = active;
    const from = at + frameHeaderBytes;
    memory.set(records.bytes.subarray(0, recordBytes), from);
    records.clear();
    this.#memory ??= records;
    const number = this.#lastFrame + 1;
    const oldestSegment = this.#oldestLive().number;
    const end = sealFrame(memory, { at, recordBytes, salt: segment.salt }, { number, oldestSegment });
    await file.write(memory, at, end);
    this.#lastFrame = number;
    active.end = end;
    this.#unindexed.push({ segment: segment.number, from, to: from + recordBytes });
    this.#unindexedBytes += recordBytes;
    if (this.#isLow || this.#unindexedBytes > unindexedBytesMax) this.#updateIndex();
    this.#dropBefore(oldestSegment);
    this.#unwritten -= 1;
    this.#maybeCollectGarbage();
  }

  /**
   * Safety: a lagging index never causes a needed segment to be dropped. It only overestimates the live bytes of older
   * segments. The records that it has not counted are in the active segment, which is always kept.
   */
  #updateIndex(): void {
    const memory = this.#active?.memory;
    if (memory === undefined || this.#unindexed.length === 0) return;
    for (const records of this.#unindexed) this.#index.apply(memory, records);
    this.#unindexed = [];
    this.#unindexedBytes = 0;
  }

  #activeWithSpace(frameBytes: number): ActiveSegment | undefined {
    const active = this.#active;
    return active !== undefined && active.end + frameBytes <= active.memory.length ? active : undefined;
  }

  /** Switches to a new segment that can hold a frame of `frameBytes`. */
  async #rotate(frameBytes: number): Promise<ActiveSegment> {
    const { logSegmentBytes } = this.#options.config;
    const bytes = Math.max(logSegmentBytes, frameBytes);
    // This is the last chance to notice a replaced segment, and no new one may be created in another directory.
    await this.#active?.file.finish();
    let next = await (this.#next ?? this.#prepare(logSegmentBytes));
    if (bytes > logSegmentBytes) {
      await next.file.close();
      this.#retire(next.segment);
      next = await this.#prepare(bytes);
    }
    this.#updateIndex();
    const before = this.#active;
    const { segment } = next;
    segment.memory = acquireAlignedMemory(bytes);
    this.#active = { ...next, memory: segment.memory, end: 0 };
    this.#add(segment);
    this.#next = this.#prepare(logSegmentBytes);
    // The next rotation reports any error.
    this.#next.catch(() => undefined);
    if (before !== undefined) {
      await before.file.close();
      if (this.#previous !== undefined) releaseMemory(this.#previous);
      this.#previous = before.segment;
    }
    return this.#active;
  }

  /** Creates or recycles the next segment's file. Its name is durable before any frame is written to it. */
  async #prepare(bytes: number): Promise<PreparedSegment> {
    const { directory, config } = this.#options;
    this.#newestSegment += 1;
    assert(this.#newestSegment <= segmentNumberMax, 'the segment number fits in 32 bits');
    const segment = new Segment(directory, { number: this.#newestSegment, salt: randomInt(2 ** 32) }, bytes);
    const reused = bytes === config.logSegmentBytes ? this.#unused.take() : undefined;
    if (reused !== undefined) await fs.promises.rename(reused.path, segment.path);
    const file = await SyncedFile.open({ path: segment.path, sync: config.sync, preallocateEnd: wholeBlocks(bytes) });
    if (canSyncDirectories) await sync(directory);
    return { segment, file };
  }

  #add(segment: Segment): void {
    this.#segments.set(segment.number, segment);
    this.#fileBytes += segment.fileBytes;
  }

  #oldestLive(): Segment {
    let newest: Segment | undefined;
    for (const segment of this.#segments.values()) {
      if (segment.liveBytes > 0) return segment;
      newest = segment;
    }
    assert(newest !== undefined, 'the active segment exists');
    return newest;
  }

  /** Call only after a durable frame has named `oldest` as the oldest needed segment. */
  #dropBefore(oldest: number): void {
    for (const segment of this.#segments.values()) {
      if (segment.number >= oldest) return;
      this.#segments.delete(segment.number);
      this.#fileBytes -= segment.fileBytes;
      if (segment === this.#previous) this.#previous = undefined;
      releaseMemory(segment);
      this.#retire(segment);
    }
  }

  #retire(segment: Segment): void {
    this.#unused.add(segment, !this.#isLow && segment.fileBytes <= this.#options.config.logSegmentBytes);
  }

  /** Requires more garbage than live data, so that rewriting frees at least one byte for each byte it copies. */
  #isWasteful(): boolean {
    const { logSegmentBytes, logUnusedBytesMax } = this.#options.config;
    const bytesMax = Math.max(this.#liveBytes, this.#isLow ? logSegmentBytes : logUnusedBytesMax);
    if (this.#closed || this.#oldestLive() === this.#active?.segment) return false;
    return this.#fileBytes - this.#liveBytes > bytesMax;
  }

  #maybeCollectGarbage(): void {
    if (this.#collecting === undefined && this.#isWasteful()) void this.#collect(() => this.#collectGarbage());
  }

  /** Runs `work` unless a collection is running already. Resolves when either has ended. */
  #collect(work: () => Promise<void>): Promise<void> {
    this.#collecting ??= work()
      // Corruption fails the next write. After any other error, the next write triggers another attempt.
      .catch((error: unknown) => (error instanceof StorageCorruption ? this.#refuseWrites(error) : undefined))
      .catch(() => undefined)
      .finally(() => (this.#collecting = undefined));
    return this.#collecting;
  }

  /** Rewrites the live records of the oldest segments, so that those segments can be dropped. */
  async #collectGarbage(): Promise<void> {
    while (this.#isWasteful()) await this.#rewrite(this.#oldestLive());
    await this.#dropUnused();
  }

  async #rewrite(oldest: Segment): Promise<void> {
    const records = new LiveRecords(await readSegment(oldest), oldest, this.#index);
    while (!records.isDone && !this.#closed) {
      // Liveness is checked when the frame's turn comes, so a copy never overwrites a newer version.
      await this.#append(() => {
        this.#updateIndex();
        const batch = new BatchMemory();
        records.copyTo(batch, rewriteFrameBytes);
        return batch;
      });
    }
    this.#updateIndex();
    if (records.isDone && oldest.liveBytes > 0) {
      throw new StorageCorruption(`${oldest.path} has lost ${oldest.liveBytes} bytes of live records`);
    }
  }

  /** An empty frame records that the old segments are obsolete. */
  #dropUnused(): Promise<void> {
    return this.#append(() => new BatchMemory());
  }

  #refuseWrites(reason: unknown): Promise<void> {
    return this.#append(() => {
      throw reason;
    });
  }
}

/** Reads a whole segment. A missing file is corruption only if it has live records; else it may be recycled. */
async function readSegment(segment: Segment): Promise<Buffer> {
  try {
    return await fs.promises.readFile(segment.path);
  } catch (error) {
    throw segment.liveBytes > 0 ? readFailure(segment.path, error) : error;
  }
}

/** Releases a segment's buffer. Later reads go to the file. */
function releaseMemory(segment: Segment): void {
  if (segment.memory !== undefined) releaseAlignedMemory(segment.memory);
  segment.memory = undefined;
}

async function sync(file: string): Promise<void> {
  const handle = await fs.promises.open(file, syncOpenFlags);
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
