/** The partitions and the feature level of a new directory. */
import { expect, it } from 'vitest';
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { open } from '../../src/embedded/open.ts';
import { scratchDirectory } from './application.ts';

const keys = Array.from({ length: 50 }, (_, number) => `key/${number}`);

it.each([false, true])('with shared: %s, starts at the top level with one partition, and can split', async (shared) => {
  const reopen = (directory: string) => open(directory, { shared, timeoutMs: 30_000 });
  const directory = scratchDirectory();
  await (await reopen(directory)).close();
  {
    await using store = await reopen(directory);
    expect(await store.cluster.partitioning()).toMatchObject({ count: 1, auto: true });
    expect(await store.cluster.upgradeStatus()).toMatchObject({ activeLevel: supportedLevel });
    expect((await store.status()).nodes.map(({ labels }) => labels)).toEqual([{}]);
    await Promise.all(keys.map((key) => store.set(key, key)));
    await store.cluster.splitPartition(1);
    await expect.poll(() => store.cluster.partitioning()).toMatchObject({ count: 2, splits: [] });
  }
  await using store = await reopen(directory);
  expect((await store.getMany(keys)).map((entry) => entry?.text())).toEqual(keys);
});
