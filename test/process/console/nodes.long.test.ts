/** The console's node pages and partition load, in a real browser against a real cluster. The tests run in order. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  const tab = new ConsoleTab();
  const { panel, sees } = tab;
  let cluster: TestCluster;
  beforeAll(async () => void (cluster = await startCluster({ partitions: 12 })));
  afterAll(() => cluster.close());

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const heading = (name: string) => tab.page.getByRole('heading', { name, exact: true }).waitFor();
  const fact = (name: string) => panel('Details').locator(`dt:text-is("${name}") + dd`).innerText();
  const replicaRows = async () =>
    (await panel('Replicas').locator('tbody tr').allInnerTexts()).map((row) => row.replaceAll(/\s+/g, ' '));
  const slowly = { interval: 250 };

  it('has a page per node, linked from wherever a node is named', async () => {
    await open('');
    await panel('Nodes').getByRole('link', { name: 'n2' }).click();
    await heading('Node n2');
    await expect.poll(() => tab.page.title(), slowly).toBe('Node n2 · Flotilla');
    await expect.poll(() => fact('Version'), slowly).toMatch(/^\d+\.\d+\.\d+/);
    expect(await fact('State')).toBe('up');
    expect(await fact('API address')).toBe(cluster.nodes[1]!.url);
    expect(await fact('Disk')).toMatch(/iB free$/);
    expect(await fact('Memory')).toMatch(/MiB$/);
    await expect
      .poll(replicaRows, slowly)
      .toEqual(Array(12).fill(expect.stringMatching(/^\d+ (leader ok 0 n2|follower ok \d+ n[13]) /)));
    await tab.page.locator('.plot').first().waitFor();
    await tab.expectAccessible();

    await open('#/');
    await tab.page.getByRole('listbox').locator('a', { hasText: 'n3' }).click();
    await heading('Node n3');
    await open('#/');
    await tab.page.getByRole('option').first().click();
    await tab.page.getByRole('group', { name: 'Replicas of partition 1' }).getByRole('link', { name: 'n1' }).click();
    await heading('Node n1');
  });

  it('shows an unknown node id as text, and offers the nodes that exist', async () => {
    await open(`#/node/${encodeURIComponent('<img src=x>é')}`);
    await heading('Node <img src=x>é');
    await sees('The cluster has no node with this id. Its nodes are n1, n2, n3.');
    await tab.expectAccessible();
    await tab.link('n3').click();
    await heading('Node n3');
  });

  it('marks the partition of hot keys', async () => {
    const { partition } = (await cluster.request('GET', '/v1/locate/%7Bhot%7D')).json() as { partition: number };
    const stop = new AbortController();
    // Batches reach the rate of a hot partition with few requests, however slow the machine is.
    const write = async () => {
      for (let n = 0; !stop.signal.aborted; n += 1) {
        const keys = [`cold/${n}`, ...Array.from({ length: 100 }, (_, part) => `{hot}${part}`)];
        const ops = keys.map((key) => ({ op: 'put', key, value: 'v' }));
        await cluster.request('POST', '/v1/batch', { body: JSON.stringify({ ops }) });
        await sleep(500);
      }
    };
    const writing = write();
    try {
      await open('');
      const hot = tab.page.getByRole('option', { name: /; hot, / });
      await hot.waitFor();
      expect(await hot.getAttribute('aria-label')).toMatch(new RegExp(`^Partition ${partition}: `));
      const [tallest, next] = await tab.page.evaluate<{ id: string; height: number; text: string }[]>(`
        [...document.querySelectorAll('.load')].map((bar) => ({
          id: bar.parentElement.id,
          height: parseFloat(getComputedStyle(bar, '::after').height),
          text: getComputedStyle(bar, '::before').content,
        })).sort((one, other) => other.height - one.height)`);
      expect(tallest).toMatchObject({ id: `partition-${partition}`, text: expect.stringContaining('▲') as string });
      expect(tallest!.height).toBeGreaterThan(3 * next!.height);
      expect(next!.text).not.toContain('▲');
      await tab.page.getByRole('button', { name: new RegExp(`^Partition ${partition}, \\d+% of load$`) }).click();
      await heading(`Partition ${partition}`);
      await sees('Writes/s');
      await tab.expectAccessible();
      await open('#/node/n2');
      await expect.poll(async () => (await replicaRows())[0], slowly).toMatch(new RegExp(`^${partition} .* hot \\d`));
    } finally {
      stop.abort();
      await writing;
    }
  });

  it('shows a dead node’s rows beside a partition’s details, and its lag as unknown', async () => {
    tab.allowFailedRequests('503');
    await cluster.nodes[2]!.kill();
    await tab.page.setViewportSize({ width: 1280, height: 800 });
    await open('');
    await sees('Degradedn3 is down');
    const column = tab.page.getByRole('option', { name: /^Partition 5: / });
    await column.locator('.id').click();
    const detailRow = tab.page.locator('.partition-detail tr', { hasText: 'n3' });
    await expect.poll(() => detailRow.innerText()).toMatch(/^n3\s+unknown\s+down\s+unknown$/);
    for (const part of [column.locator('.down'), detailRow, panel('Nodes').locator('tr', { hasText: 'n3' })]) {
      await expect.poll(() => tab.isInSight(part)).toBe(true);
    }
    await tab.expectAccessible();
  });

  it('has a page for the dead node too', async () => {
    tab.allowFailedRequests('503');
    await open('');
    await tab.page.locator('.health-line').getByRole('link', { name: 'n3' }).click();
    await sees('n3 is not responding. Other nodes serve all of its partitions.');
    expect(await Promise.all(['State', 'API address', 'Memory'].map(fact))).toEqual([
      'down',
      cluster.nodes[2]!.url,
      'unknown',
    ]);
    await expect
      .poll(replicaRows, slowly)
      .toEqual(Array(12).fill(expect.stringMatching(/^\d+ unknown down unknown n[12] /)));
    await panel('Recent events').getByText('n3 became unreachable').first().waitFor();
    expect(await panel('Recent events').textContent()).not.toMatch(/n[12] became the leader/);
    await tab.expectAccessible();

    // A tab that is opened after the failure has never seen the node's history.
    await tab.page.reload();
    await sees('Only n3 itself knows its resources and past measurements, so there are no plots.');
    await sees(/^n3 unreachable since/);
    expect(await panel('Operations per second').count()).toBe(0);
    await tab.expectAccessible();

    await cluster.nodes[1]!.kill();
    await sees('Without a leader or a quorum: 12 of its 12 partitions.');
  });

  it('does not call changes and sizes empty that it cannot read without a quorum', async () => {
    tab.allowFailedRequests('503|504');
    await tab.page.route(/cluster\/(changes|sizes)/, (route) =>
      route.continue({ headers: { ...route.request().headers(), 'flotilla-timeout-ms': '500' } }),
    );
    await open('#/changes/cold/0');
    await sees('may be missing');
    expect(await panel('Changes').locator('.empty').innerText()).toBe('The changes could not be read.');
    await sees('No key can be written, and only stale values can be read.');
    await tab.expectAccessible();
    await open('#/sizes/');
    await panel('Sizes').getByRole('alert').waitFor();
    expect(await panel('Sizes').innerText()).toContain('Not measured');
    expect(await panel('Sizes').innerText()).not.toContain('0 keys');
    await tab.expectAccessible();
  });
});
