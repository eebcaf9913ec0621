/** Whatever the console holds for a token ends with that token. In a real browser, over TLS. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import type { SecureTestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function sessionCases(tab: ConsoleTab, shared: () => { cluster: SecureTestCluster; store: Store }): void {
  const { press, field, link, sees } = tab;
  let cluster: SecureTestCluster;
  let admin: Store;
  beforeAll(() => {
    ({ cluster, store: admin } = shared());
  });

  const open = (path: string, page = tab.page) => page.goto(`${cluster.nodes[0]!.url}/${path}`);
  const stored = async (key: string) => (await admin.get(key))?.text();
  /** A page that returns from the back/forward cache fires no load event. */
  const goBack = () => tab.page.goBack({ waitUntil: 'commit' });

  async function signIn(token: string, page = tab.page): Promise<void> {
    await page.locator('input[type=password]:focus').fill(token);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Sign out' }).waitFor();
  }

  async function tokenWith(name: string, grants: { read?: string[]; write?: string[] }) {
    await admin.auth.putRole(name, grants);
    return admin.auth.createToken({ name, roles: [name] });
  }

  async function authorizeViewer(page: Page): Promise<void> {
    await page.locator('.auth-wrapper .authorize').click();
    await page.locator('.modal-ux input').fill(cluster.token);
    await page.getByLabel('Apply credentials').click();
    await page.locator('.modal-ux').getByText('Close', { exact: true }).click();
    await page.locator('.auth-wrapper .authorize.locked').waitFor();
  }

  it('signs in over TLS without a question, and sends the token only there', async () => {
    const page = await open('');
    expect((await page?.securityDetails())?.protocol).toMatch(/^TLS/);
    await field('Token').waitFor();
    expect(await tab.page.getByRole('checkbox').count()).toBe(0);
    const [request] = await Promise.all([
      tab.page.waitForRequest((one) => one.headers()['authorization'] !== undefined),
      signIn(cluster.token),
    ]);
    expect(request.url()).toMatch(/^https:.*\/v1\/auth\/self$/);
  });

  /** The token stays valid, so only the page itself can notice that it has ended. */
  async function refuseOnce(): Promise<void> {
    const refusal = { status: 401, json: { code: 'unauthenticated', detail: 'The token is unknown.' } };
    await tab.page.route(/v1\/cluster/, (route) => route.fulfill(refusal), { times: 1 });
  }

  // A sign-out's message to other tabs also makes Chromium drop its cached pages. A refusal sends none.
  it.each([
    ['a sign-out', () => press('Sign out')],
    ['a refusal', refuseOnce],
  ])('stays signed out after %s in the pages that Back restores', async (_, end) => {
    await open('#/access');
    await signIn(cluster.token);
    await link('API').click();
    await authorizeViewer(tab.page);
    await open('#/leases');
    await end();
    await field('Token').waitFor();

    await goBack();
    await tab.page.locator('.auth-wrapper .authorize.unlocked').waitFor();
    await goBack();
    await field('Token').waitFor();
  });

  // A browser may evict a cached page at any time, and Chromium often does on a busy machine. So this test sends the
  // events of a restored page itself. The tests above hold whether or not Back restores a page.
  it('keeps the session and its edits in a page that the back/forward cache restores', async () => {
    await admin.set('session/kept', 'stored');
    await open('#/key/session/kept');
    await signIn(cluster.token);
    await field('Value').fill('edited');
    await sees('Unsaved changes');
    for (const type of ['pagehide', 'pageshow']) {
      await tab.page.evaluate(`dispatchEvent(new PageTransitionEvent('${type}', { persisted: true }))`);
    }
    await press('Save');
    await expect.poll(() => stored('session/kept')).toBe('edited');
  });

  it('signs out the other tabs of the same token, and the API reference', async () => {
    const context = tab.page.context();
    const [same, other, viewer] = [await context.newPage(), await context.newPage(), await context.newPage()];
    const { token } = await tokenWith('other-tab', { read: ['session/'] });
    for (const [page, its] of [
      [same, cluster.token],
      [other, token],
      [tab.page, cluster.token],
    ] as const) {
      await open('#/leases', page);
      await signIn(its, page);
    }
    await open('docs', viewer);
    await authorizeViewer(viewer);
    await press('Sign out');
    await same.getByLabel('Token', { exact: true }).waitFor();
    await viewer.locator('.auth-wrapper .authorize.unlocked').waitFor();
    await other.reload();
    await other.getByRole('button', { name: 'Sign out' }).waitFor();
  });

  it('signs out a tab that shows another page meanwhile, but not one that signs in later', async () => {
    const away = await tab.page.context().newPage();
    for (const page of [away, tab.page]) {
      await open('#/leases', page);
      await signIn(cluster.token, page);
    }
    await open('livez', away);
    await press('Sign out');
    await field('Token').waitFor();
    await away.goBack({ waitUntil: 'commit' });
    await signIn(cluster.token, away);
    expect(await away.evaluate('JSON.stringify({ ...localStorage })')).not.toContain(cluster.token);
    await away.reload();
    await away.getByRole('button', { name: 'Sign out' }).waitFor();
  });

  it('shows the next token nothing of the edit of a revoked one', async () => {
    await admin.set('session/secret', 'classified');
    const first = await tokenWith('first', { read: ['session/'], write: ['session/'] });
    const second = await tokenWith('second', { write: ['session/'] });
    await open('#/key/session/secret');
    await signIn(first.token);
    await field('Value').press('x');
    await sees('Unsaved changes');
    const questions: string[] = [];
    tab.page.once('dialog', (question) => {
      questions.push(question.type());
      void question.accept();
    });
    await admin.auth.revokeToken(first.id);
    await sees('Your token has expired or was revoked.');
    expect(questions).toEqual([]);
    await signIn(second.token);
    expect((await field('Value').innerText()).trim()).toBe('');
  });

  it('never empties a value that the token may not read', async () => {
    await open('#/key/session/blind');
    await signIn((await tokenWith('blind', { write: ['session/'] })).token);
    await field('Value').fill('typed');
    await press('Save');
    await sees(/^Saved$/);
    await press('Save');
    await sees('No changes to save');
    await field('Content type').fill('text/csv');
    await press('Save');
    await sees('Enter a value');
    expect(await stored('session/blind')).toBe('typed');
    await tab.expectAccessible();
  });

  it('says what a token that only reads lacks', async () => {
    await admin.set('session/fixed', 'v');
    await open('#/key/session/fixed');
    await signIn((await tokenWith('reader', { read: ['session/'] })).token);
    await sees('Your token may not change this key: it lacks a write grant for it.');
    await tab.expectAccessible();
    await open('#/new/session/');
    await sees('Your token may not create keys: it lacks a write grant.');
    expect(await tab.button('Create').count()).toBe(0);
  });
}
