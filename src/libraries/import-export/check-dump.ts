/** The first pass of an import. It reads everything and changes nothing, so that bad input is refused as a whole. */
import { BackupError } from '../../api/backup/backup-error.ts';
import { clockProblem } from '../../api/backup/elapsed-time.ts';
import { readBackup } from '../../api/backup/reader.ts';
import type { ClusterCheck } from './cluster-check.ts';
import { DumpParser, type ImportRecord } from './dump-parser.ts';
import { isSkipped, selected, targetPrefix, ttlMsOf, type ImportOptions } from './import-options.ts';
import { InputError, quoted } from './input-error.ts';
import { KeySet } from './key-set.ts';
import type { Rereadable } from './read-dump.ts';
import type { RecordFormat } from './records.ts';

export interface CheckedDump {
  /** Undefined for an empty array. */
  readonly format: RecordFormat | 'backup' | undefined;
  /** The input is one record and nothing else. */
  readonly isLoneRecord: boolean;
  readonly records: number;
  /** The number of those records that had expired at the check. */
  readonly expired: number;
  /** With `prune`: the keys of the other records, as they are written. */
  readonly keys: KeySet | undefined;
  /** The number of records to import that lose their lease, or their flags. */
  readonly dropped: { readonly lease: number; readonly flags: number };
  /** The first problems, in the order of the input. Nothing may be written unless this is empty. */
  readonly problems: readonly InputError[];
  /** False if the check stopped early, so that there may be more problems. */
  readonly isFullyChecked: boolean;
}

/** What the selected records have shown so far. */
interface Tally {
  records: number;
  expired: number;
  readonly keys: KeySet | undefined;
  readonly dropped: { lease: number; flags: number };
  firstLeased?: ImportRecord;
  /** When the backup was taken, once a TTL depends on that. */
  createdAtMs?: number | undefined;
}

/** After a problem, the check goes on only up to these limits, so that a huge wrong file is refused quickly. */
const problemsMax = 20;
const charactersAfterProblemMax = 16 * 1024 * 1024;

export async function checkDump(read: Rereadable, cluster: ClusterCheck, options: ImportOptions): Promise<CheckedDump> {
  const parser = new DumpParser(options);
  const keys = options.prune === true ? new KeySet() : undefined;
  const tally: Tally = { records: 0, expired: 0, keys, dropped: { lease: 0, flags: 0 } };
  const unmatched = new Set(options.prefixes);
  const problems: InputError[] = [];
  let isFullyChecked = true;
  let charactersMax = Infinity;
  const report = (problem: InputError | undefined): void => {
    if (problem === undefined) return;
    problems.push(problem);
    charactersMax = Math.min(charactersMax, parser.characters + charactersAfterProblemMax);
  };
  try {
    for await (const records of selected(read, parser, options, (prefix) => unmatched.delete(prefix))) {
      for (const record of records) {
        if (record instanceof InputError) {
          report(record);
        } else {
          count(record, tally, options);
          if (isSkipped(record, options)) continue;
          report(cluster.add(record));
          if (cluster.isSuspect(record) && (await cluster.oversized()).length > 0) charactersMax = 0;
        }
        isFullyChecked = problems.length < problemsMax && parser.characters <= charactersMax;
        if (!isFullyChecked) break;
      }
      if (!isFullyChecked) break;
    }
    if (parser.isBackup && isFullyChecked) await readBackup(read());
  } catch (error) {
    if (!(error instanceof InputError || error instanceof BackupError)) throw error;
    report(error instanceof InputError ? error : new InputError(error.message));
  }
  problems.push(...(await cluster.oversized()));
  if (problems.length === 0) {
    // Safety: with a mistyped prefix, or a point from before the keys existed, `prune` would delete them all.
    for (const prefix of unmatched) {
      const hint = prefix.includes('*') ? ' A * is not a wildcard.' : '';
      report(new InputError(`No key in it has the prefix ${quoted(prefix)}.${hint} Correct or omit that --prefix.`));
    }
    if (keys !== undefined) report(cluster.uncovered(targetPrefix(options)));
  }
  if (options.keepLeased !== true) report(leaseProblem(tally));
  if (options.pauseTtls !== true) report(elapsedTimeProblem(tally));
  const lineOf = ({ place }: InputError): number => place?.line ?? Number.MAX_SAFE_INTEGER;
  problems.sort((one, other) => lineOf(one) - lineOf(other));
  const { records, expired, dropped } = tally;
  const format = parser.isBackup ? 'backup' : parser.format;
  return { format, isLoneRecord: parser.isLoneRecord, records, expired, keys, dropped, problems, isFullyChecked };
}

function count(record: ImportRecord, tally: Tally, options: ImportOptions): void {
  tally.records += 1;
  // The input lacks an expired key, so `prune` deletes a live one of that name.
  if (ttlMsOf(record, options) === 0) tally.expired += 1;
  else tally.keys?.add(record.key);
  if (record.ttlMs !== undefined) tally.createdAtMs = record.createdAtMs;
  if (record.dropped === undefined || isSkipped(record, options)) return;
  tally.dropped[record.dropped] += 1;
  if (record.dropped === 'lease') tally.firstLeased ??= record;
}

/** Without its lease, a lock or the registration of a service would stay for ever. */
function leaseProblem({ firstLeased, dropped }: Tally): InputError | undefined {
  if (firstLeased === undefined) return undefined;
  const others = dropped.lease === 1 ? '' : `, like ${dropped.lease - 1} more,`;
  return new InputError(
    `The key ${quoted(firstLeased.key)}${others} has a lease in etcd, which cannot be imported. ` +
      'Pass --skip-leased to omit such keys, or --keep-leased to import them as keys that never expire.',
    firstLeased.place,
  );
}

function elapsedTimeProblem({ createdAtMs }: Tally): InputError | undefined {
  // An invalid time has been reported with the backup's header.
  if (createdAtMs === undefined || Number.isNaN(createdAtMs)) return undefined;
  const problem = clockProblem({ createdAtMs, nowMs: Date.now() });
  return problem === undefined ? undefined : new InputError(problem);
}
