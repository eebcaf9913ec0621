/** Groups a stream of records into log entries by partition, and keeps a bounded number of them in flight. */
import { importedBytes, type ImportedKey } from '../../../core/kv/commands/restore.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

export interface ImporterOptions {
  readonly partitionOf: (key: Uint8Array) => PartitionId;
  readonly send: (partition: PartitionId, records: readonly ImportedKey[]) => Promise<void>;
}

/** An entry exceeds this only by holding a single record. Every `limits.commandBytesMax` has room for either. */
const entryBytesMax = 60 * 1024;
/** With many partitions, entries are sent before they are full. */
const bufferedBytesMax = 2 * 1024 * 1024;
const inFlightBytesMax = 1024 * 1024;
const inFlightEntriesMax = 64;

interface ImportBatch {
  readonly records: ImportedKey[];
  bytes: number;
}

export class Importer {
  readonly #options: ImporterOptions;
  /** Oldest first. */
  readonly #buffered = new Map<PartitionId, ImportBatch>();
  #bufferedBytes = 0;
  #inFlightBytes = 0;
  #inFlightEntries = 0;
  readonly #errors: unknown[] = [];
  #onSettled: () => void = () => undefined;

  constructor(options: ImporterOptions) {
    this.#options = options;
  }

  /** Waits for buffer space. Throws the error of any entry that has failed. Calls must not overlap. */
  async add(records: readonly ImportedKey[]): Promise<void> {
    for (const record of records) {
      const partition = this.#options.partitionOf(record.key);
      const bytes = importedBytes(record);
      let entry = this.#buffered.get(partition);
      if (entry !== undefined && entry.bytes + bytes > entryBytesMax) {
        await this.#send(partition, entry);
        entry = undefined;
      }
      if (entry === undefined) this.#buffered.set(partition, (entry = { records: [], bytes: 0 }));
      entry.records.push(record);
      entry.bytes += bytes;
      this.#bufferedBytes += bytes;
      if (this.#bufferedBytes > bufferedBytesMax) await this.#sendDownTo(bufferedBytesMax);
    }
  }

  /** Resolves once every record has been acknowledged. */
  async finish(): Promise<void> {
    await this.#sendDownTo(0);
    await this.#waitWhile(() => this.#inFlightEntries > 0);
  }

  async #sendDownTo(bufferedBytes: number): Promise<void> {
    for (const [partition, entry] of this.#buffered) {
      if (this.#bufferedBytes <= bufferedBytes) return;
      await this.#send(partition, entry);
    }
  }

  async #send(partition: PartitionId, { records, bytes }: ImportBatch): Promise<void> {
    await this.#waitWhile(() => this.#inFlightBytes >= inFlightBytesMax || this.#inFlightEntries >= inFlightEntriesMax);
    this.#buffered.delete(partition);
    this.#bufferedBytes -= bytes;
    this.#inFlightBytes += bytes;
    this.#inFlightEntries += 1;
    void this.#options
      .send(partition, records)
      .catch((error: unknown) => this.#errors.push(error))
      .then(() => {
        this.#inFlightBytes -= bytes;
        this.#inFlightEntries -= 1;
        this.#onSettled();
      });
  }

  async #waitWhile(mustWait: () => boolean): Promise<void> {
    while (this.#errors.length === 0 && mustWait()) await new Promise<void>((resolve) => (this.#onSettled = resolve));
    if (this.#errors.length > 0) throw this.#errors[0];
  }
}
