/** `flotilla backup ARCHIVE --follow`. It retries without end, unless its first point shows that it is set up wrongly. */
import { ArchiveError } from '../../archive/archive-error.ts';
import { followLimits } from '../../archive/limits.ts';
import type { StoredFile } from '../../archive/options.ts';
import { ContinuousBackup } from '../../archive/write/continuous-backup.ts';
import { FlotillaError, type Store } from '../../client/connect.ts';
import { exitCodes, line, print, printNotice, withStore } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { formatBytes } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { onStopRequest } from '../terminal/stop-signals.ts';
import { reportingArchiveErrors } from './archive-input.ts';
import type { BackupFlags } from './backup-run.ts';

export interface FollowFlags extends BackupFlags {
  /** Both in ms. */
  readonly every?: number;
  readonly keep?: number;
}

const exitMsMax = 2000;
const setupCodes = ['tls_failed', 'unauthenticated', 'forbidden'];

export async function runFollow(location: string, flags: FollowFlags): Promise<void> {
  const stop = new AbortController();
  onStopRequest({ stop: () => stop.abort(), stopAtOnce: (exitCode) => process.exit(exitCode) });
  const keepAlive = setInterval(() => undefined, 2 ** 30);
  try {
    for (const run = { reopens: true }; run.reopens;) {
      run.reopens = false;
      const work = async (store: Store): Promise<void> => {
        run.reopens = (await follow(store, location, flags, stop.signal)) === 'lost';
      };
      await reportingArchiveErrors(() => withStore(flags, work));
    }
  } finally {
    clearInterval(keepAlive);
    setTimeout(killIfFileSystemHangs, exitMsMax).unref();
  }
}

/** Even `process.exit` waits for a thread that hangs in the file system. */
function killIfFileSystemHangs(): void {
  if (process.getActiveResourcesInfo().includes('FSReqPromise')) process.kill(process.pid, 'SIGKILL');
}

/** `lost` means that an embedded store must be opened again, because its directory may have been replaced. */
async function follow(
  store: Store,
  location: string,
  flags: FollowFlags,
  stop: AbortSignal,
): Promise<'stopped' | 'lost'> {
  const { every = followLimits.everyMsDefault, keep = followLimits.keepMsDefault, credentials = true, json } = flags;
  let ending: Error | undefined;
  const backup: ContinuousBackup = new ContinuousBackup({
    ...{ store, location, everyMs: every, keepMs: keep, credentials },
    ...{ maxPauseMs: flags.maxPause, timeoutMs: flags.timeout },
    onStored: (file) => {
      // A full or closed log must not end the backup.
      if (json === true || file.kind === 'base')
        print(json === true ? line(file) : baseLine(file)).catch(() => undefined);
    },
    onResumed: (time) => printNotice(`resumed with the point ${time.toISOString()}`),
    onError: (error, { hasFailedPoint }) => {
      if ((hasFailedPoint && isSetupMistake(error, backup)) || isLost(error, flags)) ending ??= error;
      if (ending === undefined) printNotice(error.message);
      else backup.abort();
    },
  });
  let closing: Promise<boolean> | undefined;
  const close = (): void => {
    closing = backup.close();
  };
  if (stop.aborted) close();
  stop.addEventListener('abort', close);
  const failure = (await backup.ended) ?? ending;
  stop.removeEventListener('abort', close);
  if (failure === undefined) return reportStop(backup, (await closing) === true);
  if (!backup.hasConnected || !isLost(failure, flags)) throw failure;
  printNotice(`opening ${flags.data ?? ''} again: ${failure.message}`);
  return 'lost';
}

function reportStop({ newestPoint }: ContinuousBackup, isCurrent: boolean): 'stopped' {
  const newest = newestPoint?.toISOString();
  if (!isCurrent) process.exitCode = exitCodes.unavailable;
  if (newest === undefined) printNotice('stopped before a point was stored');
  else if (isCurrent) printNotice(`stopped at the point ${newest}`);
  else printNotice(`could not store a last point, so the archive lacks any writes after ${newest}`);
  return 'stopped';
}

function isSetupMistake(error: Error, { newestPoint, hasConnected }: ContinuousBackup): boolean {
  if (newestPoint !== undefined) return false;
  if (error instanceof ArchiveError) return error.code === 'refused';
  if (!(error instanceof FlotillaError)) return false;
  return error.code === 'unreachable' ? !hasConnected : setupCodes.includes(error.code);
}

function isLost(error: Error, { data }: FollowFlags): boolean {
  const codes = ['unreachable', 'storage_failed', 'wrong_cluster', 'closed'];
  return data !== undefined && error instanceof FlotillaError && codes.includes(error.code);
}

function baseLine({ keys, bytes, path }: StoredFile): string {
  return `stored a base of ${countOf(keys, 'key')} (${formatBytes(bytes)}) as ${escapeField(path)}\n`;
}
