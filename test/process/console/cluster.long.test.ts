/** The console's overview and operations, in a real browser against a real cluster. The tests run in order. */
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  const tab = new ConsoleTab();
  const { press, field, panel, row, sees } = tab;
  let cluster: TestCluster;
  beforeAll(async () => void (cluster = await startCluster({ partitions: 4 })));
  afterAll(() => cluster.close());

  const open = (path: string) => tab.page.goto(cluster.nodes[0]!.url + path);
  const health = (text: string) => tab.page.locator('.health-line', { hasText: text }).waitFor();
  const node = (id: string, state: string) =>
    panel('Nodes').locator('tr', { hasText: id }).getByText(state, { exact: true });
  const put = async (key: string, body: string) =>
    (await cluster.request('PUT', `/v1/kv/${key}?route=forward`, { body })).status;
  const paced = { interval: 500 };
  const event = (text: string) => panel('Recent events').getByText(text).first().waitFor();

  /** Counts the pixels of the first plot that have the translucent red of an outage. */
  const shadedPixels = () =>
    tab.page.evaluate<number>(`{
      const canvas = document.querySelector('.plot canvas');
      const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
      data.filter((red, at) => at % 4 === 0 && red > 150 && data[at + 1] < 70 && data[at + 3] === 46).length;
    }`);

  it('shows health, nodes, plots and partitions, and transfers a leadership by keyboard', async () => {
    await open('/dashboard');
    await health('3 of 3 nodes up');
    await row('n2')
      .getByText(/iB free$/)
      .first()
      .waitFor({ state: 'attached' });
    await expect
      .poll(async () => {
        await put('plotted', 'v');
        return (await tab.page.locator('.plot .figure').allInnerTexts()).join('|');
      }, paced)
      .toMatch(/^[\d.]+\|[\d.]+ m?s\|[\d.]+ m?s$/);

    const { keyboard } = tab.page;
    await tab.tabTo(tab.page.getByRole('listbox'));
    for (const key of ['End', 'ArrowLeft']) await keyboard.press(key);
    await tab.page.getByRole('option', { name: /^Partition 3: .*leader/, selected: true }).waitFor();
    await tab.expectAccessible();
    await tab.tabTo(tab.button('Transfer leadership…'));
    await keyboard.press('Enter');
    const target = await field('New leader').inputValue();
    await tab.tabTo(tab.button('Transfer'));
    const [response] = await Promise.all([tab.page.waitForResponse(/\/3\/leader$/), keyboard.press('Enter')]);
    expect(await response.json()).toMatchObject({ id: 3, leader: target });
    await panel('Recent events')
      .getByText(`${target} became the leader of partition 3`)
      .first()
      .waitFor({ state: 'attached' });
  });

  it('downloads a backup, and saves nothing of one that is interrupted', async () => {
    await put('saved', 'v');
    await open('/#/operations');
    const { name, bytes } = await tab.download('Download backup');
    expect(name).toMatch(/^flotilla-.*\.ndjson\.gz$/);
    expect(gunzipSync(bytes).toString()).toMatch(/saved|c2F2ZWQ=/);
    expect(gunzipSync(bytes).toString()).toContain('"credentials":');
    await tab.expectAccessible();
    await press('Close');

    await tab.page.evaluate(`{
      const real = fetch;
      const broken = new ReadableStream({ start: (c) => c.enqueue(new Uint8Array(9)), pull: (c) => c.error(new TypeError()) });
      fetch = async (path, options) => (String(path).includes('v1/backup') ? new Response(broken) : real(path, options));
    }`);
    await press('Download backup');
    await sees('The backup was interrupted, so no file was saved');
  });

  it('shows a killed node go and return, also on pages that are opened afterwards', async () => {
    tab.allowFailedRequests('503');
    await using store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
    const latest = async () => (await store.cluster.history()).samples.at(-1);
    const busy = async () => {
      await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map((key) => store.set(key, 'v')));
      return (await latest())?.nodes.some(({ id, operationsPerSecond }) => id !== 'n3' && operationsPerSecond > 0);
    };
    await expect.poll(busy, paced).toBe(true);
    await open('/');
    await node('n3', 'up').waitFor();
    await cluster.nodes[2]!.kill();
    await node('n3', 'down').waitFor();
    await health('Degradedn3 is down');
    await health('All keys are still available. One more node failure stops the cluster. Start or replace n3');
    await sees('4 of 4 available, 4 under-replicated');
    await tab.page.setViewportSize({ width: 390, height: 664 });
    await expect.poll(() => tab.isInSight(node('n3', 'down'))).toBe(true);
    await expect.poll(() => tab.page.title()).toBe('Degraded · Overview · Flotilla');
    await event('n3 became unreachable');
    expect(await tab.page.getByRole('option', { name: 'n3 down' }).count()).toBe(4);
    await tab.expectAccessible();

    await expect.poll(latest, paced).toMatchObject({ unreachable: ['n3'], total: { operationsPerSecond: 0 } });
    await tab.page.reload();
    await sees(/^n3 unreachable since \d\d:\d\d:\d\d$/);
    await event('n3 became unreachable');
    await expect.poll(shadedPixels, paced).toBeGreaterThan(200);
    // The cluster has been idle since before the page was opened, so any load in the plot is from the nodes' history.
    const plot = panel('Operations per second');
    const area = plot.locator('.u-over');
    const { width } = (await area.boundingBox())!;
    let x = 0;
    // From the right, where the newest samples are.
    const figureUnderPointer = async () => {
      x = (x + 5) % (width - 1);
      await area.hover({ position: { x: width - 1 - x, y: 20 } });
      return Number(await plot.locator('.figure').innerText());
    };
    await expect.poll(figureUnderPointer, { interval: 1 }).toBeGreaterThan(0);
    await tab.expectAccessible();

    await cluster.nodes[2]!.restart();
    await node('n3', 'up').waitFor();
    await health('3 of 3 nodes up');

    // The restarted node remembers nothing itself.
    await expect.poll(latest, paced).toMatchObject({ unreachable: [], nodes: [{}, {}, { id: 'n3' }] });
    await tab.page.goto(cluster.nodes[2]!.url);
    await sees(/^n3 unreachable from \d\d:\d\d:\d\d to \d\d:\d\d:\d\d$/);
    await event('n3 became unreachable');
    await event('n3 is reachable again');
    await expect.poll(shadedPixels, paced).toBeGreaterThan(200);
    await tab.expectAccessible();
  });

  it('shows a banner while its own node is gone, and afterwards what happened meanwhile', async () => {
    tab.allowFailedRequests('net::ERR_|503');
    await put('away/key', 'before');
    await open('/#/keys/away/');
    await tab.isLive();
    await sees('dev · through n1');
    await cluster.nodes[0]!.kill();
    const banner = tab.page.getByRole('alert').filter({ hasText: 'n1, which serves this page, is not responding' });
    await banner.waitFor();
    await sees('Reconnecting');
    expect(await tab.link('Open on n2').getAttribute('href')).toBe(`${cluster.nodes[1]!.url}/#/keys/away/`);
    await tab.expectAccessible();
    await expect.poll(() => put('away/key', 'meanwhile')).toBe(200);
    await cluster.nodes[0]!.restart();
    await banner.waitFor({ state: 'detached' });
    await row('meanwhile').waitFor();
    await tab.isLive();
  });

  it('shows the plan of a drain or a rebalance before it changes anything', async () => {
    tab.allowFailedRequests('409|503');
    await cluster.waitReady();
    const changes: string[] = [];
    tab.page.on(
      'request',
      (request) => request.method() !== 'GET' && changes.push(request.url().split('/cluster/')[1]!),
    );
    await open('/#/operations');
    await press('Drain n3');
    await tab.page.locator('dialog').getByRole('alert').waitFor();
    expect(await tab.button('Drain n3').count()).toBe(0);
    await press('Cancel');

    // A new replica replays a short log, and starts from a snapshot only after one of this size.
    for (let n = 0; n < 3; n += 1) await put('moved', 'x'.repeat(600_000));
    await put('moved', 'before the drain');
    await cluster.addNode();
    await node('n4', 'up').waitFor();
    await press('Rebalance…');
    await tab.button('Rebalance').waitFor();
    expect(changes).toEqual(['nodes/n3?dry_run=true', 'rebalance?dry_run=true']);
    await press('Rebalance');
    await sees('Rebalancing has started');
    await press('Drain n3');
    await sees(/The plan has \d+ moves?/);
    await tab.expectAccessible();
    expect(changes.slice(2)).toEqual(['rebalance', 'nodes/n3?dry_run=true']);
    await press('Drain n3');
    await node('n3', 'removed').waitFor();
    await sees('The drain of n3 has finished');
    expect(await tab.page.getByText('Draining n3 has started').count()).toBe(0);
  });

  it('finds a value that is older than the log of the new replica that leads', async () => {
    await using store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
    const { partition } = (await cluster.request('GET', '/v1/locate/moved')).json() as { partition: number };
    await store.cluster.moveLeader(partition, 'n4');
    await store.set('moved', 'after the drain');
    await open('/#/changes/moved');
    await sees('after the drain');
    expect(await panel('Changes').getByRole('listitem').count()).toBe(5);
    await sees('before the drain');
  });
});
