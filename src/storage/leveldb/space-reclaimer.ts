/**
 * Reclaims the space of deleted and overwritten records while the disk is low. LevelDB drops them only in compactions,
 * which writes trigger, and a node with a low disk accepts almost no writes.
 *
 * The ranges deleted during this run are compacted first. Overwrites and the deletes of earlier runs are not tracked,
 * so a pass over all keys follows. A few tables are compacted at a time, because LevelDB's own compactions wait
 * meanwhile and each needs free space for its output. After a round it rests several times as long as the round took.
 *
 * A compaction keeps the records that a reader's view can still see, and each range is compacted only once. So a round
 * first waits for the views that are older than its deletes. On a low disk, the node closes those within seconds.
 */
import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { Database, DatabaseBatch } from '../database.ts';
import { afterAllKeys, nodePartition, keyPrefixBytes } from '../format/keys.ts';
import type { LevelDatabase } from './level-database.ts';

export interface SpaceReclaimerOptions {
  readonly database: Pick<LevelDatabase, 'approximateBytes' | 'compactRange' | 'deleteObsolete'>;
  readonly config: Pick<StorageConfig, 'tableBytesMax' | 'spaceCheckMs'>;
  readonly after: Clock['after'];
  readonly nowMs: () => number;
  readonly onFailure: (error: unknown) => void;
}

interface Range {
  readonly from: Buffer;
  readonly to: Buffer;
}

/** Its keys are Latin-1 strings, which sort like their bytes, and are much cheaper to copy and compare than Buffers. */
interface DeletedRange {
  from: string;
  to: string;
}

interface Subrange extends Range {
  /** The maximum length of a split key. Without it, bisection might never end. */
  readonly keyBytes: number;
  readonly isHalf: boolean;
}

