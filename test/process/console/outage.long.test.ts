/** The console's views of keys and splits while nodes are down, in a real browser against real clusters. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { patientStatus } from '../support/steady-settings.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  let cluster: TestCluster;
  const tab = new ConsoleTab();
  const { press, field, link, sees } = tab;
  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);

  describe('on three nodes', () => {
    beforeAll(
      async () => void (cluster = await startCluster({ partitions: 1, settings: patientStatus, failover: true })),
    );
    afterAll(() => cluster.close());

    it('shows failures and values marked as stale without a quorum, and current values when it is back', async () => {
      tab.allowFailedRequests('404|503|504');
      const [first, second, third] = cluster.nodes;
      const headers = { 'Content-Type': 'application/json' };
      await cluster.request('PUT', '/v1/kv/app/config?route=forward&ttl=1h', { body: '{"a":"<b>"}', headers });
      await expect.poll(async () => (await fetch(`${first!.url}/v1/kv/app/config?consistency=stale`)).status).toBe(200);
      await open('#/keys/app/');
      await link('config').waitFor();
      await tab.isLive();
      await Promise.all([second!.kill(), third!.kill()]);
      await sees('Stale listing.');
      await sees(/^Unavailable: the only partition .* n2 and n3 are down.*Start n2 and n3/);
      await link('config').waitFor();

      await field('Filter by prefix').fill('config');
      await link('Open this key').waitFor();
      await tab.expectAccessible();
      await link('Open this key').click();
      await sees('Stale value. This is the copy of one replica');
      expect(await field('Value').innerText()).toBe('{"a":"<b>"}');
      expect(await tab.panel('Stale version').innerText()).toMatch(/in (59|60) min.*application\/json/s);
      expect([await field('Value').isEditable(), await tab.button('Save').count()]).toEqual([false, 0]);
      await tab.expectAccessible();

      await using store = connect(first!.url, { timeoutMs: 30_000 });
      const failing = async () => {
        const options = { node: first!, body: 'v', headers: { 'Flotilla-Timeout-Ms': '200' } };
        await cluster.request('PUT', '/v1/kv/a?route=forward', options);
        return (await store.cluster.history()).samples.at(-1)?.total.errorsPerSecond;
      };
      await expect.poll(failing, { interval: 500 }).toBeGreaterThan(0);
      await open('');
      await sees(/^n2 unreachable since/);
      await sees(/^n3 unreachable since/);
      await tab.panel('Operations per second').getByText('failed').waitFor();
      await tab.panel('Recent events').getByText('n2 became unreachable').first().waitFor();
      await tab.expectAccessible();

      await field('Key').fill('absent');
      await press('Get');
      await sees('Stale value.');
      await sees('Key not found');

      await open('#/key/app/config');
      await tab.panel('Stale version').waitFor();
      await second!.restart();
      await tab.panel('Stored version').waitFor();
      expect(await tab.page.getByText('Stale value.').count()).toBe(0);
      await field('Value').fill('{"a":2}');
      await press('Save');
      await sees(/^Saved$/);
    });

    it('shows why a split waits, and the count after it', async () => {
      const { url } = cluster.nodes[0]!;
      await using store = connect(url, { timeoutMs: 30_000 });
      await cluster.nodes[2]!.kill();
      const plan = () => store.cluster.splitPartition(1, { dryRun: true }).catch((error: unknown) => error);
      await expect.poll(plan).toMatchObject({ code: 'change_refused' });
      await store.cluster.setPartitions({ count: 2 });

      await tab.page.goto(`${url}/#/operations`);
      await tab.sees('1 partition, growing to 2');
      await tab.sees('The next split waits: n3 holds partition 1, and is not up.');
      await cluster.nodes[2]!.restart();
      await tab.panel('Splits').getByText('2 partitions').waitFor();
      await tab.sees('No partition is being split.');
    });
  });

  it('reports a folder delete and a count that a lost partition interrupts, and finishes later', async () => {
    tab.allowFailedRequests('503|504');
    cluster = await startCluster({
      nodes: 2,
      partitions: 2,
      replicationFactor: 1,
      settings: patientStatus,
      failover: true,
    });
    onTestFinished(() => cluster.close());
    const ops = Array.from({ length: 40 }, (_, n) => ({ op: 'put', key: `logs/${n}`, value: 'v' }));
    await cluster.request('POST', '/v1/batch', { body: JSON.stringify({ ops }) });
    await open('#/keys/logs/');
    await press('Delete folder…');
    await sees('It has 40 keys');
    await tab.page.route(/confirmBase64/, (route) => cluster.nodes[1]!.kill().then(() => route.continue()), {
      times: 1,
    });
    await press('Delete 40 keys');
    await sees('Deleted at least');
    const report = await tab.page.locator('dialog').innerText();
    const deleted = Number(/at least (\d+) keys/.exec(report)?.[1]);
    expect(deleted).toBeGreaterThan(0);
    expect(report).not.toContain('0 keys were removed');
    await tab.expectAccessible();
    await press('Close');

    const staleStatus = async (key: string) =>
      (await fetch(`${cluster.nodes[0]!.url}/v1/kv/${key}?consistency=stale`)).status;
    const statuses = await Promise.all(ops.map(({ key }) => staleStatus(key)));
    await open(`#/key/${ops[statuses.indexOf(503)]!.key}`);
    await sees('The value cannot be read.');
    expect(await tab.page.getByText('Loading…').count()).toBe(0);

    await open('#/keys/logs/');
    await press('Delete folder…');
    await sees('Its keys could not be counted');
    expect(await tab.page.locator('dialog button').allInnerTexts()).toEqual(['Count again', 'Cancel']);
    await cluster.nodes[1]!.restart();
    await cluster.waitReady();
    await press('Count again');
    await press(`Delete ${40 - deleted} keys`);
    await sees(`Deleted ${40 - deleted} keys.`);
  });
});
