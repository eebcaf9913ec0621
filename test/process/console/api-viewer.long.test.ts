/** The API reference at `/docs` in a real browser, on a cluster with TLS and tokens. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { browserMissing, openBrowser, pageTimeoutMs } from '../support/browser.ts';

let cluster: SecureTestCluster;
let browser: Browser;
let page: Page;
/** A node without a replica of the only partition, so it never leads. */
let origin: string;
let problems: string[];

beforeAll(async () => {
  if (browserMissing() !== undefined) return;
  const shape = { nodes: 2, partitions: 1, replicationFactor: 1 };
  [cluster, browser] = await Promise.all([startCluster({ secure: true, ...shape }), openBrowser()]);
  const leader = await cluster.leaderOf(1);
  origin = cluster.nodes.find((node) => node !== leader)!.url;
});
afterAll(async () => {
  if (browserMissing() === undefined) await Promise.all([cluster.close(), browser.close()]);
});
beforeEach(async (context) => {
  const missing = browserMissing();
  if (missing !== undefined) return context.skip(missing);
  problems = [];
  // The browser does not know the cluster's CA.
  page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.setDefaultTimeout(pageTimeoutMs);
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('console', (message) => ['error', 'warning'].includes(message.type()) && problems.push(message.text()));
  page.on('request', (request) => request.url().startsWith(`${origin}/`) || problems.push(request.url()));
});
afterEach(async () => {
  if (browserMissing() === undefined) await page.close();
});

/** Executes an expanded operation with its prefilled values, and returns the status and body that the page shows. */
async function execute(operation: Locator): Promise<string[]> {
  await operation.locator('.try-out__btn').click();
  await operation.locator('.execute').click();
  const response = operation.locator('.live-responses-table .response');
  return [
    await response.locator('.response-col_status').innerText(),
    await response.locator('pre').first().innerText(),
  ];
}

it('opens a link of the previous viewer, takes a token, and puts and gets a key through a non-leader', async () => {
  await page.goto(`${origin}/docs#putKey`);
  await page.locator('.auth-wrapper .authorize').click();
  await page.locator('.modal-ux input').fill(cluster.token);
  await page.getByLabel('Apply credentials').click();
  await page.locator('.modal-ux').getByText('Close', { exact: true }).click();

  expect((await execute(page.locator('#operations-keys-putKey')))[0]).toBe('201');
  const stored = await cluster.request('GET', '/v1/kv/user/1?route=forward');
  expect([stored.text(), stored.headers['content-type']]).toEqual(['Ada', 'text/plain']);
  expect(stored.headers['flotilla-expires-at']).toBeUndefined();

  const get = page.locator('#operations-keys-getKey');
  await get.getByText('Read a key').click();
  expect(await execute(get)).toEqual(['200', 'Ada']);
  expect(await get.innerText()).toContain('too_stale');

  const watch = page.locator('.opblock', { hasText: 'Watch for changes' });
  await watch.getByText('Watch for changes').click();
  await watch.getByText('The event stream.').waitFor();
  expect(await watch.locator('.try-out__btn').count()).toBe(0);

  expect(await page.evaluate('localStorage.length + sessionStorage.length + document.cookie.length')).toBe(0);
  expect(problems).toEqual([]);
});

it('runs no other script, even one from its own node', async () => {
  await page.goto(`${origin}/docs/`);
  await page.locator('#operations-keys-getKey').waitFor();
  expect(problems).toEqual([]);
  await expect(page.addScriptTag({ url: '/assets/docs.js' })).rejects.toThrow();
  await expect.poll(() => problems.join()).toContain('Content Security Policy');
});
