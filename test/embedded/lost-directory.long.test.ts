/**
 * An open store whose files are deleted, moved or replaced. `process/storage/lost-directory.long.test.ts` covers
 * servers.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { open, type Store } from '../../src/embedded/open.ts';
import { scratchDirectory } from './application.ts';

async function opened(directory: string): Promise<Store> {
  const store = await open(directory);
  onTestFinished(() => store.close());
  await store.set('before', 'kept');
  return store;
}

async function expectStop(store: Store, cause: string): Promise<void> {
  const stopped = { code: 'storage_failed', message: expect.stringContaining(cause) as string };
  await expect.poll(() => store.set('after', 'lost').catch((error: unknown) => error)).toMatchObject(stopped);
  await expect(store.get('before')).rejects.toMatchObject(stopped);
  await store.close();
}

function contentOf(directory: string): string[] {
  return fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
    const { ino, size, mtimeMs } = fs.statSync(join(directory, name));
    return `${name} ${ino} ${size} ${mtimeMs}`;
  });
}

it.each(['', 'log', 'state', 'identity.json'])(
  'stops when data/%s is deleted, and does not recreate it',
  async (name) => {
    const directory = join(scratchDirectory(), 'data');
    const store = await opened(directory);
    // The rename makes the deletion atomic, so that the store names this entry and none within it.
    fs.renameSync(join(directory, name), `${directory}.deleted`);
    fs.rmSync(`${directory}.deleted`, { recursive: true });
    await expectStop(store, `${join(directory, name)} was deleted, moved or unmounted`);
    expect(fs.existsSync(join(directory, name))).toBe(false);
  },
);

it('stops when its directory is replaced by a copy, which it leaves alone', async () => {
  const directory = join(scratchDirectory(), 'data');
  const store = await opened(directory);
  fs.cpSync(directory, `${directory}.copy`, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  fs.renameSync(directory, `${directory}.moved`);
  fs.renameSync(`${directory}.copy`, directory);
  const before = contentOf(directory);
  await expectStop(store, `${directory} was `);
  expect(contentOf(directory)).toEqual(before);
  expect(await (await opened(`${directory}.moved`)).has('before')).toBe(true);
});

it('writes nothing into a replacement when it is closed before it has noticed', async () => {
  const directory = join(scratchDirectory(), 'data');
  const store = await opened(directory);
  fs.renameSync(directory, `${directory}.moved`);
  fs.mkdirSync(directory);
  await store.close();
  expect(fs.readdirSync(directory)).toEqual([]);
});

it('stops when the link that it was opened by points elsewhere', async () => {
  const link = join(scratchDirectory(), 'link');
  fs.symlinkSync(scratchDirectory(), link);
  const store = await opened(link);
  fs.symlinkSync(scratchDirectory(), `${link}.new`);
  fs.renameSync(`${link}.new`, link);
  await expectStop(store, `${link} was replaced`);
});
