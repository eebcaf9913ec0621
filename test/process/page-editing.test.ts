/** In a real browser, a key changes only as the user intends. */
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../src/testing/cluster.ts';
import { browserMissing, openBrowser } from './support/browser.ts';

describe.skipIf(browserMissing() !== undefined)('the form', () => {
  let cluster: TestCluster;
  let browser: Browser;
  let store: Store;
  let page: Page;
  beforeAll(async () => {
    [cluster, browser] = await Promise.all([startCluster({ nodes: 1, partitions: 1 }), openBrowser()]);
    store = connect(cluster.nodes[0]!.url);
  }, 60_000);
  afterAll(() => Promise.all([store.close(), cluster.close(), browser.close()]));
  beforeEach(async () => {
    page = await browser.newPage();
    await page.goto(cluster.nodes[0]!.url);
  });
  afterEach(() => page.close());

  const idle = () => page.locator('#form button:not([disabled])').first().waitFor();
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click().then(idle);
  const type = (id: string, text: string) => page.locator(id).fill(text);
  const enter = (id: string) => page.locator(id).press('Enter').then(idle);

  it('reads on Enter, and writes only on Set', async () => {
    const { etag } = await store.set('enter', '[1]', { contentType: 'application/json', ttl: '1h' });
    await type('#key', 'enter');
    await enter('#key');
    expect(await page.locator('#value').inputValue()).toBe('[1]');
    await type('#value', '[2]');
    await type('#ttl', '');
    await enter('#ttl');
    expect(await store.get('enter')).toMatchObject({ etag });
    await click('Set');
    const edited = { value: Buffer.from('[2]'), contentType: 'application/json', expiresAt: undefined };
    expect(await store.get('enter')).toMatchObject(edited);
  });

  it.each([
    ['text', Buffer.from('\ufeffa\r\nb'), 'text/csv'],
    ['binary', Buffer.of(0, 0xff), 'application/octet-stream'],
  ])('keeps the bytes, type and expiry of a picked %s key', async (key, value, contentType) => {
    const before = await store.set(key, value, { contentType, ttl: '1h' });
    for (const button of ['Search', key, 'Set']) await click(button);
    const after = (await store.get(key))!;
    expect(after).toMatchObject({ value, contentType });
    expect(after.revision).toBeGreaterThan(before.revision);
    expect(Math.abs(Number(after.expiresAt) - Number(before.expiresAt))).toBeLessThan(60_000);
    await type('#key', 'another');
    for (const id of ['#value', '#ttl', '#type']) expect(await page.locator(id).inputValue()).toBe('');
  });

  it('empties a value only after showing it', async () => {
    await store.set('unseen', 'v');
    await type('#key', 'unseen');
    await click('Set');
    expect((await store.get('unseen'))?.text()).toBe('v');
    await click('Get');
    await type('#value', '');
    await click('Set');
    expect((await store.get('unseen'))?.text()).toBe('');
  });

  it('offers no key that the form would alter', async () => {
    await store.set('line\nbreak', 'v');
    await type('#prefix', 'line');
    await click('Search');
    await page.locator('#found td').first().waitFor();
    expect(await page.locator('#found button').count()).toBe(0);
  });
});
