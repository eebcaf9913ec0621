/**
 * Compacts the ranges in which scans step over many deleted or overwritten records. LevelDB drops those only in
 * compactions, which writes trigger, so a range can otherwise stay slow for ever.
 *
 * LevelDB does not report what an iterator skipped. A slow scan therefore only nominates its range, since a busy
 * machine makes any scan slow. The evidence is a sample of recent deletes, which may still be in the memtable, or
 * tables that hold far more bytes in the range than the scan returned.
 *
 * Writes come first: a compaction starts only while they are light and LevelDB has no compaction due, covers a bounded
 * number of bytes, and is followed by a rest many times its duration.
 */
import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { DatabaseBatch, DatabaseRecord, DatabaseSnapshot, ScanRange, StateDatabase } from '../database.ts';
import { afterAllKeys, keyPrefixBytes } from '../format/keys.ts';
import type { LevelDatabase } from './level-database.ts';
import { level0CompactionTrigger } from './compaction-cycle.ts';
import { middleOf } from './space-reclaimer.ts';

export interface TombstoneCompactorOptions {
  readonly database: Pick<LevelDatabase, 'scan' | 'approximateBytes' | 'rewriteRange' | 'level0Tables'>;
  readonly config: Pick<StorageConfig, 'writeBufferBytes'>;
  readonly after: Clock['after'];
  readonly nowMs: () => number;
  readonly onFailure: (error: unknown) => void;
}

/** The part of its range that a scan has covered, and what it returned. */
interface SlowScan {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly reverse: boolean;
  readonly records: number;
  readonly bytes: number;
  readonly tookMs: number;
}

const slowScanMs = 2;
/** A prime, so that batches which alternate between two tables are sampled in both. */
const deletesPerSample = 127;
/** This many samples represent more deletes than a memtable holds. */
const samplesMax = 4096;
/** A range qualifies with this much garbage, if that is also `garbageFactor` times what the scan returned. */
const tombstonesMin = 4000;
const garbageBytesMin = 512 * 1024;
const garbageFactor = 4;
const compactionBytesMax = 16 * 1024 * 1024;
const checkMs = 1000;
const checksAtOnce = 32;
const restMsMin = 5000;
const restFactor = 10;
const distrustMs = 300_000;
/** Writes are light if they would fill less than half a memtable in this time. */
const writeWindowMs = 5000;

export class TombstoneCompactor {
  readonly #options: TombstoneCompactorOptions;
  /** The slowest unchecked scan of each partition. */
  readonly #nominated = new Map<string, SlowScan>();
  /** Partitions whose last compaction left the bytes in place: an open backup needs them, or a large value is near. */
  readonly #distrustedUntil = new Map<string, number>();
  #samples: Buffer[] = [];
  #deletes = 0;
  /** Decays exponentially over `writeWindowMs`. */
  #written = { bytes: 0, at: 0 };
  #cancelTimer: (() => void) | undefined;
  #round: Promise<void> | undefined;
  #stopped = false;

  constructor(options: TombstoneCompactorOptions) {
    this.#options = options;
  }

