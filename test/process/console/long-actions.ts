/** Stopping the console's long actions, and their reports, in a real browser. */
import type { Route } from 'playwright-core';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { queue, type Queue } from '../../../src/libraries/queue/queue.ts';
import type { TestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function longActionCases(tab: ConsoleTab, shared: () => { cluster: TestCluster; store: Store }): void {
  const { press, sees } = tab;
  let cluster: TestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const report = () => tab.page.locator('dialog[open] [role=status]').innerText();

  /** Holds back the request of this number among those that match, and lets the others pass. */
  async function hold(url: RegExp, number = 1): Promise<{ readonly request: Promise<Route> }> {
    const { promise, resolve } = Promise.withResolvers<Route>();
    let requests = 0;
    await tab.page.route(url, (route) => ((requests += 1) === number ? resolve(route) : route.continue()));
    return { request: promise };
  }

  /** Starts to cancel 40 jobs, which takes a transaction for each shard, and holds back the second. */
  async function cancelMany(name: string): Promise<{ jobs: Queue<unknown>; commit: Route }> {
    const jobs = queue(store, name);
    onTestFinished(async () => {
      await store.deletePrefix(`${name}/`);
    });
    await Promise.all(Array.from({ length: 40 }, (_, n) => jobs.add(n)));
    const held = await hold(/v1\/txn/, 2);
    await open('#/queues');
    await tab.link(name).click();
    await press('Cancel all…');
    await press('Delete the jobs');
    return { jobs, commit: await held.request };
  }

  const cancelledOf = async (jobs: Queue<unknown>): Promise<number> => 40 - (await jobs.counts()).waiting;

  it.each(['Stop', 'Escape'])('shows the progress of Cancel all, and ends it on %s with its count', async (way) => {
    const { jobs, commit } = await cancelMany(`stopped-${way}`);
    await sees(`Cancelled ${await cancelledOf(jobs)} of 40 jobs.`);
    await tab.expectAccessible();
    await (way === 'Stop' ? press('Stop') : tab.page.keyboard.press('Escape'));
    await sees('Stopping');
    await commit.continue();
    await expect.poll(report).toMatch(/^Stopped/);
    const cancelled = await cancelledOf(jobs);
    expect(cancelled).toBeLessThan(40);
    expect(await report()).toContain(`Cancelled ${cancelled} of 40 jobs.`);
  });

  it('says how far Cancel all came before it failed, even on another page', async () => {
    tab.allowFailedRequests('ERR_FAILED');
    const { jobs, commit } = await cancelMany('failing');
    await tab.page.goBack();
    await tab.page.locator('h1', { hasText: /^Queues$/ }).waitFor();
    await commit.abort();
    await sees('The connection to the node failed. The change may or may not have been applied.');
    expect(await report()).toMatch(new RegExp(`^Failed\\s+Cancelled ${await cancelledOf(jobs)} of 40 jobs`));
    await tab.expectAccessible();
  });

  it("stops a folder's delete after the request in flight, and says what is gone", async () => {
    for (const key of ['halted/a', 'halted/b', 'halted/c']) await store.set(key, 'v');
    const held = await hold(/confirmBase64/);
    await open('#/keys/halted/');
    await press('Delete folder…');
    await press('Delete 3 keys');
    const request = await held.request;
    await press('Stop');
    // Only a very large folder would make the node itself stop early.
    await store.delete('halted/a');
    await request.fulfill({ json: { deleted: 1, cursor: '0' } });
    await expect.poll(report).toMatch(/^Stopped/);
    expect([await report(), await store.count('halted/')]).toEqual([expect.stringContaining('Deleted 1 key.'), 2]);
    await press('Close');
    await tab.dialogClosed();
    expect(new URL(tab.page.url()).hash).toBe('#/keys/halted/');
  });

  it('takes a double click on Delete as one click, whatever button the second one lands on', async () => {
    for (const key of ['twice/a', 'twice/b', 'twice/c']) await store.set(key, 'v');
    const recount = await hold(/v1\/count\?prefixBase64/, 2);
    await open('#/keys/twice/');
    await press('Delete folder…');
    await press('Delete 3 keys');
    const request = await recount.request;
    const box = (await tab.button('Cancel').boundingBox())!;
    await tab.page.mouse.move(box.x + box.width / 2, box.y + box.height / 2);
    await tab.page.mouse.down({ clickCount: 2 });
    await tab.page.mouse.up({ clickCount: 2 });
    await request.continue();
    await sees('Deleted 3 keys.');
  });

  it('says that a request which was sent cannot be cancelled, and then that it took effect', async () => {
    await store.set('slow', 'v');
    await open('#/key/slow');
    await sees('Revision');
    const held = Promise.withResolvers<Route>();
    await tab.page.route(/v1\/kv/, (route) =>
      route.request().method() === 'DELETE' ? held.resolve(route) : route.continue(),
    );
    await press('Delete…');
    await press('Delete');
    const request = await held.promise;
    await press('Cancel');
    await sees('The request had already been sent, so it could not be cancelled.');
    await request.continue();
    await expect.poll(report).toMatch(/^Done/);
    expect(await store.get('slow')).toBeUndefined();
    await tab.expectAccessible();
  });

  it.each(['Escape', 'Back'])("shows the error of a job's dialog that %s has closed", async (way) => {
    tab.allowFailedRequests('ERR_FAILED');
    await queue(store, `closed-${way}`).add(1, { id: 'only' });
    const held = await hold(/v1\/txn/);
    await open('#/queues');
    await tab.link(`closed-${way}`).click();
    await press('only');
    await press('Cancel job…');
    await press('Delete the job');
    const request = await held.request;
    await (way === 'Back' ? tab.page.goBack() : tab.page.keyboard.press('Escape'));
    await tab.button('Delete the job').waitFor({ state: 'detached' });
    await request.abort();
    await sees('The change may or may not have been applied.');
  });

  it('continues a backup on another page, and asks before the tab leaves the console', async () => {
    const held = await hold(/v1\/backup/);
    await open('#/queues');
    await tab.link('Operations').click();
    await press('Download backup');
    const request = await held.request;
    await tab.page.goBack();
    await tab.page.locator('h1', { hasText: /^Queues$/ }).waitFor();
    const asked = tab.page.waitForEvent('dialog');
    await tab.page.evaluate('setTimeout(() => location.reload())');
    await (await asked).dismiss();
    await Promise.all([tab.page.waitForEvent('download'), request.continue()]);
    await sees(/Downloaded flotilla-/);
    await tab.expectAccessible();
  });

  it('saves no backup that a proxy has cut short', async () => {
    await tab.page.route(/v1\/backup/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ status: 200, body: (await response.body()).subarray(0, -4) });
    });
    await open('#/operations');
    await press('Download backup');
    await sees('The backup was interrupted');
  });

  it('stops a backup, and saves no file', async () => {
    const held = await hold(/v1\/backup/);
    await open('#/operations');
    await press('Download backup');
    await held.request;
    await press('Stop');
    await expect.poll(report).toMatch(/^Stopped\s+No file has been saved/);
  });
}
