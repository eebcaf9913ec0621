import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import type { Restored, Store } from '../../client/connect.ts';
import { isArchive, withPoint } from './archive-input.ts';
import type { PointFlags } from './archive-options.ts';
import { fail, misused, readWithProgress } from './backup-run.ts';
import { definedOnly } from '../keys/run.ts';
import { printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { formatBytes, ProgressBar } from '../terminal/progress.ts';
import { countOf } from '../terminal/report.ts';
import { escapeField } from '../terminal/escape.ts';

export interface RestoreFlags extends ClientFlags, PointFlags {
  readonly credentials?: boolean;
  readonly credentialsOnly?: boolean;
  readonly pauseTtls?: boolean;
  readonly generation?: number;
  readonly abort?: boolean;
}

export async function runRestore(file: string | undefined, flags: RestoreFlags): Promise<void> {
  if (flags.abort === true) return file === undefined ? runAbort(flags) : misused('--abort takes no file.');
  if (file === undefined || file === '') return misused('Name a backup file, or - for standard input.');
  if (file === '-' && process.stdin.isTTY) return misused('Pipe a backup into this command, or name a file.');
  if (flags.credentialsOnly === true && flags.credentials === false) {
    return misused('--credentials-only contradicts --no-credentials. Omit one of them.');
  }
  await withStore(flags, async (store) => {
    // First, so that a wrong address or token shows before a long archive is read.
    if (await isArchive(file)) await store.auth.whoami();
    const { at, cluster, credentials = flags.credentialsOnly, pauseTtls } = flags;
    await withPoint(file, { ...definedOnly({ at, cluster }), isForRestore: true, credentials, pauseTtls }, (point) =>
      restoreFile(store, point?.path ?? file, { ...flags, isVerified: point !== undefined }),
    );
  });
}

async function restoreFile(store: Store, file: string, flags: RestoreFlags & { isVerified: boolean }): Promise<void> {
  const name = file === '-' ? 'standard input' : file;
  try {
    const info = file === '-' ? undefined : await stat(file);
    const isPipe = info === undefined || info.isFIFO() || info.isCharacterDevice() || info.isSocket();
    // The node verifies the upload too, but by then it has closed the cluster to clients.
    if (!isPipe && !flags.isVerified) await readWithProgress(createReadStream(file), 'Verifying');
    const open = (): Readable => (file === '-' ? process.stdin : createReadStream(file));
    const restored = await upload(store, open, isPipe ? undefined : info.size, flags);
    await printLines(flags, restored, reportLines(restored, flags).map(escapeField));
    for (const warning of restored.warnings ?? []) printNotice(`warning: ${warning}`);
  } catch (error) {
    fail(error, `read ${name}`, name);
  }
}

async function upload(
  store: Store,
  open: () => Readable,
  total: number | undefined,
  { credentials, credentialsOnly, pauseTtls, generation }: RestoreFlags,
): Promise<Restored> {
  const progress = new ProgressBar({ label: 'Restoring', unit: 'bytes', total });
  let input: Readable | undefined;
  async function* chunks(): AsyncGenerator<Buffer> {
    input = open();
    for await (const chunk of input as AsyncIterable<Buffer>) {
      progress.add(chunk.length);
      yield chunk;
    }
  }
  try {
    return await store.restore(chunks(), definedOnly({ credentials, credentialsOnly, pauseTtls, generation }));
  } finally {
    progress.clear();
    // After a refusal, a pipe that is still open would keep the process alive.
    input?.destroy();
  }
}

function reportLines(
  { keys, bytes, leasedKeys, expiredKeys = 0, clusterId, createdAt, generation, credentials }: Restored,
  flags: RestoreFlags,
): string[] {
  const source = `of cluster ${clusterId} as of ${createdAt.toISOString()}`;
  if (flags.credentialsOnly === true) return [`restored the roles and tokens ${source}`];
  return [
    `restored ${countOf(keys, 'key')} (${formatBytes(bytes)}) ${source}`,
    `revisions continue in generation ${generation}`,
    ...(expiredKeys === 0 ? [] : [`skipped ${countOf(expiredKeys, 'key')} that expired since the backup`]),
    ...(leasedKeys === 0 ? [] : [`the backup omits ${countOf(leasedKeys, 'key')} attached to leases`]),
    ...(credentials === 'restored' ? ['restored the roles and tokens'] : []),
    ...(credentials === 'skipped' ? ["skipped the backup's roles and tokens"] : []),
  ];
}

async function runAbort(flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const aborted = await store.abortRestore();
    const text = aborted ? 'aborted the restore; the cluster serves clients again' : 'no restore is unfinished';
    return printLines(flags, { aborted }, [text]);
  });
}
