/** Holds the records of an export until it is known to be whole, and returns them in key order. */
import { mkdir, rm } from 'node:fs/promises';
import type { BackupRecord } from '../../api/backup/format.ts';
import type { NewestRecords } from '../../archive/read/newest-records.ts';
import { errorMessage } from '../../base/errors.ts';
import type { ExportRecord } from '../../libraries/import-export/export-format.ts';
import type { RecordBuffer } from '../../libraries/import-export/one-moment.ts';
import { WriteFailure } from '../terminal/write-failure.ts';

/** A smaller export needs no temporary files. */
const memoryBytesMax = 32 * 1024 * 1024;
const recordOverheadBytes = 256;
/** Once there are files, records move to them in batches of this size. */
const batchBytesMax = 1024 * 1024;

export class SortedRecords implements RecordBuffer {
  readonly #directory: string;
  #inMemory: BackupRecord[] = [];
  #memoryBytes = 0;
  #onDisk: NewestRecords | undefined;

  /** The directory is created when it is needed, and `clear` deletes it. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  async add({ key, value, contentType = '', ttlMs = 0 }: ExportRecord): Promise<void> {
    this.#inMemory.push({ key: Buffer.from(key), value, contentType, ttlMs });
    this.#memoryBytes += key.length + value.length + recordOverheadBytes;
    if (this.#memoryBytes > (this.#onDisk === undefined ? memoryBytesMax : batchBytesMax)) await this.#moveToDisk();
  }

  async *sorted(): AsyncGenerator<ExportRecord> {
    if (this.#onDisk !== undefined) await this.#moveToDisk();
    this.#inMemory.sort((one, other) => Buffer.compare(one.key, other.key));
    for await (const records of this.#onDisk?.records() ?? [this.#inMemory]) {
      for (const { key, value, contentType, ttlMs } of records) {
        yield { key, value, contentType: contentType || undefined, ttlMs: ttlMs || undefined };
      }
    }
  }

  async clear(): Promise<void> {
    this.#inMemory = [];
    this.#memoryBytes = 0;
    if (this.#onDisk === undefined) return;
    await this.#onDisk.close();
    this.#onDisk = undefined;
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #moveToDisk(): Promise<void> {
    try {
      this.#onDisk ??= await this.#open();
      await this.#onDisk.add(this.#inMemory.splice(0));
      await this.#onDisk.flush();
      this.#memoryBytes = 0;
    } catch (error) {
      const reason = errorMessage((error as Error).cause ?? error);
      const advice = 'Set TMPDIR to a directory with space for the export, or pass --no-atomic';
      throw new WriteFailure(this.#directory, new Error(`${reason}. ${advice}`));
    }
  }

  async #open(): Promise<NewestRecords> {
    const { NewestRecords } = await import('../../archive/read/newest-records.ts');
    await mkdir(this.#directory, { mode: 0o700 });
    return NewestRecords.open(this.#directory);
  }
}
