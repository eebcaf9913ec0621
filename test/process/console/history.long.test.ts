/** A console that is opened after an incident, in a real browser against a real cluster. The tests run in order. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing } from '../support/browser.ts';
import { ConsoleTab } from '../support/console-tab.ts';
import { patientStatus } from '../support/steady-settings.ts';

describe.skipIf(browserMissing() !== undefined)('a console that is opened afterwards', () => {
  const tab = new ConsoleTab();
  const paced = { interval: 500 };
  let cluster: TestCluster;
  let store: Store;
  beforeAll(async () => {
    cluster = await startCluster({ partitions: 4, settings: patientStatus });
    store = connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 });
  });
  afterAll(async () => {
    await store.close();
    await cluster.close();
  });

  const latest = async () => (await store.cluster.history()).samples.at(-1);
  const event = (text: string) => tab.panel('Recent events').getByText(text).first().waitFor();

  /** Counts the pixels of the first plot that have the translucent red of an outage. */
  const shadedPixels = () =>
    tab.page.evaluate<number>(`{
      const canvas = document.querySelector('.plot canvas');
      const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
      data.filter((red, at) => at % 4 === 0 && red > 150 && data[at + 1] < 70 && data[at + 3] === 46).length;
    }`);

  it('shows the load before a node was killed, and the failure', async () => {
    const busy = async () => {
      await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map((key) => store.set(key, 'v')));
      return (await latest())?.nodes.some(({ id, operationsPerSecond }) => id !== 'n3' && operationsPerSecond > 0);
    };
    await expect.poll(busy, paced).toBe(true);
    await cluster.nodes[2]!.kill();
    await expect.poll(latest, paced).toMatchObject({ unreachable: ['n3'], total: { operationsPerSecond: 0 } });

    await tab.page.goto(cluster.nodes[0]!.url);
    await tab.sees(/^n3 unreachable since \d\d:\d\d:\d\d$/);
    await event('n3 became unreachable');
    await expect.poll(shadedPixels, paced).toBeGreaterThan(200);
    // The cluster has been idle since before the page was opened, so any load in the plot is from the nodes' history.
    const plot = tab.panel('Operations per second');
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
  });

  it('shows the failure on the node itself, which has restarted and remembers nothing', async () => {
    await cluster.nodes[2]!.restart();
    await expect.poll(latest, paced).toMatchObject({ unreachable: [], nodes: [{}, {}, { id: 'n3' }] });

    await tab.page.goto(cluster.nodes[2]!.url);
    await tab.sees(/^n3 unreachable from \d\d:\d\d:\d\d to \d\d:\d\d:\d\d$/);
    await event('n3 became unreachable');
    await event('n3 is reachable again');
    await expect.poll(shadedPixels, paced).toBeGreaterThan(200);
    await tab.expectAccessible();
  });

  it('shows the failed requests and both lost nodes without a quorum', async () => {
    tab.allowFailedRequests('503|504');
    await Promise.all(cluster.nodes.slice(1).map((node) => node.kill()));
    const failing = async () => {
      const options = { node: cluster.nodes[0]!, body: 'v', headers: { 'Flotilla-Timeout-Ms': '200' } };
      await cluster.request('PUT', '/v1/kv/a?route=forward', options);
      return (await latest())?.total.errorsPerSecond;
    };
    await expect.poll(failing, paced).toBeGreaterThan(0);

    await tab.page.goto(cluster.nodes[0]!.url);
    await tab.sees(/^n2 unreachable since/);
    await tab.sees(/^n3 unreachable since/);
    await tab.panel('Operations per second').getByText('failed').waitFor();
    await event('n2 became unreachable');
    await tab.expectAccessible();
  });
});
