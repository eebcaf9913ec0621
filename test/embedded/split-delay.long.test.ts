/** When an embedded store copies a partition, and how it cancels that. */
import { expect, it } from 'vitest';
import type { Store } from '../../src/client/store.ts';
import { defaults } from '../../src/config/config.ts';
import { open } from '../../src/embedded/open.ts';
import { splitDelay } from '../../src/embedded/split-delay.ts';
import { openForTool } from '../../src/embedded/tool.ts';
import { VirtualClock } from '../cluster/virtual-clock.ts';
import { scratchDirectory } from './application.ts';

const timeoutMs = 30_000;
const asCommand = async (directory: string): Promise<Store> =>
  (await openForTool(directory, { mayCreate: false, needsOneHost: false, timeoutMs })).store;

it('an application waits for as long as the copy would take', async () => {
  const clock = new VirtualClock();
  const delay = splitDelay('exclusive', defaults.placement, clock)!;
  await clock.advance(1000);
  expect([delay.applies(2 ** 23), delay.applies(2 ** 25)]).toEqual([false, true]);
});

it('a command resumes no copy but can cancel it, and an application finishes one', async () => {
  const directory = scratchDirectory();
  {
    await using store = await open(directory, { timeoutMs });
    for (let key = 0; key < 64; key += 1) await store.set(`key/${key}`, Buffer.alloc(2 ** 19, key));
    await store.cluster.splitPartition(1);
  }
  {
    await using store = await asCommand(directory);
    const notice = 'a split waits until an application has the store open';
    await expect.poll(() => store.cluster.partitioning()).toMatchObject({ notice, splits: [{ progress: 0 }] });
    expect((await store.cluster.partitioning()).splits[0]?.blockedBy).toBeUndefined();
    expect(await store.cluster.cancelSplits()).toMatchObject({ splits: [{ child: 2 }] });
    await expect.poll(() => store.cluster.partitioning()).toMatchObject({ count: 1, splits: [] });
    await store.cluster.splitPartition(1);
    // A split that was requested does not wait.
    await expect.poll(async () => (await store.cluster.partitioning()).splits[0]?.progress ?? 1).toBeGreaterThan(0);
  }
  await using store = await open(directory, { timeoutMs });
  await expect.poll(() => store.cluster.partitioning(), { timeout: 90_000 }).toMatchObject({ count: 2, splits: [] });
});
