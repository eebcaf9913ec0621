/** The console and the API reference in a real browser, behind a proxy that serves them under a path prefix. */
import { beforeAll, expect, it } from 'vitest';
import type { TestCluster } from '../../start-cluster.ts';
import { startPrefixProxy } from '../../client/support/prefix-proxy.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function pathPrefixCases(tab: ConsoleTab, shared: () => { cluster: TestCluster }): void {
  const { press, field, link, sees } = tab;
  let cluster: TestCluster;
  beforeAll(() => {
    ({ cluster } = shared());
  });

  it("the console reads, follows changes, and reports the proxy's limit", async () => {
    const proxy = await startPrefixProxy(cluster.nodes[0]!.url);
    await tab.page.goto(`${proxy.url}/dashboard#/keys/`);
    await cluster.request('PUT', '/v1/kv/greeting', { body: 'hello' });
    await link('greeting').click();
    await press('Copy as curl…');
    expect(await field('Read the key').innerText()).toContain(`${proxy.url}/v1/kv/greeting`);
    await press('Close');
    tab.allowFailedRequests('413');
    proxy.refuse = ({ method }) => (method === 'PUT' ? 413 : undefined);
    await field('Value').fill('larger');
    await press('Save');
    await sees('A proxy responded with HTTP status 413');
    expect(await tab.page.content()).not.toContain('may or may not');
    expect(await tab.page.evaluate('document.querySelector("nav a:last-child").href')).toBe(`${proxy.url}/docs`);
    expect(proxy.strays).toEqual([]);
    await tab.page.goto('about:blank');
  });

  it.each(['/docs', '/docs/'])('the API reference at %s aims at the prefix', async (path) => {
    const proxy = await startPrefixProxy(cluster.nodes[0]!.url);
    await tab.page.goto(`${proxy.url}${path}`);
    expect(await tab.page.locator('.servers select').inputValue()).toBe(proxy.url);
    expect(proxy.strays).toEqual([]);
  });
}
