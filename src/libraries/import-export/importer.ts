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

/** Writes are sent in waves of at most this size, which the client packs into batches. */
const waveRecordsMax = 2000;
const waveBytesMax = 4 * 1024 * 1024;

/**
 * Writes a dump that passed `checkDump`, and calls `onDone` for each record. After a failure, no call is in flight any
 * more. A key appears only once in a wave, so records with the same key apply in order.
 */
export async function writeDump(
  read: Rereadable,
  store: Store,
  options: ImportWriteOptions,
  onDone: (outcome: RecordOutcome) => void,
): Promise<void> {
  const wave = new Map<string, ImportRecord>();
  let waveBytes = 0;
  const flush = async (): Promise<void> => {
    const writes = Array.from(wave.values(), (record) => importRecord(store, record, options).then(onDone));
    const failure = (await Promise.allSettled(writes)).find((one) => one.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
    wave.clear();
    waveBytes = 0;
  };
  for await (const record of selected(read, new DumpParser(options), options)) {
    if (record instanceof InputError) throw record;
    const name = record.key.toString('latin1');
    if (wave.has(name) || wave.size >= waveRecordsMax || waveBytes >= waveBytesMax) await flush();
    wave.set(name, record);
    waveBytes += record.key.length + record.value.length;
  }
  await flush();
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
  const isDeleted = dryRun === true ? await store.has(key) : (await store.delete(key)).deleted;
  return isDeleted ? 'pruned' : 'expired';
}
