/** `close()` lets the writes that were issued finish, whichever store is the host. */
import { expect, it, onTestFinished } from 'vitest';
import { open, type Store } from '../../src/embedded/open.ts';
import { scratchDirectory, startModule } from './application.ts';

const options = { shared: true, timeoutMs: 30_000 };

/** Issues 100 writes and closes the store at once. Returns how many of them the directory then has. */
async function writeAndClose(store: Store, directory: string): Promise<number> {
  const writes = Promise.allSettled(Array.from({ length: 100 }, (_, n) => store.set(`key/${n}`, 'value')));
  await store.close();
  expect((await writes).filter(({ status }) => status === 'rejected')).toEqual([]);
  const reopened = await open(directory, options);
  onTestFinished(() => reopened.close());
  return reopened.count('key/');
}

it.each([true, false])('in the host (shared: %s)', async (shared) => {
  const directory = scratchDirectory();
  expect(await writeAndClose(await open(directory, { ...options, shared }), directory)).toBe(100);
});

it.each(['runs', 'was killed'])('in a guest whose host %s', async (state) => {
  const directory = scratchDirectory();
  const host = await startModule('const store = await open(directory, { shared: true })', directory);
  const guest = await open(directory, options);
  await guest.lease({ ttl: '1m' });
  if (state === 'was killed') await host.kill();
  expect(await writeAndClose(guest, directory)).toBe(100);
});

it("in a store that a transaction's function has opened", async () => {
  const directory = scratchDirectory();
  const other = await open();
  onTestFinished(() => other.close());
  const store = await other.transaction(async () => {
    const opened = await open(directory, options);
    await opened.lease({ ttl: '1m' });
    return opened;
  });
  expect(await writeAndClose(store, directory)).toBe(100);
});
