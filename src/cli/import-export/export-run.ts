/** `flotilla export`. After a failure the last line is missing, which lets import detect it. */
import { FlotillaError, type Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { withNewSnapshots } from '../../client/keys/held-snapshot.ts';
import { ExportWriter } from '../../libraries/import-export/export-format.ts';
import { latestScans, scansAtOneInstant } from '../../libraries/import-export/exporter.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { withSnapshotAdvice } from '../session/lost-snapshot.ts';
import { print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isStream, writeAtomically, writeStream, type Write } from '../terminal/output-file.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { WriteFailure } from '../terminal/write-failure.ts';

export interface ExportFlags extends ClientFlags, LiteralFlags {
  readonly output?: string;
  /** False with `--no-atomic`. */
  readonly atomic?: boolean;
}

interface ExportSource {
  readonly store: Store;
  readonly prefixes: readonly string[];
  readonly isAtomic: boolean;
  /** Only the backup role lets the token read some of the keys. The nodes then omit the leased ones, uncounted. */
  readonly readsAsBackup: boolean;
}

interface Counts {
  readonly keys: number;
  /** Undefined if their number is unknown. */
  readonly leasedKeys: number | undefined;
}

/** Resolves to false once the reader has gone. */
type WriteText = (text: string) => Promise<boolean>;

/** Lines are collected up to this length before they are written. */
const writeCharacters = 64 * 1024;

export async function runExport(prefixes: readonly string[], flags: ExportFlags): Promise<void> {
  const { output = '-', atomic: isAtomic = true } = flags;
  await withStore(flags, async (store) => {
    for (const prefix of prefixes) await refusePattern(store, prefix, flags);
    const source = { store, prefixes, isAtomic, readsAsBackup: isAtomic && (await needsBackupRole(store, prefixes)) };
    try {
      // A progress bar would mix with the export on a terminal, and with the next command's output at a pipe.
      if (output === '-' || output === '/dev/stdout') return await exportTo(print, source);
      const counts = await exportToPath(output, source);
      return await printLines(flags, counts, [`exported ${countOf(counts.keys, 'key')}`]);
    } catch (error) {
      const isBarred = !isAtomic && hasCode(error, 'forbidden');
      // The answer only improves the message, so a failure here must not replace the error.
      if (isBarred && (await needsBackupRole(store, prefixes).catch(() => false))) throw onlyAtomic(error);
      throw withSnapshotAdvice(error, 'The export is incomplete. Run it again, or pass --no-atomic.');
    }
  });
}

async function exportToPath(path: string, source: ExportSource): Promise<Counts> {
  const fill = (write: Write): Promise<Counts> => {
    const progress = new ProgressBar({ label: 'Exporting', unit: 'keys' });
    return exportTo((text) => write(Buffer.from(text)).then(() => true), source, progress);
  };
  try {
    // A pipe cannot take back the lines of a lost snapshot, so only a file starts again.
    return await ((await isStream(path))
      ? writeStream(path, fill)
      : withNewSnapshots(() => writeAtomically(path, fill)));
  } catch (error) {
    throw (error as NodeJS.ErrnoException).errno === undefined ? error : new WriteFailure(path, error);
  }
}

/** Omits leased keys. Imported without its lease, a lock would be held for ever. */
async function exportTo(write: WriteText, source: ExportSource, progress?: ProgressBar): Promise<Counts> {
  const { store, prefixes, isAtomic, readsAsBackup } = source;
  const writer = new ExportWriter();
  let leased = 0;
  const counts = (): Counts => ({ keys: writer.keys, leasedKeys: readsAsBackup ? undefined : leased });
  // Safety: the header comes first, so that a failed export also shows among others that are appended to one file.
  await write(writer.header());
  try {
    for await (const scan of (isAtomic ? scansAtOneInstant : latestScans)(store, prefixes)) {
      for await (const { key, value, metadata } of scan) {
        progress?.add(1);
        if (metadata?.leased === true) leased += 1;
        else writer.add({ key, value, contentType: metadata?.contentType, ttlMs: metadata?.ttlMs });
        if (writer.pendingLength >= writeCharacters && !(await write(writer.take()))) return counts();
      }
    }
    await write(writer.finish());
  } finally {
    progress?.clear();
  }
  if (readsAsBackup || leased > 0) {
    const omitted = readsAsBackup ? 'any leased keys' : countOf(leased, 'leased key');
    printNotice(`Leases are not carried over: omitted ${omitted}.`);
  }
  return counts();
}

async function needsBackupRole(store: Store, prefixes: readonly string[]): Promise<boolean> {
  const { required, roles, read } = await store.auth.whoami();
  if (!required || roles.includes('admin') || !roles.includes('backup')) return false;
  return !prefixes.every((prefix) => read.some((grant) => typeof grant === 'string' && prefix.startsWith(grant)));
}

function onlyAtomic(cause: unknown): FlotillaError {
  const detail =
    'With --no-atomic, export needs a read grant for the keys, which the backup role does not give. Omit --no-atomic.';
  return new FlotillaError({ code: 'forbidden', detail, outcome: 'not_applied', retryable: false, cause });
}
