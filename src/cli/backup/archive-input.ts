/** Lets `restore` and `import` read a point of an archive as they read a file. */
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ArchiveError } from '../../archive/archive-error.ts';
import { isoTime } from '../../archive/names.ts';
import type { PointRequest, SavedPoint } from '../../archive/read/save-point.ts';
import { isAddress } from '../../archive/stores/open-store.ts';
import { errorMessage } from '../../base/errors.ts';
import { exitCodes, printNotice } from '../session/session.ts';
import { removedAtSignal } from '../terminal/output-file.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { usageExitCode } from '../terminal/report.ts';
import type { PointFlags } from './archive-options.ts';

export async function isArchive(location: string): Promise<boolean> {
  if (location === '-') return false;
  return isAddress(location) || (await stat(location).catch(() => undefined))?.isDirectory() === true;
}

/** Calls `use` with the point if `location` is an archive, and otherwise with undefined. */
export async function withPoint(
  location: string,
  {
    at,
    cluster,
    ...request
  }: PointFlags & Pick<PointRequest, 'prefixes' | 'isForRestore' | 'credentials' | 'pauseTtls'>,
  use: (point: SavedPoint | undefined) => Promise<void>,
): Promise<void> {
  if (!(await isArchive(location))) {
    if (at === undefined && cluster === undefined) return use(undefined);
    process.exitCode = usageExitCode;
    const exists = location === '-' || (await stat(location).catch(() => undefined)) !== undefined;
    return printNotice(
      `--at and --cluster need an archive, but ${location} ${exists ? 'is a file' : 'does not exist'}.`,
    );
  }
  const { savePoint } = await import('../../archive/read/save-point.ts');
  const progress = new ProgressBar({ label: 'Reading', unit: 'files' });
  const onFile = (read: number, total: number): void => {
    progress.total = total;
    progress.add(read === 0 ? 0 : 1);
  };
  await reportingArchiveErrors(async () => {
    const directory = await mkdtemp(join(tmpdir(), 'flotilla-archive-')).catch((error: unknown) => {
      throw new ArchiveError('unavailable', `Cannot create a temporary directory: ${errorMessage(error)}. Set TMPDIR.`);
    });
    await removedAtSignal(directory, async () => {
      const saving = savePoint(location, { ...request, atMs: at, clusterId: cluster, directory, onFile });
      const point = await saving.finally(() => progress.clear());
      printNotice(`using the point ${isoTime(point.timeMs)} of cluster ${point.clusterId}`);
      for (const warning of point.warnings) printNotice(`warning: ${warning}`);
      await use(point);
    }).finally(() => rm(directory, { recursive: true, force: true }));
  });
}

export async function reportingArchiveErrors(work: () => Promise<unknown>): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!(error instanceof ArchiveError)) throw error;
    printNotice(error.message);
    const codes: Partial<Record<ArchiveError['code'], number>> = {
      unavailable: exitCodes.unavailable,
      choose_cluster: usageExitCode,
    };
    process.exitCode = codes[error.code] ?? exitCodes.other;
  }
}
