/** The second pass of an import, which writes the records that `check-dump.ts` has accepted. */
import { FlotillaError, type Store } from '../../client/connect.ts';
import { DumpParser, type ImportRecord } from './dump-parser.ts';
import { isSkipped, selected, ttlMsOf, type ImportOptions } from './import-options.ts';
import { InputError } from './input-error.ts';
import type { KeySet } from './key-set.ts';
import type { Rereadable } from './read-dump.ts';

/** The number of records with each outcome. The last three kinds were skipped. */
export type ImportCounts = Record<'created' | 'replaced' | 'existing' | 'expired' | 'leased', number>;

/** `pruned`: the record has expired, and its key was deleted. */
export type RecordOutcome = keyof ImportCounts | 'pruned';

export interface ImportWriteOptions extends ImportOptions {
  /** The keys that the caller's prune spares. If the record of one has expired since the check, it is deleted here. */
  readonly spared: KeySet | undefined;
}

/** The limits of the writes in flight, which the client packs into batches. */
const inFlightRecordsMax = 2000;
const inFlightBytesMax = 4 * 1024 * 1024;

/**
 * Writes a dump that passed `checkDump`, and calls `onDone` for each record. Later records are parsed while earlier ones
 * commit. After a failure, no further write starts, and no call is in flight any more.
 */
export async function writeDump(
  read: Rereadable,
  store: Store,
  options: ImportWriteOptions,
  onDone: (outcome: RecordOutcome) => void,
): Promise<void> {
  const writes = new ImportWrites((record) => importRecord(store, record, options).then(onDone));
  try {
    for await (const records of selected(read, new DumpParser(options), options)) {
      for (const record of records) {
        if (record instanceof InputError) throw record;
        while (!writes.maybeStart(record)) await writes.nextEnd();
      }
    }
  } finally {
    while (!writes.isIdle) await writes.nextEnd();
  }
  writes.throwIfFailed();
}

/** Safety: concurrent calls have no order, so a record waits until an earlier one with its key has been written. */
class ImportWrites {
  readonly #write: (record: ImportRecord) => Promise<void>;
  /** The keys in flight, in Latin-1. */
  readonly #names = new Set<string>();
  #bytes = 0;
  #failure: { readonly error: unknown } | undefined;
  #onEnd: (() => void) | undefined;

  constructor(write: (record: ImportRecord) => Promise<void>) {
    this.#write = write;
  }

  get isIdle(): boolean {
    return this.#names.size === 0;
  }

  /** Returns false if the record must wait for a write in flight. Throws once any write has failed. */
  maybeStart(record: ImportRecord): boolean {
    this.throwIfFailed();
    const name = record.key.toString('latin1');
    if (this.#names.has(name) || this.#names.size >= inFlightRecordsMax || this.#bytes >= inFlightBytesMax)
      return false;
    const bytes = record.key.length + record.value.length;
    this.#names.add(name);
    this.#bytes += bytes;
    const end = (): void => {
      this.#names.delete(name);
      this.#bytes -= bytes;
      this.#onEnd?.();
    };
    this.#write(record).then(end, (error: unknown) => {
      this.#failure ??= { error };
      end();
    });
    return true;
  }

  /** Resolves when a write in flight has ended. There must be one. */
  nextEnd(): Promise<void> {
    return new Promise((resolve) => (this.#onEnd = resolve));
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}

async function importRecord(store: Store, record: ImportRecord, options: ImportWriteOptions): Promise<RecordOutcome> {
  const { key, value, contentType } = record;
  const ttlMs = ttlMsOf(record, options);
  if (isSkipped(record, options)) return 'leased';
  if (ttlMs === 0) return pruneExpired(store, key, options);
  if (options.dryRun === true) {
    if ((await store.get(key)) === undefined) return 'created';
    return options.ifAbsent === true ? 'existing' : 'replaced';
  }
  try {
    const { created } = await store.set(key, value, {
      ...(contentType !== undefined && { contentType }),
      ...(ttlMs !== undefined && { ttl: `${ttlMs}ms` }),
      ...(options.ifAbsent === true && { ifNoneMatch: '*' }),
    });
    return created ? 'created' : 'replaced';
  } catch (error) {
    if (error instanceof FlotillaError && error.code === 'precondition_failed') return 'existing';
    throw error;
  }
}

async function pruneExpired(
  store: Store,
  key: Buffer,
  { spared, ifAbsent, dryRun }: ImportWriteOptions,
): Promise<RecordOutcome> {
  // With `ifAbsent`, the record would have left a live key alone.
  if (spared?.has(key) !== true || ifAbsent === true) return 'expired';
  // A prune spares leased keys, and only a listing shows a key's lease.
  const page = await store.page({ prefix: key, limit: 1, keysOnly: true, metadata: true, consistency: 'latest' });
  const [live] = page.entries;
  if (live === undefined || !key.equals(Buffer.from(live.key)) || live.metadata?.leased === true) return 'expired';
  if (dryRun === true) return 'pruned';
  try {
    // Safety: the key may get a lease after the listing, which changes its ETag.
    return (await store.delete(key, { ifMatch: live.etag })).deleted ? 'pruned' : 'expired';
  } catch (error) {
    if (error instanceof FlotillaError && error.code === 'precondition_failed') return 'expired';
    throw error;
  }
}
