/** Reads the partitions of a cut one after another at a limited rate, and then releases the cut. */
import type { BackupHeader, BackupRecord } from '../../../api/backup/format.ts';
import type { PartitionMark } from '../../../api/backup/position.ts';
import type { BackupContent } from '../../../api/backup/writer.ts';
import { ByteRate } from '../../../base/byte-rate.ts';
import { defaults, type Config } from '../../../config/config.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Refusal } from '../refusal.ts';
import type { ChangeCount, BackupPage, PartitionCut } from './messages.ts';

/** A confirmed cut. Every leader keeps its view, a database snapshot, until the cut is released. */
export interface TakenCut {
  readonly id: string;
  readonly partitions: readonly PartitionCut[];
  /** The cut's place in each partition's log. */
  readonly marks: readonly PartitionMark[];
  findChanges(since: readonly PartitionMark[]): Promise<readonly ChangeCount[] | Refusal>;
  /** With `changes`, it reads only the keys that `findChanges` has counted. */
  page(partition: PartitionId, from: Uint8Array, changes?: boolean): Promise<BackupPage | Refusal>;
  release(): void;
}

export interface RunningBackupOptions {
  readonly cut: TakenCut;
  readonly header: BackupHeader;
  /** The keys to read: all of each partition, or for an increment those that have changed. */
  readonly counts: readonly ChangeCount[];
  /** Repeated for every page, so that a revoked token reads no further. */
  readonly authorize: () => Refusal | undefined;
  readonly clock: Clock;
  readonly limits: Config['backup'];
}

/** The pacing cost of a key on top of its bytes, since small keys cost more per byte. */
const keyOverheadBytes = 64;

export class RunningBackup implements BackupContent {
  readonly header: BackupHeader;
  /** Throws once the backup has failed. */
  readonly batches: AsyncIterable<readonly BackupRecord[]>;
  /** Resolves with the reason for a failure, or with undefined after `succeed`. */
  readonly ended: Promise<string | undefined>;
  readonly #options: RunningBackupOptions;
  readonly #rate: ByteRate;
  #cancelTimeout: () => void = () => undefined;
  #cancelWait: () => void = () => undefined;
  #resolveEnded: (failure: string | undefined) => void = () => undefined;
  #failure: string | undefined;
  #hasEnded = false;
  #leasedKeys = 0;

  constructor(options: RunningBackupOptions) {
    const { header, clock, limits } = options;
    const { bytesPerSecondMax } = limits;
    this.#options = options;
    this.header = header;
    this.batches = this.#readAll();
    this.ended = new Promise((resolve) => (this.#resolveEnded = resolve));
    this.#rate = new ByteRate(clock, { bytesPerSecondMax, burstBytes: bytesPerSecondMax / 10 });
    this.#startTimeout();
  }

  readonly leasedKeys = (): number => this.#leasedKeys;

  /** The whole file was sent. Like `fail`, it does not change the outcome of a backup that has ended. */
  succeed(): void {
    this.#end(undefined);
  }

  fail(reason: string): void {
    this.#failure ??= reason;
    this.#end(reason);
  }

  #startTimeout(): void {
    const { clock, limits } = this.#options;
    const { timeoutMs } = limits;
    this.#cancelTimeout();
    this.#cancelTimeout = clock.after(timeoutMs, () => this.fail(`It exceeded backup.timeoutMs (${timeoutMs} ms).`));
  }

  /** The default must suit any size, so it limits only a stall. An operator's own limit covers the whole backup. */
  #advanced(): void {
    if (!this.#hasEnded && this.#options.limits.timeoutMs === defaults.backup.timeoutMs) this.#startTimeout();
  }

  #end(failure: string | undefined): void {
    this.#hasEnded = true;
    this.#cancelTimeout();
    this.#cancelWait();
    this.#options.cut.release();
    this.#resolveEnded(failure);
  }

  async *#readAll(): AsyncGenerator<readonly BackupRecord[]> {
    for (const partition of this.#options.counts) yield* this.#read(partition);
  }

  async *#read({ partition, keys }: ChangeCount): AsyncGenerator<readonly BackupRecord[]> {
    const { cut, authorize } = this.#options;
    let seen = 0;
    for (let from: Uint8Array | null = Buffer.alloc(0); from !== null;) {
      if (this.#failure !== undefined) this.#abort(this.#failure);
      const page = await cut.page(partition, from, this.header.since !== undefined);
      if (page.type === 'refused') this.#abort(page.detail);
      const { records, expired, leased } = page;
      const pageKeys = records.length + expired + leased;
      await this.#pace(
        records.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
        pageKeys,
      );
      const refused = authorize();
      if (refused !== undefined) this.#abort(refused.detail);
      seen += pageKeys;
      this.#leasedKeys += leased;
      from = page.next;
      this.#advanced();
      yield records;
    }
    // A backup that silently lacks keys would be worse than none.
    if (seen !== keys) this.#abort(`Partition ${partition} should have ${keys} keys, but ${seen} were read.`);
  }

  #pace(bytes: number, keys: number): Promise<void> {
    const { granted, cancel } = this.#rate.take(bytes + keys * keyOverheadBytes);
    this.#cancelWait = cancel;
    return granted;
  }

  #abort(reason: string): never {
    this.fail(reason);
    throw new Error(`the backup failed: ${reason}`);
  }
}
