/** Runs `flotilla restore`. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import type { Restored, Store } from '../../client/connect.ts';
import { counted, fail, misused, readWithProgress } from './backup-run.ts';
import { definedOnly } from '../keys/client-run.ts';
import { printLines, printNotice, withStore, type ClientWords } from '../session/client-session.ts';
import { formatBytes, Progress } from '../terminal/progress.ts';
import { escapeField } from '../terminal/terminal-text.ts';

export interface RestoreWords extends ClientWords {
  readonly credentials?: boolean;
  readonly credentialsOnly?: boolean;
  readonly generation?: number;
  readonly abort?: boolean;
}

export async function runRestore(file: string | undefined, words: RestoreWords): Promise<void> {
  if (words.abort === true) return file === undefined ? runAbort(words) : misused('--abort takes no file.');
  if (file === undefined || file === '') return misused('Name a backup file, or - for standard input.');
  if (file === '-' && process.stdin.isTTY) return misused('Pipe a backup into this command, or name a file.');
  const name = file === '-' ? 'standard input' : file;
  await withStore(words, async (store) => {
    try {
      const info = file === '-' ? undefined : await stat(file);
      const isPipe = info === undefined || info.isFIFO() || info.isCharacterDevice() || info.isSocket();
      // The node verifies the upload too, but by then it has closed the cluster to clients.
      if (!isPipe) await readWithProgress(createReadStream(file), 'Verifying');
      const open = (): Readable => (file === '-' ? process.stdin : createReadStream(file));
      const restored = await upload(store, open, isPipe ? undefined : info.size, words);
      await printLines(words, restored, reportLines(restored, words).map(escapeField));
      for (const warning of restored.warnings ?? []) printNotice(`warning: ${warning}`);
    } catch (error) {
      fail(error, `read ${name}`, name);
    }
  });
}

async function upload(
  store: Store,
  open: () => Readable,
  total: number | undefined,
  { credentials, credentialsOnly, generation }: RestoreWords,
): Promise<Restored> {
  const progress = new Progress({ label: 'Restoring', unit: 'bytes', total });
  let input: Readable | undefined;
  async function* chunks(): AsyncGenerator<Buffer> {
    input = open();
    for await (const chunk of input as AsyncIterable<Buffer>) {
      progress.add(chunk.length);
      yield chunk;
    }
  }
  try {
    return await store.restore(chunks(), definedOnly({ credentials, credentialsOnly, generation }));
  } finally {
    progress.clear();
    // After a refusal, a pipe that is still open would keep the process alive.
    input?.destroy();
  }
}

function reportLines(
  { keys, bytes, leasedKeys, clusterId, createdAt, generation, credentials }: Restored,
  words: RestoreWords,
): string[] {
  const source = `of cluster ${clusterId} as of ${createdAt.toISOString()}`;
  if (words.credentialsOnly === true) return [`restored the roles and tokens ${source}`];
  return [
    `restored ${counted(keys, 'key')} (${formatBytes(bytes)}) ${source}`,
    `revisions continue in generation ${generation}`,
    ...(leasedKeys === 0 ? [] : [`the backup omits ${counted(leasedKeys, 'key')} attached to leases`]),
    ...(credentials === 'restored' ? ['restored the roles and tokens'] : []),
    ...(credentials === 'skipped' ? ["skipped the backup's roles and tokens, which need --credentials"] : []),
  ];
}

async function runAbort(words: ClientWords): Promise<void> {
  await withStore(words, async (store) => {
    const aborted = await store.abortRestore();
    const text = aborted ? 'aborted the restore; the cluster serves clients again' : 'no restore is unfinished';
    return printLines(words, { aborted }, [text]);
  });
}
