import { FlotillaError, type Store } from '../../client/connect.ts';
import { checkDump, type CheckedDump } from '../../client/import-export/check-dump.ts';
import { ClusterCheck } from '../../client/import-export/cluster-check.ts';
import { targetPrefix, type ImportOptions } from '../../client/import-export/import-options.ts';
import { writeDump, type ImportCounts, type RecordOutcome } from '../../client/import-export/importer.ts';
import { InputError } from '../../client/import-export/input-error.ts';
import { InputFile } from '../../client/import-export/input-file.ts';
import { findSurplus } from '../../client/import-export/prune.ts';
import { withPoint } from '../backup/archive-input.ts';
import type { PointFlags } from '../backup/archive-options.ts';
import { deleteShown } from '../keys/delete-run.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { definedOnly } from '../keys/run.ts';
import { exitCodes, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { formatCount, ProgressBar } from '../terminal/progress.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';
import { confirmPrune } from './prune-run.ts';

export interface ImportFlags extends Omit<ClientFlags, 'dryRun'>, ImportOptions, LiteralFlags, PointFlags {
  readonly yes?: boolean;
  readonly keepChanged?: boolean;
}

export async function runImport(path: string, flags: ImportFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { at, cluster: clusterId, prefixes, ifAbsent, dryRun, prune, pauseTtls } = flags;
    // First, so that a wrong address or token shows before a long pipe is read.
    const cluster = await ClusterCheck.create(store, ifAbsent === true || dryRun === true || prune === true);
    await refusePattern(store, flags.into, flags);
    const wanted = definedOnly({
      at,
      cluster: clusterId,
      prefixes: prefixes.length === 0 ? undefined : prefixes.map((prefix) => Buffer.from(prefix)),
    });
    await withPoint(path, { ...wanted, isForRestore: false, pauseTtls }, async (point) => {
      let file: InputFile | undefined;
      try {
        file = await InputFile.open(point?.path ?? path);
        const dump = await check(file, cluster, flags);
        if (dump.problems.length > 0) return refuse(path, dump);
        await apply(file, store, { dump, flags, pointMs: point?.timeMs });
      } catch (error) {
        if (!(error instanceof InputError)) throw error;
        printProblem(path, error);
      } finally {
        await file?.close();
      }
    });
  });
}

async function apply(
  file: InputFile,
  store: Store,
  { dump, flags, pointMs }: { dump: CheckedDump; flags: ImportFlags; pointMs: number | undefined },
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
  await printLines(flags, summary, [summaryLine(counts, flags) + pruned]);
}

async function check(file: InputFile, cluster: ClusterCheck, flags: ImportFlags): Promise<CheckedDump> {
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
  flags: ImportFlags,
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

function refuse(path: string, { problems, isFullyChecked }: CheckedDump): void {
  for (const problem of problems) printProblem(path, problem);
  const more = isFullyChecked ? '' : 'The rest of the input was not checked. ';
  printNotice(`${more}Nothing was imported.`);
}

function printProblem(path: string, { message, place }: InputError): void {
  const parts = [path === '-' ? 'standard input' : path];
  if (place !== undefined) parts.push(`line ${place.line}`);
  if (place?.column !== undefined) parts.push(`column ${place.column}`);
  printNotice(`${parts.join(', ')}: ${message}`);
  process.exitCode = usageExitCode;
}

function notes({ format, dropped: { flags } }: CheckedDump, options: ImportOptions): string[] {
  return [
    flags > 0 && `Flags are not carried over: ${countOf(flags, 'key')} had them in Consul.`,
    format === 'backup' &&
      targetPrefix(options) === '' &&
      'Import takes only the keys of a backup. To replace a cluster and keep fencing tokens rising, use "flotilla restore".',
  ].filter((note) => note !== false);
}

function summaryLine({ created, replaced, existing, expired, leased }: ImportCounts, { dryRun }: ImportFlags): string {
  const skipped = Object.entries({ existing, expired, leased }).filter(([, count]) => count > 0);
  const [imported, skip] = dryRun === true ? ['would import', 'would skip'] : ['imported', 'skipped'];
  return [
    `${imported} ${countOf(created + replaced, 'key')}: ${formatCount(created)} new, ${formatCount(replaced)} replaced`,
    ...skipped.map(([reason, count]) => `${skip} ${formatCount(count)} ${reason}`),
  ].join('; ');
}
