/** The writes of an import overlap, within limits and in the order of each key's records. */
import { expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import { writeDump } from '../../../src/libraries/import-export/importer.ts';
import { KeySet } from '../../../src/libraries/import-export/key-set.ts';

/** Imports into a store whose writes end only when the test says so. */
function startImport(keys: readonly string[], value = '') {
  const writes: { key: string; resolve: () => void; reject: (error: Error) => void }[] = [];
  const set = (key: Buffer) =>
    new Promise((resolve, reject) => writes.push({ key: String(key), resolve: () => resolve({}), reject }));
  const input = Buffer.from(keys.map((key) => `${JSON.stringify({ key, value })}\n`).join(''));
  const options = { prefixes: [], spared: undefined };
  const state = { isOver: false };
  const done = writeDump(
    () => [input],
    { set } as unknown as Store,
    options,
    () => undefined,
  );
  void Promise.allSettled([done]).then(() => (state.isOver = true));
  const started = (count: number) => expect.poll(() => writes.length, { interval: 1 }).toBe(count);
  return { writes, done, state, started };
}

it.each([
  [2000, ''],
  [4, 'x'.repeat(1024 * 1024)],
])('keeps %i writes in flight, and starts the next as soon as one ends', async (count, value) => {
  const keys = Array.from({ length: count + 2 }, (_, n) => `k/${n}`);
  const { writes, started } = startImport(keys, value);
  await started(count);
  writes[1]!.resolve();
  await started(count + 1);
});

it('writes a key again only after its earlier record', async () => {
  const { writes, started, done } = startImport(['k/a', 'k/b', 'k/a']);
  await started(2);
  writes[0]!.resolve();
  await started(3);
  for (const { resolve } of writes) resolve();
  await done;
});

it.each([[['k/a', 'k/b', 'k/a']], [['k/a', 'k/b']]])('fails once its other writes have ended: %j', async (keys) => {
  const { writes, started, done, state } = startImport(keys);
  await started(2);
  writes[0]!.reject(new Error('refused'));
  await new Promise((resolve) => setImmediate(resolve));
  expect(state.isOver).toBe(false);
  writes[1]!.resolve();
  await expect(done).rejects.toThrow('refused');
  expect(writes).toHaveLength(2);
});

it.each([false, true])(
  'prunes the key of a record that expired after the check, but no leased one (dry run: %s)',
  async (dryRun) => {
    const store = await open(undefined, { temporary: true });
    onTestFinished(() => store.close());
    await store.set('plain', '1');
    await store.set('absent/child', '1');
    await store.set('leased', '1', { lease: await store.lease({ ttl: '1m' }) });
    const keys = ['plain', 'absent', 'leased'];
    const spared = new KeySet();
    for (const key of keys) spared.add(Buffer.from(key));
    const lines = keys.map((key) => `${JSON.stringify({ key, value: '', expiresAt: '2020-01-01T00:00:00Z' })}\n`);
    const outcomes: string[] = [];
    await writeDump(
      () => [Buffer.from(lines.join(''))],
      store,
      { prefixes: [], spared, dryRun },
      (outcome) => outcomes.push(outcome),
    );
    expect(outcomes.toSorted()).toEqual(['expired', 'expired', 'pruned']);
    const left = (await store.page()).entries.map(({ key }) => key);
    expect(left).toEqual(['absent/child', 'leased', ...(dryRun ? ['plain'] : [])]);
  },
);

it('does not prune a key that gets a lease after its listing', async () => {
  const store = await open(undefined, { temporary: true });
  onTestFinished(() => store.close());
  await store.set('key', 'plain');
  const page = async (options: object) => {
    const listed = await store.page(options);
    await store.set('key', 'leased', { lease: await store.lease({ ttl: '1m' }) });
    return listed;
  };
  const racing = { page, delete: store.delete.bind(store) } as unknown as Store;
  const spared = new KeySet();
  spared.add(Buffer.from('key'));
  const input = Buffer.from('{"key":"key","value":"","expiresAt":"2020-01-01T00:00:00Z"}\n');
  await writeDump(
    () => [input],
    racing,
    { prefixes: [], spared },
    () => undefined,
  );
  expect((await store.get('key'))?.text()).toBe('leased');
});