/** Partition, area and space. Each such prefix has its own deleted range, which is compacted separately. */
const spaceKeyBytes = keyPrefixBytes + 1;
const tablesAtOnce = 8;
const restFactor = 4;
/** A disk that hovers around the threshold must not have its whole database rewritten each time. */
const fullPassIntervalMs = 3_600_000;
/** Keys that agree in this many bytes are compacted together in a full pass. */
const fullPassKeyBytes = 256;

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions;
  readonly #deleted = new Map<string, DeletedRange>();
  /** Where the full pass continues; undefined if none is pending. */
  #fullPassFrom: Buffer | undefined;
  #fullPassEndedAt = -Infinity;
  #isLow = false;
  #stopped = false;
  #cancel: () => void = () => undefined;
  #viewsClosed: () => Promise<void> = () => Promise.resolve();
  #isInRound = false;
  #compacting: Promise<unknown> | undefined;

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options;
  }

  /** Wraps the database to track the ranges that its batches delete. */
  observing<Observed extends Database>(database: Observed): Observed {
    return { ...database, batch: () => this.#observeBatch(database.batch()) };
  }

  /** `viewsClosed` resolves when the views that are open at its call have been closed. */
  setDiskLow(isLow: boolean, viewsClosed = this.#viewsClosed): void {
    this.#viewsClosed = viewsClosed;
    this.#isLow = isLow;
    this.#cancel();
    if (isLow) this.#plan(this.#options.config.spaceCheckMs);
  }

  /** Requests a pass over all keys. Like all reclaiming, it runs only while the disk is low. */
  requestFullPass(): void {
    this.#fullPassFrom ??= Buffer.alloc(keyPrefixBytes);
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancel();
    await Promise.allSettled([this.#compacting]);
  }

  /** Records the deleted ranges only after the write, because an earlier compaction would drop nothing. */
  #observeBatch(batch: DatabaseBatch): DatabaseBatch {
    const ranges = new Map<string, DeletedRange>();
    return {
      put: (key, value) => batch.put(key, value),
      delete: (key) => {
        include(ranges, key.toString('latin1'));
        batch.delete(key);
      },
      write: async () => {
        await batch.write();
        for (const range of ranges.values()) this.#include(range);
      },
    };
  }

  #include({ from, to }: DeletedRange): void {
    if (Buffer.from(from, 'latin1').readUInt32BE(0) === nodePartition) return;
    include(this.#deleted, from);
    include(this.#deleted, to);
  }

  #plan(delayMs: number): void {
    if (this.#stopped || !this.#isLow) return;
    this.#cancel();
    this.#cancel = this.#options.after(delayMs, () => {
      // A round from an earlier period of low space may still be running.
      if (!this.#isInRound) this.#runRound().catch(this.#options.onFailure);
    });
  }

  async #runRound(): Promise<void> {
    this.#isInRound = true;
    const deleted = [...this.#deleted.values()];
    this.#deleted.clear();
    await this.#viewsClosed();
    if (this.#stopped) return;
    const compacting = this.#compactAll(deleted);
    this.#compacting = compacting;
    const tookMs = await compacting;
    this.#isInRound = false;
    this.#plan(Math.max(this.#options.config.spaceCheckMs, restFactor * tookMs));
  }

  /** Resolves to the duration in ms. */
  async #compactAll(deleted: readonly DeletedRange[]): Promise<number> {
    const { nowMs } = this.#options;
    const startedAt = nowMs();
    for (const range of deleted) {
      const keys = { from: Buffer.from(range.from, 'latin1'), to: Buffer.from(range.to, 'latin1') };
      const keyBytes = Math.max(range.from.length, range.to.length);
      const stoppedAt = await this.#compact({ ...keys, keyBytes, isHalf: false });
      if (stoppedAt !== undefined) this.#include(range);
    }
    const from = this.#fullPassFrom;
    if (from !== undefined && nowMs() - this.#fullPassEndedAt >= fullPassIntervalMs) {
      this.#fullPassFrom = await this.#compact({ from, to: afterAllKeys, keyBytes: fullPassKeyBytes, isHalf: false });
      if (this.#fullPassFrom === undefined) this.#fullPassEndedAt = nowMs();
    }
    await this.#options.database.deleteObsolete();
    return nowMs() - startedAt;
  }

  /** Resolves to the key at which it was interrupted, or undefined when it is done. */
  async #compact(subrange: Subrange): Promise<Buffer | undefined> {
    const { from, to, isHalf } = subrange;
    const { database, config } = this.#options;
    if (this.#stopped || !this.#isLow) return from;
    const bytes = await database.approximateBytes(from, to);
    if (bytes === 0 && isHalf) return undefined;
    const middle = middleOf(subrange);
    if (bytes <= tablesAtOnce * config.tableBytesMax || middle === undefined) {
      await database.compactRange(from, to);
      return undefined;
    }
    const stoppedAt = await this.#compact({ ...subrange, to: middle, isHalf: true });
    return stoppedAt ?? (await this.#compact({ ...subrange, from: middle, isHalf: true }));
  }
}

function include(ranges: Map<string, DeletedRange>, key: string): void {
  if (key.length < spaceKeyBytes) return;
  const space = key.slice(0, spaceKeyBytes);
  const range = ranges.get(space);
  if (range === undefined) ranges.set(space, { from: key, to: key });
  else if (key > range.to) range.to = key;
  else if (key < range.from) range.from = key;
}

/** The midpoint of two keys, read as fractions. Undefined if no key of `keyBytes` bytes sorts between them. */
export function middleOf({ from, to, keyBytes }: Omit<Subrange, 'isHalf'>): Buffer | undefined {
  const fraction = (key: Buffer): bigint => BigInt(`0x${key.toString('hex').padEnd(2 * keyBytes, '0')}`);
  const half = (fraction(from) + fraction(to)) / 2n;
  const middle = Buffer.from(half.toString(16).padStart(2 * keyBytes, '0'), 'hex');
  return middle.compare(from) > 0 && middle.compare(to) < 0 ? middle : undefined;
}
