/** Runs `flotilla backup`. The download is verified as it arrives, so success means a file that can be restored. */
import { createReadStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { getSystemErrorMap } from 'node:util';
import { BackupError } from '../../api/backup/backup-error.ts';
import { openBackup, readBackup, type BackupSummary } from '../../api/backup/reader.ts';
import { isAddress } from '../../archive/stores/open-store.ts';
import { asError } from '../../base/errors.ts';
import { FlotillaError, type Store } from '../../client/connect.ts';
import { verifiedByReader } from '../../client/library-hooks.ts';
import { definedOnly } from '../keys/run.ts';
import { exitCodes, line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isStream, writeAtomically, writeStream, type Write } from '../terminal/output-file.ts';
import { formatBytes, ProgressBar } from '../terminal/progress.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';
import { escapeField } from '../terminal/escape.ts';
import { WriteFailure } from '../terminal/write-failure.ts';

export interface BackupFlags extends ClientFlags {
  readonly credentials?: boolean;
  /** In ms. */
  readonly maxPause?: number;
}

const attemptsMax = 3;
const retryDelayMs = 1000;

export async function runBackup(file: string, flags: BackupFlags): Promise<void> {
  const isStdout = file === '-' || file === '/dev/stdout';
  if (file === '' || file.endsWith('/') || isAddress(file)) {
    return misused('Name a file, such as backups/flotilla.ndjson.gz. An archive needs --follow.');
  }
  if (isStdout && process.stdout.isTTY) return misused('A backup is binary. Redirect it, or name a file.');
  await withStore(flags, async (store) => {
    // Bytes written to a pipe cannot be retracted, so no retry is possible after the first write.
    const isPipe = isStdout || (await isStream(file));
    let written = false;
    const fill = (write: Write): Promise<BackupSummary> =>
      download(store, flags, (chunk) => {
        written = true;
        return write(chunk);
      });
    const mayRetry = (): boolean => !(isPipe && written);
    try {
      const summary = isStdout
        ? await retrying(() => fill(printChunk), mayRetry)
        : isPipe
          ? await writeStream(file, (write) => retrying(() => fill(write), mayRetry))
          : await retrying(() => writeAtomically(file, fill), mayRetry);
      await confirmOrWarn(store);
      const text = report(summary, flags, { file, verb: 'backed up' });
      if (isStdout) process.stderr.write(text);
      else await print(text);
    } catch (error) {
      fail(error, `write ${file}`, 'The download was damaged on its way');
      if ((error as NodeJS.ErrnoException).code === 'EISDIR')
        printNotice('Name a file, or keep an archive with --follow.');
    }
  });
}

export async function runVerify(file: string, flags: ClientFlags): Promise<void> {
  if (file === '-' && process.stdin.isTTY) return misused('Pipe a backup into this command, or name a file.');
  const name = file === '-' ? 'standard input' : file;
  try {
    const summary = await verifyWithProgress(file === '-' ? process.stdin : createReadStream(file));
    await print(report(summary, flags, { file, verb: 'verified' }));
  } catch (error) {
    fail(error, `read ${name}`, name);
  }
}

/** The file is stored, so an error must not fail the command. */
async function confirmOrWarn(store: Store): Promise<void> {
  try {
    await store.confirmBackup();
  } catch (error) {
    printNotice(`warning: the backup is complete, but the nodes' metrics may not show it: ${asError(error).message}`);
  }
}

/** Unlike `readWithProgress`, this accepts an increment. */
async function verifyWithProgress(source: AsyncIterable<Uint8Array>): Promise<BackupSummary> {
  const file = await openBackup(source);
  const progress = new ProgressBar({ label: 'Verifying', unit: 'keys', total: file.header.keysMax });
  try {
    for await (const records of file.batches) progress.add(records.length);
    return file.summary();
  } finally {
    progress.clear();
  }
}

function download(store: Store, { credentials, maxPause }: BackupFlags, write: Write): Promise<BackupSummary> {
  async function* copied(): AsyncGenerator<Uint8Array> {
    const options = { ...definedOnly({ credentials, maxPauseMs: maxPause }), confirm: true, ...verifiedByReader };
    for await (const chunk of store.backup(options)) {
      await write(chunk);
      yield chunk;
    }
  }
  return readWithProgress(copied(), 'Backing up');
}

export async function readWithProgress(source: AsyncIterable<Uint8Array>, label: string): Promise<BackupSummary> {
  const progress = new ProgressBar({ label, unit: 'keys' });
  try {
    return await readBackup(source, {
      onHeader: ({ keysMax }) => void (progress.total = keysMax),
      onRecords: (records) => progress.add(records.length),
    });
  } finally {
    progress.clear();
  }
}

/** Starts over with a new cut if a node was lost or a partition had no leader. */
async function retrying<Result>(attempt: () => Promise<Result>, mayRetry: () => boolean): Promise<Result> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await attempt();
    } catch (error) {
      const reason = transientReasonOf(error);
      if (reason === undefined || attempts === attemptsMax || !mayRetry()) throw error;
      printNotice(`attempt ${attempts} of ${attemptsMax} failed: ${reason}`);
      await sleep(retryDelayMs);
    }
  }
}

function transientReasonOf(error: unknown): string | undefined {
  // Behind some proxies, a lost node shows only in the file's missing end.
  if (error instanceof BackupError) return error.problem === 'truncated' ? error.message : undefined;
  const isTransient = error instanceof FlotillaError && ['backup_failed', 'no_leader'].includes(error.code);
  return isTransient ? error.detail : undefined;
}

/** Part of a backup is useless, so a reader that has gone is a failure too. */
async function printChunk(chunk: Uint8Array): Promise<void> {
  if (!(await print(chunk))) throw new WriteFailure('to standard output', new Error('broken pipe'));
}

function report(summary: BackupSummary, { json }: ClientFlags, { file, verb }: { file: string; verb: string }): string {
  const { header, keys, bytes, leasedKeys, sha256 } = summary;
  const { id, clusterId, createdAt, generation, position, since } = header;
  const credentials = header.credentials && {
    roles: header.credentials.roles.length,
    tokens: header.credentials.tokens.length,
  };
  if (json === true) {
    return line({
      file,
      id,
      clusterId,
      createdAt,
      generation,
      keys,
      bytes,
      leasedKeys,
      credentials,
      sha256,
      position,
      since,
    });
  }
  const lines = [
    `${verb} ${since === undefined ? '' : 'an increment with '}${countOf(keys, 'key')} (${formatBytes(bytes)}) of cluster ${clusterId} as of ${createdAt}`,
    ...(leasedKeys === 0 ? [] : [`omitted ${countOf(leasedKeys, 'key')} attached to leases`]),
    ...(credentials !== undefined && credentials.roles + credentials.tokens > 0
      ? [`includes ${countOf(credentials.roles, 'role')} and ${countOf(credentials.tokens, 'token')}`]
      : []),
  ];
  return lines.map((text) => `${escapeField(text)}\n`).join('');
}

/** Reports a bad backup or a failure of the file system. Throws any other error. */
export function fail(error: unknown, action: string, subject: string): void {
  const { errno, syscall } = error as NodeJS.ErrnoException;
  if (error instanceof BackupError) printNotice(`${subject}: ${error.message}`);
  else if (syscall === undefined || errno === undefined) throw error;
  else printNotice(`cannot ${action}: ${getSystemErrorMap().get(errno)?.[1] ?? String(error)}`);
  process.exitCode = exitCodes.other;
}

export function misused(message: string): void {
  printNotice(message);
  process.exitCode = usageExitCode;
}
