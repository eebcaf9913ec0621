/** What Chromium really sends over plain HTTP, where it omits `Sec-Fetch-*`. All its host names resolve to loopback. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { browserMissing, openBrowser, pageTimeoutMs } from '../support/browser.ts';

describe.skipIf(browserMissing() !== undefined)('a browser at a node without tokens', () => {
  const site = createServer((_request, response) => {
    response.writeHead(200, { 'Content-Type': 'text/html' }).end('<body></body>');
  });
  let browser: Browser;
  let cluster: TestCluster;
  let page: Page;

  const nodeAt = (name: string): string => cluster.nodes[0]!.url.replace('127.0.0.1', name);
  const statusOf = async (key: string): Promise<number> => (await cluster.request('GET', `/v1/kv/${key}`)).status;

  beforeAll(async () => {
    await once(site.listen(0, '127.0.0.1'), 'listening');
    browser = await openBrowser(['--host-resolver-rules=MAP *.test 127.0.0.1', '--no-proxy-server']);
    cluster = await startCluster({
      nodes: 1,
      partitions: 1,
      environment: () => ({ FLOTILLA_HTTP_ALLOWED_HOSTS: 'db.test' }),
    });
  });
  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(pageTimeoutMs);
    return () => page.close();
  });
  afterAll(async () => {
    site.close();
    await Promise.all([browser.close(), cluster.close()]);
  });

  it('is refused under a name that the node does not know', async () => {
    await page.goto(`${nodeAt('rebound.test')}/livez`);
    for (const method of ['GET', 'DELETE']) {
      const request = `fetch('/v1/kv/k', { method: '${method}', referrerPolicy: 'no-referrer' })`;
      expect(await page.evaluate(`${request}.then(({ status }) => status)`)).toBe(403);
    }
  });

  describe.each(['db.test', 'localhost'])('under the name %s', (name) => {
    it('shows the console, and sets a key from the address bar', async () => {
      const status = page.waitForResponse((response) => response.url().includes('/v1/cluster'));
      await page.goto(nodeAt(name));
      expect((await status).status()).toBe(200);
      await page.goto(`${nodeAt(name)}/set?key=${name}&value=v`);
      expect(await statusOf(name)).toBe(200);
    });

    it.each([
      ['image', `Object.assign(new Image(), { referrerPolicy: 'no-referrer', src: url })`],
      ['script', `add('script', { referrerPolicy: 'no-referrer', src: url })`],
      ['fetch', `void fetch(url, { mode: 'no-cors', referrerPolicy: 'no-referrer' }).catch(() => {})`],
      ['prefetch', `add('link', { rel: 'prefetch', referrerPolicy: 'no-referrer', href: url })`],
      ['link', `add('a', { href: url }).click()`],
    ])("sets no key by another page's %s", async (key, code) => {
      await page.goto(`http://${name}:${(site.address() as AddressInfo).port}/`);
      const before = await refusals();
      await page.evaluate(`{
        const url = '${nodeAt(name)}/set?key=${key}&value=v';
        const add = (tag, fields) => document.body.appendChild(Object.assign(document.createElement(tag), fields));
        ${code};
      }`);
      await expect.poll(refusals).toBeGreaterThan(before);
      expect(await statusOf(key)).toBe(404);
    });
  });

  /** The browser hides most of these responses from the page. */
  async function refusals(): Promise<number> {
    const text = (await cluster.request('GET', '/metrics')).text();
    return Number(/_duration_seconds_count\{operation="none",outcome="refused".* (\d+)$/m.exec(text)?.[1] ?? 0);
  }
});
