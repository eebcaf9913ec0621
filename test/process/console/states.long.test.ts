/** The console in states that a real cluster reaches rarely or slowly, against an HTTP server with a scripted node. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { OperationStatus } from '../../../src/cluster/admin/change-types.ts';
import type { PartitionStatus } from '../../../src/cluster/admin/status-types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { send } from '../../server/http/http-client.ts';
import { startFront, type Front } from '../../server/http/start-front.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';

describe.skipIf(browserMissing() !== undefined)('the console', () => {
  let front: Front;
  // Registered before the tab's hooks, so that the server outlives the page.
  beforeEach(async () => void (front = await startFront()));
  afterEach(() => front.close());
  const tab = new ConsoleTab();
  const { row, sees, isLive } = tab;

  const open = (hash: string) => tab.page.goto(`${front.baseUrl}/${hash}`);
  const put = (key: string) => send(front.baseUrl, { method: 'PUT', path: `/v1/kv/${key}`, body: 'x' });

  describe('follows a folder', () => {
    let scans: number;

    /** Opens the folder with the page's clock stopped, and waits until it has nothing left to read. */
    async function openAtRest(): Promise<void> {
      scans = 0;
      tab.page.on('request', (request) => (scans += Number(request.url().includes('/v1/kv?'))));
      await tab.page.clock.install();
      await open('#/keys/a');
      await isLive();
      await expect.poll(() => scans).toBe(2);
      await keepAlive();
      await tab.page.clock.pauseAt((await tab.page.evaluate<number>('Date.now()')) + 5000);
      await keepAlive();
      await advance(5000);
      await keepAlive();
      scans = 0;
    }

    async function keepAlive(): Promise<void> {
      front.node.watches.at(-1)!.sink.bookmark('c');
      await advance(0);
    }

    /** The round trips let responses and stream events arrive. */
    async function advance(ms: number): Promise<void> {
      await tab.page.clock.runFor(ms);
      for (let trips = 0; trips < 3; trips += 1) await tab.page.evaluate(`fetch('/livez').then(() => undefined)`);
    }

    function change(key: string, valueBytes = 1): void {
      const event = { key: Buffer.from(key), value: Buffer.alloc(valueBytes, 'x'), contentType: '' };
      front.node.watches
        .at(-1)!
        .sink.event({ type: 'put', ...event, generation: 1, revision: 1 }, 1 as PartitionId, 'c');
    }

    async function setHidden(isHidden: boolean): Promise<void> {
      await tab.page.evaluate(
        `Object.defineProperty(document, 'hidden', { configurable: true, value: ${String(isHidden)} })`,
      );
      await tab.page.evaluate(`document.dispatchEvent(new Event('visibilitychange'))`);
    }

    it('with two reads for a burst of changes, and none for changes beyond its page', async () => {
      for (let n = 0; n < 51; n += 1) await put(`a${100 + n}`);
      await openAtRest();
      change('a150');
      await advance(1000);
      expect(scans).toBe(0);
      for (let n = 0; n < 100; n += 1) change('a149');
      await expect.poll(() => scans).toBe(1);
      await advance(0);
      await advance(499);
      expect(scans).toBe(1);
      await expect.poll(() => advance(500).then(() => scans)).toBe(2);
      await advance(1000);
      expect(scans).toBe(2);
    });

    it('by polling while the stream would carry too much', async () => {
      await openAtRest();
      for (let n = 0; n < 4; n += 1) change('a', 200_000);
      await sees('These keys change too often to stream');
      await expect.poll(() => front.node.watchesClosed).toBe(1);
      await tab.page.clock.runFor(30_000);
      await isLive();
    });

    it('again after a stream that is silent, and gives up its stream while the tab is hidden', async () => {
      await openAtRest();
      await tab.page.clock.runFor(15_000);
      await expect.poll(() => advance(500).then(() => front.node.watches.length)).toBe(2);
      await isLive();
      await setHidden(true);
      await expect.poll(() => front.node.watchesClosed).toBe(2);
      await put('a1');
      await tab.page.clock.resume();
      await setHidden(false);
      await row('a1').waitFor();
    });

    it('again after the node refuses or ends the stream, and says why', async () => {
      tab.allowFailedRequests('429');
      const { watchOutcome } = front.node;
      front.node.watchOutcome = () => ({ type: 'too_many', detail: 'This node has 1,000 watches already' });
      await open('#/keys/a');
      await sees('This node has 1,000 watches already');
      front.node.watchOutcome = watchOutcome;
      await isLive();
      await put('a1');
      front.node.watches.at(-1)!.sink.end({ type: 'too_old', detail: 'the log begins at 9' });
      await row('a1').waitFor();
      await isLive();
    });
  });

  it('shows replica moves, and the rest of the overview while the metadata group has no leader', async () => {
    tab.allowFailedRequests('503');
    front.node.operationsOutcome = () => ({ type: 'no_leader', detail: 'Partition 0 has no leader.' });
    await open('');
    await sees('Status unavailable. Partition 0 has no leader.');
    await sees('2 of 2 nodes up');
    const move: OperationStatus = {
      partition: 1 as PartitionId,
      reason: 'join',
      from: ['n1' as NodeId],
      to: ['n3' as NodeId],
      step: 'catch_up',
      progress: 0.42,
      lag: 1200,
      sinceMs: 0,
      blockedBy: '<b>n3</b> is down',
    };
    front.node.operationsOutcome = () => ({ type: 'operations', operations: [move] });
    await row('n1 → n3').waitFor();
    expect(await row('n1 → n3').innerText()).toMatch(
      /node joining.*catching up · 1,200 entries behind <b>n3<\/b> is down.*42%/s,
    );
    await tab.expectAccessible();
    front.node.operationsOutcome = () => ({ type: 'operations', operations: [{ ...move, progress: 0 }] });
    await row('catching up · lag unknown').waitFor();
    front.node.operationsOutcome = () => ({ type: 'operations', operations: [] });
    await tab.panel('Replica moves').waitFor({ state: 'detached' });
  });

  it('names a change that waits, with its remedy', async () => {
    const texts = { subject: 'the drain of n2', detail: '<b>n3</b> is down', remedy: 'Start n3.' };
    const waiting = [{ type: 'drain', partitions: [1 as PartitionId], cause: 'node_down', ...texts }] as const;
    front.node.operationsOutcome = () => ({ type: 'operations', operations: [], waiting });
    await open('');
    expect(await row('Start n3.').innerText()).toContain('The drain of n2 waits in partition 1: <b>n3</b> is down.');
    await tab.expectAccessible();
    front.node.operationsOutcome = () => ({ type: 'operations', operations: [], waiting: [] });
    await tab.panel('Waiting changes').waitFor({ state: 'detached' });
  });

  it('cancels a drain', async () => {
    const status = await front.node.clusterStatus();
    const nodes = status.nodes.map((node) => (node.nodeId === 'n2' ? { ...node, state: 'draining' as const } : node));
    front.node.clusterStatus = () => Promise.resolve({ ...status, nodes });
    await open('#/operations');
    await tab.press('Cancel drain of n2');
    await tab.press('Keep n2');
    await sees('The drain of n2 is cancelled');
    const change = { type: 'cancel_drain', nodeId: 'n2' };
    expect(front.node.seenChanges).toMatchObject([
      { change, dryRun: true },
      { change, dryRun: false },
    ]);
  });

  it('shows that a draining node is down, and still offers to cancel its drain', async () => {
    const status = await front.node.clusterStatus();
    const dead = { state: 'draining', unreachable: true } as const;
    const nodes = status.nodes.map((node) => (node.nodeId === 'n2' ? { ...node, ...dead } : node));
    front.node.clusterStatus = () => Promise.resolve({ ...status, nodes });
    await open('#/operations');
    await tab.button('Cancel drain of n2').waitFor();
    expect(await row('n2').locator('.status.bad').allInnerTexts()).toEqual(['draining, down']);
    await open('#/');
    await sees('n2 is down');
  });

  it('shows no node or replica as healthy while the node that serves the page is gone', async () => {
    tab.allowFailedRequests('net::ERR_');
    const states = () => tab.panel('Nodes').locator('.status').allInnerTexts();
    await open('');
    await expect.poll(states).toEqual(['up', 'up']);
    await tab.page.getByRole('option').first().click();
    await tab.page.route(/\/v1\//, (route) => route.abort());
    await sees('which serves this page, is not responding');
    expect(await states()).toEqual(['not responding', 'was up']);
    expect(await tab.page.locator(':is(.nodes, .partitions) .status.good').count()).toBe(0);
    await sees('Last known: 1 of 1 available');
    await tab.expectAccessible();
    await tab.page.unrouteAll();
    await expect.poll(states).toEqual(['up', 'up']);
  });

  it('keeps the new leader that it has shown when that node dies, and says so', async () => {
    const [first] = (await front.node.partitionStatus()) as [PartitionStatus];
    function report(dead: string): void {
      const replicas = ['n1', 'n2', 'n3'].map((name) => ({
        ...first.replicas[0]!,
        nodeId: name as NodeId,
        role: name === 'n1' ? ('leader' as const) : ('follower' as const),
        state: name === dead ? ('unreachable' as const) : ('ok' as const),
      }));
      front.node.partitionStatus = () => Promise.resolve([{ ...first, replicas }]);
    }
    report('');
    await open('#/operations');
    await tab.press('Transfer leadership…');
    await expect.poll(() => tab.field('New leader').inputValue()).toBe('n2');
    report('n2');
    await sees('n2 is no longer a healthy follower');
    expect([await tab.field('New leader').inputValue(), await tab.button('Transfer').count()]).toEqual(['n2', 0]);
    await tab.expectAccessible();
    await tab.field('New leader').selectOption('n3');
    await tab.page.route(/\/leader$/, (route) =>
      route.fulfill({ json: { leader: (route.request().postDataJSON() as { nodeId: string }).nodeId } }),
    );
    await tab.press('Transfer');
    await sees('n3 now leads partition 1.');
  });

  it('names the zones that must not fail, as text', async () => {
    const status = await front.node.clusterStatus();
    const nodes = status.nodes.map((node) => ({ ...node, labels: { zone: `<b>${node.nodeId}` } }));
    front.node.clusterStatus = () => Promise.resolve({ ...status, nodes });
    await open('');
    await sees('losing zone "<b>n1" or "<b>n2" would stop the only partition');
    await sees('Add a node in another zone.');
    await tab.expectAccessible();
  });

  it('groups the nodes by zone, marks the leader zones, and names a zone that is down', async () => {
    const status = await front.node.clusterStatus();
    const members = [
      { labels: { zone: 'west' }, state: 'up' },
      { labels: {}, state: 'up' },
      { labels: { zone: 'east' }, state: 'down' },
      { labels: { zone: 'west' }, state: 'down' },
      { labels: { zone: 'east' }, state: 'down' },
    ] as const;
    const nodes = members.map((member, n) => ({ ...status.nodes[0]!, ...member, nodeId: `n${n + 1}` as NodeId }));
    front.node.clusterStatus = () => Promise.resolve({ ...status, nodes, leaderZones: ['west'] });
    await open('');
    await sees('2 of 5 nodes up');
    expect(await tab.page.locator('.health-line').innerText()).toContain('zone east is down (n3 and n5); n4 is down');
    const names = await tab.panel('Nodes').locator('tbody :is(strong, .tag)').allInnerTexts();
    expect(names).toEqual(['Zone east', 'n3', 'n5', 'Zone west', 'Leader zone', 'n1', 'n4', 'No zone', 'n2']);
    expect(await tab.page.locator('.names a').allInnerTexts()).toEqual(['n3', 'n5', 'n1', 'n4', 'n2']);
  });

  it('does not blame a proxy when the node’s error is cut off', async () => {
    await tab.page.addInitScript(`{
      const real = fetch;
      const body = () => new ReadableStream({ pull: (c) => c.error(new TypeError()) });
      const cut = () => new Response(body(), { status: 503, headers: { 'Flotilla-Node': 'n1' } });
      fetch = async (path, options) => (String(path).includes('cluster/operations') ? cut() : real(path, options));
    }`);
    await open('');
    await sees('Status unavailable. The connection to the node failed.');
  });

  it('fits 256 partitions on a screen, and finds the one with a problem among more', async () => {
    const [first] = (await front.node.partitionStatus()) as [PartitionStatus];
    const partitions = Array.from({ length: 300 }, (_, n) => ({
      ...first,
      id: (n + 1) as PartitionId,
      leader: n === 289 ? null : first.leader,
    }));
    front.node.partitionStatus = () => Promise.resolve(partitions);
    await open('');
    await sees('1 of 300 partitions without a leader');
    const options = tab.page.getByRole('option');
    expect(await options.count()).toBe(256);
    await expect.poll(async () => (await tab.page.getByRole('listbox').boundingBox())?.height).toBeLessThan(400);
    await tab.expectAccessible();
    await tab.field('Only problems').check();
    await expect.poll(() => options.count()).toBe(1);
    expect(await options.getAttribute('aria-label')).toMatch(/^Partition 290, unavailable/);
  });

  it('finds the hot one among 300 partitions, in the matrix and on a node’s page', async () => {
    const [first] = (await front.node.partitionStatus()) as [PartitionStatus];
    const partitions = Array.from({ length: 300 }, (_, n) => ({ ...first, id: (n + 1) as PartitionId }));
    front.node.partitionStatus = () => Promise.resolve(partitions);
    const load = partitions.map(({ id }) => ({ id, readsPerSecond: id === 280 ? 2990 : 10, writesPerSecond: 0 }));
    await tab.page.route(/\/v1\/cluster\/history/, (route) =>
      route.fulfill({ json: { intervalMs: 5000, samples: [], partitions: load, missing: [] } }),
    );
    await tab.page.setViewportSize({ width: 1280, height: 800 });
    await open('');
    await tab.press('Partition 280, 50% of load');
    const hot = tab.page.getByRole('option', { name: /^Partition 280: .*; hot, 2,990 operations/, selected: true });
    await expect.poll(() => tab.isInSight(hot)).toBe(true);
    await tab.press('Previous');
    await tab.page.getByRole('option', { name: /^Partition 1: / }).click();
    for (const part of [tab.page.getByRole('option', { selected: true }), tab.page.locator('.partition-detail')]) {
      await expect.poll(() => tab.isInSight(part)).toBe(true);
    }

    await open('#/node/n1');
    const rows = tab.panel('Replicas').locator('tbody tr');
    await expect.poll(() => rows.first().innerText()).toMatch(/^280\s.*hot 2,990/s);
    expect(await rows.count()).toBe(50);
    await tab.press('Show all 300');
    await expect.poll(() => rows.count()).toBe(300);
  });
});
