/** Signing in and out on the page, in a real browser against a node that requires TLS and tokens. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { newToken } from '../../src/base/tokens.ts';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../src/testing/cluster.ts';
import { browserMissing, openBrowser } from './support/browser.ts';

let cluster: SecureTestCluster;
let admin: Store;
let browser: Browser;
let page: Page;
let urls: string[];
let errors: string[];

beforeAll(async () => {
  if (browserMissing() !== undefined) return;
  [cluster, browser] = await Promise.all([startCluster({ secure: true, nodes: 1, partitions: 4 }), openBrowser()]);
  admin = connect(cluster.nodes[0]!.url, { token: cluster.token, tls: { ca: cluster.ca }, timeoutMs: 30_000 });
  await admin.auth.putRole('app', { read: ['app/'], write: ['app/'] });
}, 60_000);
afterAll(async () => {
  if (browserMissing() !== undefined) return;
  await Promise.all([admin.close(), cluster.close(), browser.close()]);
});
beforeEach(async (context) => {
  const missing = browserMissing();
  if (missing !== undefined) return context.skip(missing);
  [urls, errors] = [[], []];
  // The browser does not know the cluster's CA.
  page = await browser.newPage({ ignoreHTTPSErrors: true });
  page.on('request', (request) => urls.push(request.url()));
  page.on('pageerror', (error) => errors.push(String(error)));
  await page.goto(`${cluster.nodes[0]!.url}/`);
});
afterEach(async () => {
  if (browserMissing() !== undefined) return;
  const cookies = await page.context().cookies();
  await page.close();
  expect({ cookies, errors, leaks: urls.filter((url) => url.includes('flt_')) }).toEqual({
    cookies: [],
    errors: [],
    leaks: [],
  });
});

const press = (name: string) => page.getByRole('button', { name, exact: true }).click();
const stored = () => page.evaluate('JSON.stringify([{ ...sessionStorage }, { ...localStorage }])');

async function signIn(token: string): Promise<void> {
  await page.getByLabel('Token', { exact: true }).fill(token);
  await press('Sign in');
}

async function set(key: string): Promise<void> {
  await page.getByLabel('Key', { exact: true }).fill(key);
  await page.getByLabel('Value').fill('v');
  await press('Set');
}

it('refuses a wrong token, keeps the right one across a reload, and forgets it on signing out', async () => {
  await signIn(newToken());
  await page.locator('#sign-in-problem', { hasText: /token/ }).waitFor();
  expect(await stored()).toBe('[{},{}]');
  await signIn(` ${cluster.token} `);
  await page.getByText('1 of 1 nodes up').waitFor();
  await page.reload();
  await page.locator('#account', { hasText: '(admin)' }).waitFor();
  await press('Sign out');
  await page.getByRole('heading', { name: 'Sign in' }).waitFor();
  expect(await stored()).toBe('[{},{}]');
});

it('works within the grants of a narrow token, live, until that is revoked', async () => {
  const { id, token } = await admin.auth.createToken({ name: '<b>app</b>', roles: ['app'] });
  await signIn(token);
  await page.getByText('<b>app</b> (app)').waitFor();
  await page.getByText('Read: "app/". Write: "app/".').waitFor();
  await press('Search');
  await page.locator('#list-live .state', { hasText: /^live$/ }).waitFor();
  await admin.set('app/pushed', 'v');
  await page.getByRole('button', { name: 'app/pushed' }).waitFor();
  await set('other');
  await page.locator('#result', { hasText: 'Permission denied' }).waitFor();
  await set('app/mine');
  await page.locator('#result', { hasText: 'Created "app/mine"' }).waitFor();
  expect(await page.locator('#banner, #moves-section').filter({ visible: true }).count()).toBe(0);

  await admin.auth.revokeToken(id);
  await page.getByText('Your token has expired or was revoked.').waitFor();
  expect(await page.locator('main').isVisible()).toBe(false);
  expect(await stored()).toBe('[{},{}]');
});