  /** The same database, with its writes, its listings and the scans of its snapshots observed. */
  observing<Observed extends StateDatabase>(database: Observed): Observed {
    const snapshot = (): DatabaseSnapshot => {
      const opened = database.snapshot();
      return { ...opened, scanChunks: (range) => this.#observeScan(range, opened.scanChunks(range)) };
    };
    const scanChunks: StateDatabase['scanChunks'] = (range) =>
      range.isListing === true ? this.#observeScan(range, database.scanChunks(range)) : database.scanChunks(range);
    return { ...database, snapshot, scanChunks, batch: () => this.#observeBatch(database.batch()) };
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancelTimer?.();
    await this.#round;
  }

  #observeBatch(batch: DatabaseBatch): DatabaseBatch {
    let bytes = 0;
    return {
      put: (key, value) => {
        bytes += key.length + value.length;
        batch.put(key, value);
      },
      delete: (key) => {
        bytes += key.length;
        this.#deletes += 1;
        const isSampled = this.#deletes % deletesPerSample === 0;
        if (isSampled && this.#samples.push(Buffer.copyBytesFrom(key)) > samplesMax) this.#samples.shift();
        batch.delete(key);
      },
      write: () => {
        this.#written = { bytes: this.#recentBytes() + bytes, at: this.#options.nowMs() };
        return batch.write();
      },
    };
  }

  #recentBytes(): number {
    const { bytes, at } = this.#written;
    return bytes * Math.exp((at - this.#options.nowMs()) / writeWindowMs);
  }

  async *#observeScan(
    { from, to, reverse = false, limit = Infinity, omittedBytes }: ScanRange,
    chunks: AsyncIterable<readonly DatabaseRecord[]>,
  ): AsyncGenerator<readonly DatabaseRecord[]> {
    const { nowMs } = this.#options;
    const startedAt = nowMs();
    let [records, bytes] = [0, 0];
    let last: Buffer | undefined;
    try {
      for await (const chunk of chunks) {
        records += chunk.length;
        for (const [key, value] of chunk) bytes += key.length + value.length;
        last = chunk.at(-1)?.[0];
        yield chunk;
      }
      if (records < limit) last = undefined;
    } finally {
      bytes += omittedBytes?.() ?? 0;
      const covered = reverse ? { from: last ?? from, to } : { from, to: last ?? to };
      this.#nominate({ ...covered, reverse, records, bytes, tookMs: nowMs() - startedAt });
    }
  }

  #nominate(scan: SlowScan): void {
    const partition = scan.from.toString('latin1', 0, keyPrefixBytes);
    if (scan.tookMs < (this.#nominated.get(partition)?.tookMs ?? slowScanMs)) return;
    this.#nominated.set(partition, scan);
    if (this.#cancelTimer === undefined) this.#plan(checkMs);
  }

  /** `#cancelTimer` stays set during the round, so only one is planned or running. */
  #plan(delayMs: number): void {
    if (this.#stopped) return;
    this.#cancelTimer = this.#options.after(delayMs, () => {
      if (this.#nominated.size === 0) this.#cancelTimer = undefined;
      else this.#round = this.#compactOne().then((restMs) => this.#plan(restMs), this.#options.onFailure);
    });
  }

  /** Resolves with the time to rest. */
  async #compactOne(): Promise<number> {
    const { database, config, nowMs } = this.#options;
    for (const [partition, scan] of [...this.#nominated].slice(0, checksAtOnce)) {
      const isBusy =
        this.#recentBytes() > config.writeBufferBytes / 2 || database.level0Tables() >= level0CompactionTrigger;
      if (this.#stopped || isBusy) break;
      this.#nominated.delete(partition);
      // An iterator also skips the tombstones beyond its range, up to the next record.
      const from = scan.reverse ? await this.#neighbour(scan.from, true) : scan.from;
      const end = await this.#neighbour(scan.to, false);
      const trustsSize = nowMs() >= (this.#distrustedUntil.get(partition) ?? 0);
      if (!this.#hasTombstones(from, end, scan) && !(trustsSize && (await this.#isBloated(from, end, scan)))) continue;
      const startedAt = nowMs();
      const to = await this.#endOfFirstPart(from, end);
      this.#samples = this.#samples.filter((key) => !isWithin(key, from, to));
      await database.rewriteRange(from, to);
      if (await this.#isBloated(from, to, scan)) this.#distrustedUntil.set(partition, nowMs() + distrustMs);
      else if (to !== end) this.#nominated.set(partition, { ...scan, from: to });
      return Math.max(restMsMin, restFactor * (nowMs() - startedAt));
    }
    return checkMs;
  }

  /** The nearest record beyond `key`, or the end of the key space. */
  async #neighbour(key: Buffer, reverse: boolean): Promise<Buffer> {
    const range = reverse ? { from: Buffer.alloc(keyPrefixBytes), to: key } : { from: key, to: afterAllKeys };
    for await (const [found] of this.#options.database.scan({ ...range, reverse, limit: 2, keysOnly: true })) {
      if (!found.equals(key)) return found;
    }
    return reverse ? range.from : range.to;
  }

  #hasTombstones(from: Buffer, to: Buffer, { records }: SlowScan): boolean {
    const tombstones = deletesPerSample * this.#samples.filter((key) => isWithin(key, from, to)).length;
    return tombstones >= Math.max(tombstonesMin, garbageFactor * records);
  }

  async #isBloated(from: Buffer, to: Buffer, { bytes }: SlowScan): Promise<boolean> {
    return (await this.#options.database.approximateBytes(from, to)) >= garbageBytesMin + garbageFactor * bytes;
  }

  /** Bisects for a key up to which the tables hold about `compactionBytesMax`. Returns `end` if they hold less. */
  async #endOfFirstPart(from: Buffer, end: Buffer): Promise<Buffer> {
    const keyBytes = Math.max(from.length, end.length) + 64;
    let [low, high] = [from, end];
    for (let key: Buffer | undefined = end; key !== undefined; key = middleOf({ from: low, to: high, keyBytes })) {
      const bytes = await this.#options.database.approximateBytes(from, key);
      if (bytes > compactionBytesMax) high = key;
      else if (key === end || bytes >= compactionBytesMax / 2) return key;
      else low = key;
    }
    return high;
  }
}

function isWithin(key: Buffer, from: Buffer, to: Buffer): boolean {
  return key.compare(from) >= 0 && key.compare(to) <= 0;
}
