/** Load, sizes and changes, in a real browser against a node with tokens. Rare responses are scripted. */
import type { Route } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import type { SecureTestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function diagnosisCases(tab: ConsoleTab, shared: () => { cluster: SecureTestCluster; store: Store }): void {
  const { press, field, link, panel, row, sees } = tab;
  const writerName = '<b>writer</b>';
  let cluster: SecureTestCluster;
  let writer: Store;
  let writerToken: string;
  beforeAll(async () => {
    cluster = shared().cluster;
    const { auth } = shared().store;
    await auth.putRole('writer', { read: [''], write: [''] });
    writerToken = (await auth.createToken({ name: writerName, roles: ['writer', 'monitor'] })).token;
    writer = connect(cluster.nodes[0]!.url, { token: writerToken, tls: { ca: cluster.ca }, timeoutMs: 30_000 });
  });
  afterAll(() => writer.close());

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const names = () => tab.page.locator('tbody th').allInnerTexts();
  const change = (index: number) => panel('Changes').getByRole('listitem').nth(index);

  async function signInAt(hash: string, token = cluster.token): Promise<void> {
    await open(hash);
    await tab.page.locator('input[type=password]:focus').fill(token);
    await tab.page.keyboard.press('Enter');
  }

  async function editsOf(index: number): Promise<{ removed: string[]; added: string[] }> {
    const diff = change(index).getByLabel('Difference');
    await diff.waitFor();
    return { removed: await diff.locator('del').allInnerTexts(), added: await diff.locator('ins').allInnerTexts() };
  }

  it('traces a hot key to its token, and shows both as text', async () => {
    await signInAt('#/load/hot/');
    const hot = panel('Keys').getByRole('row').filter({ hasText: 'hot/<i>\\xE2\\x80\\xAE' });
    const heat = () => writer.set('hot/<i>\u202e', 'v').then(() => hot.count());
    await expect.poll(heat).toBe(1);
    await hot.getByRole('link', { name: writerName }).click();
    await expect.poll(() => field('Caller').inputValue()).toBe(writerName);
    await expect.poll(heat).toBe(1);
    await field('Pause').check();
    expect(await panel('Callers').locator('tbody th').allInnerTexts()).toEqual([expect.stringContaining(writerName)]);
    await tab.expectAccessible();
    await hot.locator('th a').click();
    await sees('Revision');
  });

  it('names the nodes whose load is missing', async () => {
    const top = (await cluster.request('GET', '/v1/cluster/top')).json() as object;
    await tab.page.route(/cluster\/top/, (route) => route.fulfill({ json: { ...top, missing: ['n7'] } }));
    await signInAt('#/load');
    await sees('This report lacks the callers of n7');
  });

  it('measures folders, largest first, down to a key that is not UTF-8', async () => {
    await writer.set('du/a', 'x');
    await writer.set(Buffer.from('du/b/\xff', 'latin1'), 'x'.repeat(500));
    await signInAt('#/keys/du/');
    await link('Measure sizes').click();
    await sees(/^511 B in 2 keys$/);
    expect(await names()).toEqual(['b/', 'a']);
    await link('b/').click();
    await link('\\xFF').click();
    await sees('500 B');
  });

  it('adds up the steps of a measurement, and ends it on Stop and on leaving', async () => {
    const held: Route[] = [];
    await tab.page.route(/cluster\/sizes/, (route) => void held.push(route));
    await signInAt('#/sizes/');
    for (const [step, prefix] of ['small/', 'large/'].entries()) {
      await expect.poll(() => held.length).toBe(step + 1);
      const size = { keys: 1, bytes: 100 * (step + 1) };
      const entry = { ...size, prefix, writtenBytesPerSecond: 5, writers: [{ share: 1, client: 'a\nb' }] };
      await held[step]!.fulfill({ json: { ...size, entries: [entry], missing: [], cursor: `step${step}` } });
    }
    await sees('Measuring… 300 B in 2 keys so far');
    expect(await names()).toEqual(['large/', 'small/']);
    expect(await row('large/').innerText()).toContain('a\\x0Ab');

    const aborted = (url: RegExp) => tab.page.waitForEvent('requestfailed', (request) => url.test(request.url()));
    await Promise.all([aborted(/cursor=step1/), press('Stop')]);
    await sees('The measurement is incomplete');
    await Promise.all([tab.page.waitForRequest(/cluster\/sizes/), press('Measure again')]);
    await Promise.all([aborted(/cluster\/sizes/), link('List keys').click()]);
  });

  it('finds a deleted key among its folder’s changes, with the caller and the differences', async () => {
    await writer.set('flags/gone', '{"mode":"safe","size":1}');
    await writer.set('flags/other', 'unrelated');
    await writer.set('flags/gone', '{"mode":"<i>\u202e","size":1}');
    await writer.delete('flags/gone');
    await signInAt('#/keys/flags/');
    await link('Changes').click();
    await link('flags/gone').first().click();
    await link('Current value').click();
    await sees('Key not found');
    await link('Changes').click();
    expect(await change(0).innerText()).toMatch(/^Deleted.*<b>writer<\/b>/s);
    expect(await editsOf(1)).toEqual({ removed: ['  "mode": "safe",'], added: ['  "mode": "<i>\\xE2\\x80\\xAE",'] });
    await tab.expectAccessible();
  });

  it('restores a revision with its content type, and without the expiry of the write after it', async () => {
    const bytes = Buffer.from([0xff, 0, 1]);
    const { revision } = await writer.set('undo/logo', bytes, { contentType: 'image/x-icon' });
    const bad = await writer.set('undo/logo', 'bad', { ttl: '1h' });
    await signInAt('#/changes/undo/logo');
    await tab.button(`Restore revision ${revision}`).waitFor();
    expect(await tab.button(`Restore revision ${bad.revision}`).count()).toBe(0);
    await press(`Restore revision ${revision}`);
    await sees('Restored as revision');
    await change(2).waitFor();
    // The second click of a double click finds the bad write's button where the first one was.
    await tab.button(`Restore revision ${bad.revision}`).dispatchEvent('click', { detail: 2 });
    expect(await tab.button(`Restore revision ${bad.revision}`).getAttribute('aria-disabled')).toBe('false');
    const { headers } = await cluster.request('GET', '/v1/kv/undo/logo');
    expect([headers['content-type'], headers['flotilla-expires-at']]).toEqual(['image/x-icon', undefined]);
    expect((await writer.get('undo/logo'))?.value).toEqual(bytes);
    await tab.expectAccessible();
  });

  it('restores a deleted key, but never over a write that the list has not shown', async () => {
    tab.allowFailedRequests('412');
    const { revision } = await writer.set('undo/raced', 'first');
    await writer.delete('undo/raced');
    const stored = async () => (await writer.get('undo/raced'))?.text();
    const restore = () => press(`Restore revision ${revision}`);
    await signInAt('#/changes/undo/raced');
    await change(1).waitFor();
    await writer.set('undo/raced', 'before the click');
    await restore();
    await sees('Nothing was restored, because the key has changed');
    await change(2).waitFor();
    expect(await stored()).toBe('before the click');

    const race = (route: Route) => writer.set('undo/raced', 'during the click').then(() => route.continue());
    await tab.page.route(/v1\/kv\/undo/, race, { times: 1 });
    await restore();
    await change(3).waitFor();
    expect(await stored()).toBe('during the click');

    await writer.delete('undo/raced');
    await press('Refresh');
    await change(4).waitFor();
    await restore();
    await sees('Restored as revision');
    expect(await stored()).toBe('first');
  });

  it('loads an omitted binary value and older changes on request, and says where its knowledge ends', async () => {
    const put = { at: '2026-01-01T00:00:00Z', type: 'put', key: 'k', partition: 3, size: 1 };
    const changes = [
      { ...put, revision: 9, valueBase64: '/w==' },
      { ...put, revision: 8, key: 'k2', value: 'x' },
      { ...put, revision: 7 },
    ];
    const horizons = [3, 4].map((partition) => ({
      partition,
      reason: 'compacted',
      detail: 'The log is compacted.',
      since: `202${partition}-06-01T00:00:00Z`,
    }));
    const script = (url: RegExp, body: object) =>
      tab.page.route(url, (route) => route.fulfill({ json: { more: false, horizons: [], ...body } }));
    await script(/changes.*limit=20/, { changes: changes.slice(0, 1), more: true });
    await script(/changes.*limit=80/, { changes, horizons });
    await script(/changes.*revision=7/, { changes: [{ ...put, revision: 7, valueBase64: '/g==' }] });
    await signInAt('#/changes/k?prefix');
    expect(await change(0).innerText()).toMatch(/unknown caller.*The previous value is not in this list/s);
    await press('Show older');
    await sees(/before .*2024.* may be missing in partitions 3 and 4. The log is compacted/);
    await change(0).getByText('Load the difference').click();
    expect(await editsOf(0)).toEqual({
      removed: [expect.stringContaining('0000  fe')],
      added: [expect.stringContaining('0000  ff')],
    });
    expect([...(await tab.download('Download revision 9')).bytes]).toEqual([0xff]);
  });

  it('says which role a token lacks for the operations, and for plots and events', async () => {
    await signInAt('#/operations', writerToken);
    await sees('may not change the cluster or download a backup: it lacks the admin role');
    await tab.expectAccessible();
    await press('Sign out');
    await tab.button('Sign in').waitFor();
    await signInAt('#/', (await shared().store.auth.createToken({ name: 'plain', roles: ['writer'] })).token);
    await sees('it lacks the monitor role');
    await tab.expectAccessible();
    await open('#/node/n1');
    await panel('Details').waitFor();
    await sees('it lacks the monitor role');
    await tab.expectAccessible();
  });

  it('offers none of this to a token without the admin role', async () => {
    await signInAt('', writerToken);
    for (const [allowed, refused] of [
      ['#/keys/', '#/sizes/'],
      ['#/key/k', '#/changes/k'],
      ['#/keys/', '#/load'],
    ] as const) {
      await open(allowed);
      await tab.isLive();
      expect(await tab.page.getByRole('link', { name: /^(Load|Changes|Measure sizes)$/ }).count()).toBe(0);
      await open(refused);
      await sees('Your token may not use this page');
    }
  });
}
