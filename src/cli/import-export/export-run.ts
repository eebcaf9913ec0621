/** `flotilla export`. After a failure the last line is missing, which lets import detect it. */
import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FlotillaError, type Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { ExportWriter, recordLine, type ExportRecord } from '../../libraries/import-export/export-format.ts';
import { exportRecords } from '../../libraries/import-export/exporter.ts';
import { failureCauses, readMoment, type RecordBuffer } from '../../libraries/import-export/one-moment.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isStream, removedAtSignal, writeAtomically, writeStream, type Write } from '../terminal/output-file.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { WriteFailure } from '../terminal/write-failure.ts';
import { SortedLines } from './sorted-lines.ts';

export interface ExportFlags extends ClientFlags, LiteralFlags {
  readonly output?: string;
  /** False with `--no-atomic`. */
  readonly atomic?: boolean;
}

interface Counts {
  readonly keys: number;
  /** Undefined if their number is unknown. */
  readonly leasedKeys: number | undefined;
}

/** Resolves to false once the reader has gone. */
type WriteText = (text: string) => Promise<boolean>;

/** Passes the records' lines to `use` in key order, and resolves with the number of leased keys that it has omitted. */
type RecordSource = (use: (lines: AsyncIterable<string>) => Promise<void>) => Promise<number | undefined>;

/** Lines are collected up to this length before they are written. */
const writeCharacters = 64 * 1024;

export async function runExport(prefixes: readonly string[], flags: ExportFlags): Promise<void> {
  const { output = '-' } = flags;
  const isPrinted = output === '-' || output === '/dev/stdout';
  // On a terminal, the bar would mix with the export. At a pipe, it could mix with the next command's output.
  const progress = isPrinted ? undefined : new ProgressBar({ label: 'Exporting', unit: 'keys' });
  await withStore(flags, async (store) => {
    for (const prefix of prefixes) await refusePattern(store, prefix, flags);
    const source = flags.atomic === false ? scanned(store, prefixes) : atOneMoment(store, prefixes, !isPrinted);
    if (isPrinted) return exportTo(print, source, progress);
    const fill = (write: Write): Promise<Counts> =>
      exportTo((text) => write(Buffer.from(text)).then(() => true), source, progress);
    try {
      const counts = await ((await isStream(output)) ? writeStream : writeAtomically)(output, fill);
      return await printLines(flags, counts, [`exported ${countOf(counts.keys, 'key')}`]);
    } catch (error) {
      throw (error as NodeJS.ErrnoException).errno === undefined ? error : new WriteFailure(output, error);
    }
  });
}

async function exportTo(write: WriteText, source: RecordSource, progress: ProgressBar | undefined): Promise<Counts> {
  const writer = new ExportWriter();
  // Safety: the header comes first, so that a failed export also shows among others that are appended to one file.
  await write(writer.header());
  const leasedKeys = await source(async (lines) => {
    let text = '';
    for await (const line of lines) {
      text += writer.record(line);
      progress?.add(1);
      if (text.length < writeCharacters) continue;
      if (!(await write(text))) return;
      text = '';
    }
    await write(text + writer.trailer());
  }).finally(() => progress?.clear());
  if (leasedKeys !== 0) {
    const omitted = leasedKeys === undefined ? 'any leased keys' : countOf(leasedKeys, 'leased key');
    printNotice(`Leases are not carried over: omitted ${omitted}.`);
  }
  return { keys: writer.keys, leasedKeys };
}

function scanned(store: Store, prefixes: readonly string[]): RecordSource {
  return async (use) => {
    let leasedKeys = 0;
    await use(linesOf(exportRecords(store, prefixes, () => (leasedKeys += 1)))).catch(async (error: unknown) => {
      throw hasCode(error, 'forbidden') && (await hasBackupRole(store)) ? onlyByCut(error) : error;
    });
    return leasedKeys;
  };
}

async function* linesOf(records: AsyncIterable<ExportRecord>): AsyncGenerator<string> {
  for await (const record of records) yield recordLine(record);
}

/** The answer only improves the message of another error, so a failure here must not replace that error. */
async function hasBackupRole(store: Store): Promise<boolean> {
  const identity = await store.auth.whoami().catch(() => undefined);
  return identity?.roles.includes('backup') === true;
}

function onlyByCut(cause: unknown): FlotillaError {
  const detail =
    'With --no-atomic, export needs a read grant for the keys, which the backup role does not give. Omit --no-atomic.';
  return new FlotillaError({ code: 'forbidden', detail, outcome: 'not_applied', retryable: false, cause });
}

function atOneMoment(store: Store, prefixes: readonly string[], showsProgress: boolean): RecordSource {
  const directory = join(tmpdir(), `flotilla-export-${randomUUID()}`);
  const lines = new SortedLines(directory);
  const progress = showsProgress ? new ProgressBar({ label: 'Reading', unit: 'keys' }) : undefined;
  const buffer: RecordBuffer = {
    add: (record) => {
      progress?.add(1);
      return lines.add(record);
    },
    clear: () => lines.clear(),
  };
  return (use) =>
    removedAtSignal(directory, async () => {
      const moment = await readMoment(store, prefixes, buffer).finally(() => progress?.clear());
      if (moment.type !== 'read') throw notOneMoment(failureCauses[moment.type]);
      await use(lines.sorted());
      return moment.leasedKeys;
    }).finally(() => lines.clear());
}

function notOneMoment(cause: string): FlotillaError {
  const detail =
    `${cause}, so the export would not show one moment. Stop the writers, export a smaller prefix, or use a token ` +
    'with the backup role. To accept keys from different moments, pass --no-atomic.';
  return new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: true });
}
