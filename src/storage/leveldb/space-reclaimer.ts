/**
 * Reclaims the space of deleted and overwritten records while the disk is low. LevelDB drops them only in compactions,
 * which writes trigger, and a node with a low disk accepts almost no writes.
 *
 * The ranges deleted during this run are compacted first. Overwrites and the deletes of earlier runs are not tracked,
 * so a pass over all keys follows. A few tables are compacted at a time, because LevelDB's own compactions wait
 * meanwhile and each needs free space for its output. After a round it rests several times as long as the round took.
 */
import type { StorageConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { Database, DatabaseBatch } from '../database.ts';
import { behindAllKeys, nodePartition, keyPrefixBytes } from '../format/keys.ts';
import type { LevelDatabase } from './level-database.ts';

export interface SpaceReclaimerOptions {
  readonly database: Pick<LevelDatabase, 'approximateBytes' | 'mergeRange' | 'deleteObsolete'>;
  readonly config: Pick<StorageConfig, 'tableBytesMax' | 'spaceCheckMs'>;
  readonly after: Clock['after'];
  readonly nowMs: () => number;
  readonly onFailure: (error: unknown) => void;
}

interface Range {
  from: Buffer;
  to: Buffer;
}

interface Piece extends Range {
  /** No key between is to be longer: else a half could be halved for ever. */
  readonly keyBytes: number;
  readonly isHalf: boolean;
}

/** Partition, area and space: what lies apart is merged apart. */
const spaceKeyBytes = keyPrefixBytes + 1;
const tablesAtOnce = 8;
const restFactor = 4;
/** A disk that hovers around the threshold must not have its whole database rewritten each time. */
const fullPassIntervalMs = 3_600_000;
/** Keys that agree in this many bytes are compacted together in a full pass. */
const fullPassKeyBytes = 256;

export class SpaceReclaimer {
  readonly #options: SpaceReclaimerOptions;
  readonly #deleted = new Map<string, Range>();
  /** Where the full pass continues; undefined if none is pending. */
  #fullPassFrom: Buffer | undefined;
  #fullPassEndedAt = -Infinity;
  #isLow = false;
  #stopped = false;
  #cancel: () => void = () => undefined;
  #merging: Promise<void> | undefined;

  constructor(options: SpaceReclaimerOptions) {
    this.#options = options;
  }

  /** The same database, of which it is noticed what is deleted. */
  noticing<Noticed extends Database>(database: Noticed): Noticed {
    return { ...database, batch: () => this.#noticingBatch(database.batch()) };
  }

  /** Whether the disk has little room left. */
  hurry(isLow: boolean): void {
    this.#isLow = isLow;
    this.#cancel();
    if (isLow) this.#plan(this.#options.config.spaceCheckMs);
  }

  /** Asks for a pass over all keys, which runs while the disk is low. */
  requestFullPass(): void {
    this.#fullPassFrom ??= Buffer.alloc(keyPrefixBytes);
  }

  /** Resolves once the database may be closed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancel();
    await this.#merging;
  }

  /** Only once it is written: what is merged before that drops nothing. */
  #noticingBatch(batch: DatabaseBatch): DatabaseBatch {
    const ranges = new Map<string, Range>();
    return {
      put: (key, value) => batch.put(key, value),
      delete: (key) => {
        include(ranges, key);
        batch.delete(key);
      },
      write: async () => {
        await batch.write();
        for (const { from, to } of ranges.values()) this.#include(from, to);
      },
    };
  }

  #include(from: Buffer, to: Buffer): void {
    if (from.readUInt32BE(0) === nodePartition) return;
    include(this.#deleted, from);
    include(this.#deleted, to);
  }

  #plan(delayMs: number): void {
    if (this.#stopped || !this.#isLow) return;
    this.#cancel();
    this.#cancel = this.#options.after(delayMs, () => {
      // One that began before the disk was low again may not have come to its end.
      this.#merging ??= this.#mergeAll().then(
        (tookMs) => {
          this.#merging = undefined;
          this.#plan(Math.max(this.#options.config.spaceCheckMs, restFactor * tookMs));
        },
        (error: unknown) => this.#options.onFailure(error),
      );
    });
  }

  /** Resolves with how long it took. */
  async #mergeAll(): Promise<number> {
    const { nowMs } = this.#options;
    const startedAt = nowMs();
    for (const [space, range] of [...this.#deleted]) {
      this.#deleted.delete(space);
      const keyBytes = Math.max(range.from.length, range.to.length);
      const stoppedAt = await this.#merge({ ...range, keyBytes, isHalf: false });
      if (stoppedAt !== undefined) this.#include(range.from, range.to);
    }
    const from = this.#fullPassFrom;
    if (from !== undefined && nowMs() - this.#fullPassEndedAt >= fullPassIntervalMs) {
      this.#fullPassFrom = await this.#merge({ from, to: behindAllKeys, keyBytes: fullPassKeyBytes, isHalf: false });
      if (this.#fullPassFrom === undefined) this.#fullPassEndedAt = nowMs();
    }
    await this.#options.database.deleteObsolete();
    return nowMs() - startedAt;
  }

  /** Resolves to the key at which it was interrupted, or undefined when it is done. */
  async #merge(piece: Piece): Promise<Buffer | undefined> {
    const { from, to, isHalf } = piece;
    const { database, config } = this.#options;
    if (this.#stopped || !this.#isLow) return from;
    const bytes = await database.approximateBytes(from, to);
    if (bytes === 0 && isHalf) return undefined;
    const middle = middleOf(piece);
    if (bytes <= tablesAtOnce * config.tableBytesMax || middle === undefined) {
      await database.mergeRange(from, to);
      return undefined;
    }
    const stoppedAt = await this.#merge({ ...piece, to: middle, isHalf: true });
    return stoppedAt ?? (await this.#merge({ ...piece, from: middle, isHalf: true }));
  }
}

function include(ranges: Map<string, Range>, key: Buffer): void {
  if (key.length < spaceKeyBytes) return;
  const space = key.toString('latin1', 0, spaceKeyBytes);
  const range = ranges.get(space);
  // A copy: the batch's caller goes on using the memory.
  if (range === undefined) {
    const only = Buffer.from(key);
    ranges.set(space, { from: only, to: only });
  } else if (key.compare(range.from) < 0) range.from = Buffer.from(key);
  else if (key.compare(range.to) > 0) range.to = Buffer.from(key);
}

/** About half-way between its ends, taken as fractions; undefined where nothing so short lies between them. */
export function middleOf({ from, to, keyBytes }: Omit<Piece, 'isHalf'>): Buffer | undefined {
  const fraction = (key: Buffer): bigint => BigInt(`0x${key.toString('hex').padEnd(2 * keyBytes, '0')}`);
  const half = (fraction(from) + fraction(to)) / 2n;
  const middle = Buffer.from(half.toString(16).padStart(2 * keyBytes, '0'), 'hex');
  return middle.compare(from) > 0 && middle.compare(to) < 0 ? middle : undefined;
}
