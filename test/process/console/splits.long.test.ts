/** The console's panel of splits, in a real browser. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { addBallast, slowCopies } from '../support/slow-splits.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  const tab = new ConsoleTab();

  it('cancels a split once that is confirmed', async () => {
    const cluster = await startCluster({ nodes: 1, partitions: 'auto', settings: slowCopies });
    onTestFinished(() => cluster.close());
    const { url } = cluster.nodes[0]!;
    await using store = connect(url, { timeoutMs: 30_000 });
    await addBallast(store);
    await store.cluster.splitPartition(1);

    await tab.page.goto(`${url}/#/operations`);
    await tab.press('Cancel the split of partition 1');
    await tab.sees('This cancels 1 running split');
    await tab.press('Keep splitting');
    expect((await store.cluster.partitioning()).splits).toHaveLength(1);
    await tab.press('Cancel the split of partition 1');
    await tab.press('Cancel the split');
    await tab.sees('The split of partition 1 into 1 and 2 was cancelled.');
    await tab.panel('Splits').getByText('automatic splits resume').waitFor();

    await store.cluster.setPartitions({ count: 4 });
    await tab.sees('copying keys');
    await tab.expectAccessible();
    await tab.press('Cancel all…');
    await tab.press('Cancel all splits');
    await tab.sees('The split of partition 1 into 1 and 3 was cancelled.');
  });
});
