/** `flotilla import` of a dump: an export, a backup, or a point of an archive. */
import { FlotillaError, type Store } from '../../client/connect.ts';
import { checkDump, type CheckedDump } from '../../libraries/import-export/check-dump.ts';
import type { ClusterCheck } from '../../libraries/import-export/cluster-check.ts';
import { targetPrefix, type ImportOptions } from '../../libraries/import-export/import-options.ts';
import { writeDump, type ImportCounts, type RecordOutcome } from '../../libraries/import-export/importer.ts';
import { InputError } from '../../libraries/import-export/input-error.ts';
import type { InputFile } from '../../libraries/import-export/input-file.ts';
import { findSurplus } from '../../libraries/import-export/prune.ts';
import { deleteShown } from '../keys/delete-run.ts';
import { exitCodes, printLines, printNotice, type ClientFlags } from '../session/session.ts';
import { formatCount, ProgressBar } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { refuseForeignFlags } from './foreign-flags.ts';
import { printProblem } from './print-problem.ts';
import { confirmPrune } from './prune-run.ts';

export interface DumpFlags extends Omit<ClientFlags, 'dryRun'>, ImportOptions {
  readonly yes?: boolean;
  readonly keepChanged?: boolean;
}

export interface DumpInput {
  /** As the user gave it. */
  readonly path: string;
  readonly file: InputFile;
  /** The time of an archive's point. */
  readonly pointMs?: number | undefined;
  /** Printed if the dump is refused. */
  readonly advice?: string | undefined;
}

export async function importDump(
  store: Store,
  cluster: ClusterCheck,
  input: DumpInput,
  flags: DumpFlags,
): Promise<void> {
  const { path, file, pointMs, advice } = input;
  const dump = await check(file, cluster, flags);
  if (dump.problems.length > 0) return refuse(path, dump, advice);
  refuseForeignFlags(flags, 'dump');
  // Safety: the keys of a dump are absolute, so only a prefix says which of them replace those of the target.
  if (flags.prune === true && flags.prefixes.length === 0) {
    const alternative = mayBeSettings(dump, flags) ? ' If it holds settings, pass --format json.' : '';
    throw new InputError(`It is an export or a backup, so --prune needs a --prefix.${alternative}`);
  }
  await apply(file, store, { dump, flags, pointMs });
}

/** `{"key":"a","value":"b"}` is a valid export, and is imported as one. With `--into` alone, a deployment may be meant. */
function mayBeSettings({ isLoneRecord }: CheckedDump, { format, into, prefixes }: DumpFlags): boolean {
  return isLoneRecord && format === undefined && into !== undefined && prefixes.length === 0;
}

async function apply(
  file: InputFile,
  store: Store,
  { dump, flags, pointMs }: { dump: CheckedDump; flags: DumpFlags; pointMs: number | undefined },
): Promise<void> {
  const { keys, format, dropped } = dump;
  const records = dump.records - dump.expired;
  const dryRun = flags.dryRun === true;
  const prefix = targetPrefix(flags);
  const asks = !dryRun && flags.yes !== true;
  // Safety: an answer covers only the values that existed at the question, so a key that is written later stays.
  const keepChanged = asks || flags.keepChanged === true;
  const surplus = keys && (await findSurplus(store, { prefix, imported: keys, keepChanged }));
  if (surplus && !(await confirmPrune({ prefix, records, surplus }, !asks))) return;
  const { pruned: expiredDeletes, ...counts } = await write(file, store, dump, flags);
  // The deletes come last, so that an interrupted import leaves too many keys rather than too few.
  const shown = surplus && (dryRun ? { deleted: surplus.keys, kept: 0 } : await deleteShown(store, surplus));
  const outcome = shown && { ...shown, deleted: shown.deleted + expiredDeletes };
  // With --keep-changed, that outcome is what was asked for.
  if (asks && flags.keepChanged !== true && (outcome?.kept ?? 0) > 0) process.exitCode = exitCodes.conflict;
  for (const note of notes(dump, flags)) printNotice(note);
  const point = pointMs === undefined ? undefined : new Date(pointMs);
  const summary = { format, dryRun, ...counts, dropped, ...outcome, spared: surplus?.leased, point };
  const pruned =
    outcome === undefined ? '' : `; ${dryRun ? 'would delete' : 'deleted'} ${formatCount(outcome.deleted)}`;
  const reading = mayBeSettings(dump, flags) ? '; read as an export (if it holds settings, pass --format json)' : '';
  await printLines(flags, summary, [summaryLine(counts, flags) + pruned + reading]);
}

async function check(file: InputFile, cluster: ClusterCheck, flags: DumpFlags): Promise<CheckedDump> {
  const progress = new ProgressBar({ label: 'Checking', unit: 'bytes', total: file.bytes });
  let passes = 0;
  // A backup is read once more, for its checksum.
  const read = (): AsyncIterable<Buffer> => file.read(passes++ === 0 ? (bytes) => progress.add(bytes) : undefined);
  return checkDump(read, cluster, flags).finally(() => progress.clear());
}

async function write(
  file: InputFile,
  store: Store,
  dump: CheckedDump,
  flags: DumpFlags,
): Promise<Record<RecordOutcome, number>> {
  const label = flags.dryRun === true ? 'Comparing' : 'Importing';
  const progress = new ProgressBar({ label, unit: 'keys', total: dump.records });
  const counts = { created: 0, replaced: 0, existing: 0, expired: 0, leased: 0, pruned: 0 };
  const onDone = (outcome: RecordOutcome): void => {
    counts[outcome] += 1;
    if (outcome === 'pruned') counts.expired += 1;
    progress.add(1);
  };
  try {
    await writeDump(() => file.read(), store, { ...flags, spared: dump.keys }, onDone).finally(() => progress.clear());
    return counts;
  } catch (error) {
    if (flags.dryRun !== true && (error instanceof FlotillaError || error instanceof InputError)) {
      const written = `at least ${formatCount(counts.created + counts.replaced)} of ${countOf(dump.records, 'key')}`;
      printNotice(`The import stopped after writing ${written}. It is safe to run it again.`);
    }
    throw error;
  }
}

function refuse(path: string, { problems, isFullyChecked }: CheckedDump, advice: string | undefined): void {
  for (const problem of problems) printProblem(path, problem);
  if (advice !== undefined) printNotice(advice);
  const more = isFullyChecked ? '' : 'The rest of the input was not checked. ';
  printNotice(`${more}Nothing was imported.`);
}

function notes({ format, dropped: { flags } }: CheckedDump, options: ImportOptions): string[] {
  return [
    flags > 0 && `Flags are not carried over: ${countOf(flags, 'key')} had them in Consul.`,
    format === 'backup' &&
      targetPrefix(options) === '' &&
      'Import takes only the keys of a backup. To replace a cluster and keep fencing tokens rising, use "flotilla restore".',
  ].filter((note) => note !== false);
}

function summaryLine({ created, replaced, existing, expired, leased }: ImportCounts, { dryRun }: DumpFlags): string {
  const skipped = Object.entries({ existing, expired, leased }).filter(([, count]) => count > 0);
  const [imported, skip] = dryRun === true ? ['would import', 'would skip'] : ['imported', 'skipped'];
  return [
    `${imported} ${countOf(created + replaced, 'key')}: ${formatCount(created)} new, ${formatCount(replaced)} replaced`,
    ...skipped.map(([reason, count]) => `${skip} ${formatCount(count)} ${reason}`),
  ].join('; ');
}
