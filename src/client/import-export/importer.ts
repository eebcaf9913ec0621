/** The two passes of an import: `checkDump` reads everything and changes nothing, then `writeDump` writes. */
import { BackupError } from '../../api/backup/backup-error.ts';
import { readBackup } from '../../api/backup/reader.ts';
import { FlotillaError, type Store } from '../connect.ts';
import type { ClusterCheck } from './cluster-check.ts';
import { DumpParser, type DumpOptions, type ImportRecord } from './dump-parser.ts';
import { InputError, quoted } from './input-error.ts';
import { KeySet } from './key-set.ts';
import { readDump, type Rereadable } from './read-dump.ts';
import type { RecordFormat } from './records.ts';

export interface ImportOptions extends DumpOptions {
  readonly dryRun?: boolean | undefined;
  readonly ifAbsent?: boolean | undefined;
  /** A dump with leased keys is refused without one of these two. */
  readonly skipLeased?: boolean | undefined;
  readonly keepLeased?: boolean | undefined;
  /** Takes only the records whose keys start with one of them, or all without any. `into` and `prune` allow one. */
  readonly prefixes: readonly string[];
  /** Replaces the prefix in their keys. */
  readonly into?: string | undefined;
  /** The caller will delete the other keys under the target prefix. */
  readonly prune?: boolean | undefined;
}

export interface CheckedDump {
  /** Undefined for an empty array. */
  readonly format: RecordFormat | 'backup' | undefined;
  readonly records: number;
  /** With `prune`: the keys of the records, as they are written. */
  readonly keys: KeySet | undefined;
  /** The number of records to import that lose their lease, or their flags. */
  readonly dropped: { readonly lease: number; readonly flags: number };
  /** The first problems, in the order of the input. Nothing may be written unless this is empty. */
  readonly problems: readonly InputError[];
  /** False if the check stopped early, so that there may be more problems. */
  readonly isFullyChecked: boolean;
}

/** The number of records with each outcome. The last three kinds were skipped. */
export type ImportCounts = Record<'created' | 'replaced' | 'existing' | 'expired' | 'leased', number>;

/** After a problem, the check goes on only up to these limits, so that a huge wrong file is refused quickly. */
const problemsMax = 20;
const charactersAfterProblemMax = 16 * 1024 * 1024;

/** Writes are sent in waves of at most this size, which the client packs into batches. */
const waveRecordsMax = 2000;
const waveBytesMax = 4 * 1024 * 1024;

export async function checkDump(read: Rereadable, cluster: ClusterCheck, options: ImportOptions): Promise<CheckedDump> {
  const parser = new DumpParser(options);
  const problems: InputError[] = [];
  const dropped = { lease: 0, flags: 0 };
  const keys = options.prune === true ? new KeySet() : undefined;
  const unmatched = new Set(options.prefixes);
  let records = 0;
  let firstLeased: ImportRecord | undefined;
  let isFullyChecked = true;
  let charactersMax = Infinity;
  const report = (problem: InputError | undefined): void => {
    if (problem === undefined) return;
    problems.push(problem);
    charactersMax = Math.min(charactersMax, parser.characters + charactersAfterProblemMax);
  };
  try {
    for await (const record of selected(read, parser, options, (prefix) => unmatched.delete(prefix))) {
      records += 1;
      if (!(record instanceof InputError)) keys?.add(record.key);
      if (record instanceof InputError) report(record);
      else if (!isSkipped(record, options)) {
        report(cluster.add(record));
        if (record.dropped !== undefined) dropped[record.dropped] += 1;
        if (record.dropped === 'lease') firstLeased ??= record;
        if (cluster.isSuspect(record) && (await cluster.oversized()).length > 0) charactersMax = 0;
      }
      isFullyChecked = problems.length < problemsMax && parser.characters <= charactersMax;
      if (!isFullyChecked) break;
    }
    if (parser.isBackup && isFullyChecked) await readBackup(read());
  } catch (error) {
    if (!(error instanceof InputError || error instanceof BackupError)) throw error;
    problems.push(error instanceof InputError ? error : new InputError(error.message));
  }
  problems.push(...(await cluster.oversized()));
  if (problems.length === 0) {
    // Safety: with a mistyped prefix, or a point from before the keys existed, `prune` would delete them all.
    for (const prefix of unmatched)
      report(new InputError(`No key in it has the prefix ${quoted(prefix)}. Correct or omit that --prefix.`));
    if (keys !== undefined) report(cluster.uncovered(targetPrefix(options)));
  }
  if (firstLeased !== undefined && options.keepLeased !== true) report(leaseProblem(firstLeased, dropped.lease));
  const lineOf = ({ place }: InputError): number => place?.line ?? Number.MAX_SAFE_INTEGER;
  problems.sort((one, other) => lineOf(one) - lineOf(other));
  const format = parser.isBackup ? 'backup' : parser.format;
  return { format, records, keys, dropped, problems, isFullyChecked };
}

/** Without its lease, a lock or the registration of a service would stay for ever. */
function leaseProblem({ key, place }: ImportRecord, count: number): InputError {
  const others = count === 1 ? '' : `, like ${count - 1} more,`;
  return new InputError(
    `The key ${quoted(key)}${others} has a lease in etcd, which cannot be imported. ` +
      'Pass --skip-leased to omit such keys, or --keep-leased to import them as keys that never expire.',
    place,
  );
}

export function targetPrefix({ prefixes: [prefix = ''], into = prefix }: ImportOptions): string {
  return into;
}

/**
 * Writes a dump that passed `checkDump`, and calls `onDone` for each record. After a failure, no call is in flight any
 * more. A key appears only once in a wave, so records with the same key apply in order.
 */
export async function writeDump(
  read: Rereadable,
  store: Store,
  options: ImportOptions,
  onDone: (outcome: keyof ImportCounts) => void,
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

/** The records under the prefixes, with the keys that they get. A bad record counts wherever it is. */
async function* selected(
  read: Rereadable,
  parser: DumpParser,
  options: ImportOptions,
  onMatch?: (prefix: string) => void,
): AsyncGenerator<ImportRecord | InputError> {
  const texts = options.prefixes.length === 0 ? [''] : options.prefixes;
  const prefixes = texts.map((text) => ({ text, bytes: Buffer.from(text) }));
  const to = options.into === undefined ? undefined : Buffer.from(options.into);
  for await (const record of readDump(read, parser)) {
    if (record instanceof InputError) {
      yield record;
      continue;
    }
    const matches = prefixes.filter(({ bytes }) => bytes.equals(record.key.subarray(0, bytes.length)));
    for (const { text } of matches) onMatch?.(text);
    const [from] = matches;
    if (from === undefined) continue;
    const key = to === undefined ? record.key : Buffer.concat([to, record.key.subarray(from.bytes.length)]);
    if (key.length > 0) yield { ...record, key };
    else yield new InputError(`Without its prefix, the key ${quoted(record.key)} is empty.`, record.place);
  }
}

async function importRecord(store: Store, record: ImportRecord, options: ImportOptions): Promise<keyof ImportCounts> {
  const { key, value, contentType, expiresAt } = record;
  const ttlMs = expiresAt === undefined ? record.ttlMs : expiresAt - Date.now();
  if (isSkipped(record, options)) return 'leased';
  if (ttlMs !== undefined && ttlMs <= 0) return 'expired';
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

function isSkipped({ dropped }: ImportRecord, { skipLeased }: ImportOptions): boolean {
  return dropped === 'lease' && skipLeased === true;
}
