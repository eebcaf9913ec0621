/** A mirror of an embedded store changes by whole transactions, as one of a cluster does. */
import { expect, it } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { expectSynced, startTransfers, watchTotals } from '../process/support/transfers.ts';
import { scratchDirectory } from './application.ts';

it.each([false, true])('with shared: %s, adds up before, during and after a split', async (shared) => {
  await using store = await open(scratchDirectory(), { shared, timeoutMs: 60_000 });
  const transfers = startTransfers(store, 8);
  const mirror = await store.mirror('bank/');
  const totals = watchTotals(mirror);
  await transfers.advance(mirror);
  await expectSynced(mirror, transfers.receipts);
  await store.cluster.splitPartition(1);
  await expect.poll(() => store.cluster.partitioning()).toMatchObject({ count: 2, splits: [] });
  await transfers.advance(mirror);
  await expectSynced(mirror, transfers.receipts);
  await transfers.stop();
  expect(totals).toEqual(new Set([0]));
});
