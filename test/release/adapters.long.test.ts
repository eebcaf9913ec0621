/** An application of the newest release and one of today share the keys of the adapters, as during a deployment. */
import { performance } from 'node:perf_hooks';
import Keyv6 from 'keyv-6';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { KeyvFlotilla } from '../../src/libraries/adapters/keyv.ts';
import { connect } from '../../src/client/connect.ts';
import { gate, intercepted } from '../client/support/intercepted.ts';
import { checkThroughAdapters, writeThroughAdapters } from './support/adapters.js';
import { load, workingTree } from './support/builds.js';
import { bothBuilds, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

describe.each(bothBuilds)('on a $name node', ({ build }) => {
  test.each([
    ['released', 'current', release, workingTree],
    ['current', 'released', workingTree, release],
  ])('the %s adapters read what the %s ones write', async (_readerName, _writerName, reader, writer) => {
    const { urls } = await startReleased(build, 3, { nodes: 1 });
    await writeThroughAdapters(writer, urls[0]);
    await checkThroughAdapters(reader, urls[0]);
  });
});

test('Keyv 6 shares a key of version 0.2 that a slow set of the release restores', async () => {
  const { urls } = await startReleased(workingTree, 3, { nodes: 1 });
  const store = connect(urls, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const released = (await load(release, 'libraries/adapters/keyv.js')) as { KeyvFlotilla: typeof KeyvFlotilla };
  const hasRead = gate();
  const mayWrite = gate();
  const getMany = (send: () => Promise<unknown>) => send().finally(() => (hasRead.open(), mayWrite.opened));
  const old = new Keyv6(new released.KeyvFlotilla(intercepted(store, { getMany })), { namespace: 'n' });
  let scans = 0;
  const scan = async function* (send: () => AsyncIterable<unknown>) {
    try {
      yield* send();
    } finally {
      scans += 1;
    }
  };
  const current = new Keyv6(new KeyvFlotilla(intercepted(store, { scan })), { namespace: 'n' });

  await store.set('keyv//n::k', '{"value":"legacy"}');
  const slowSet = old.set('k', 'restored');
  await hasRead.opened;
  await store.delete('keyv//n::k');
  expect(await current.get('k')).toBeUndefined();
  await expect.poll(() => scans).toBe(1);
  mayWrite.open();
  await slowSet;

  const now = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 30_000);
  onTestFinished(() => clock.mockRestore());
  expect(await current.get('k')).toBe('restored');
  await expect.poll(() => scans).toBe(2);
  await current.set('k', 'current');
  expect(await old.get('k')).toBe('current');
  expect([await current.delete('k'), await old.get('k'), await store.count('keyv/')]).toEqual([true, undefined, 0]);
});
