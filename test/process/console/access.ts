/** Signing in to the console, in a real browser against a node that requires TLS and tokens. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';
import { newToken } from '../../../src/api/tokens.ts';
import type { Store } from '../../../src/client/connect.ts';
import type { SecureTestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function accessCases(tab: ConsoleTab, shared: () => { cluster: SecureTestCluster; store: Store }): void {
  const { press, field, link, row, sees } = tab;
  let cluster: SecureTestCluster;
  let admin: Store;
  beforeAll(() => {
    ({ cluster, store: admin } = shared());
  });

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  /** Without the record of sign-outs, whose values are only times. */
  const storage = async () => {
    const stored = await tab.page.evaluate<Record<string, string>[]>('[{ ...sessionStorage }, { ...localStorage }]');
    return JSON.stringify(stored, (name, value: unknown) => (name === 'flotilla.sign-outs' ? undefined : value));
  };
  const sections = () => tab.page.locator('nav a').allInnerTexts();

  async function signIn(token: string): Promise<void> {
    await tab.page.locator('input[type=password]:focus').fill(token);
    await tab.page.keyboard.press('Enter');
  }

  it('refuses a wrong token, keeps the right one across a reload, and forgets it on signing out', async () => {
    await admin.set('secret', 'value');
    await open('#/key/secret');
    await signIn(newToken());
    await sees('The token is unknown');
    await tab.expectAccessible();
    expect(await storage()).toBe('[{},{}]');
    await signIn(` ${cluster.token} `);
    await sees('Revision');
    await tab.page.reload();

    await press('Copy as curl…');
    expect(await tab.page.content()).not.toContain(cluster.token);
    const env = {
      PATH: process.env['PATH'],
      FLOTILLA_TOKEN: cluster.token,
      CURL_CA_BUNDLE: join(cluster.dataRoot, 'ca.pem'),
    };
    const { stdout } = await promisify(execFile)('sh', ['-c', await field('Read the key').innerText()], { env });
    expect(stdout).toBe('value');
    await press('Close');
    await press('Sign out');
    await tab.button('Sign in').waitFor();
    expect(await storage()).toBe('[{},{}]');
  });

  it('creates, edits and removes roles and tokens', async () => {
    await open('#/access');
    await signIn(cluster.token);
    await press('New role…');
    await field('Name').fill('shop');
    await field('Read prefixes, one per line').fill('shop/ \n\nconfig/\n');
    await tab.expectAccessible();
    await press('Save');
    await tab.dialogClosed();
    const role = async () => (await cluster.request('GET', '/v1/auth/roles/shop')).json();
    expect(await role()).toMatchObject({
      read: expect.toSatisfy((read: string[]) => read.toSorted().join() === 'config/,shop/') as unknown,
      write: [],
    });

    const body = JSON.stringify({ read: ['a\nb'], readBase64: ['/w=='], rate: 500 });
    await cluster.request('PUT', '/v1/auth/roles/shop', { body });
    await tab.page.reload();
    await press('Edit shop');
    await field('Write all keys').check();
    await press('Save');
    await tab.dialogClosed();
    expect(await role()).toMatchObject({ read: ['a\nb'], readBase64: ['/w=='], write: [''], rate: 500 });

    await press('New token…');
    await field('Name').fill('shop-api');
    await field('shop').check();
    await press('Create');
    const token = await tab.page.locator('dialog pre').innerText();
    const self = () => cluster.request('GET', '/v1/auth/self', { token });
    expect((await self()).json()).toMatchObject({ name: 'shop-api', roles: ['shop'] });
    await press('Done');
    await row('shop-api').waitFor();
    await tab.expectAccessible();
    await press('Revoke shop-api');
    await press('Revoke');
    await row('shop-api').waitFor({ state: 'detached' });
    expect((await self()).status).toBe(401);
    await press('Delete shop');
    await press('Delete');
    await row('shop').waitFor({ state: 'detached' });
  });

  it.each([
    ['narrowed', 'before Save', 'The role has changed meanwhile'],
    ['narrowed', 'during Save', 'The role has changed meanwhile'],
    ['deleted', 'before Save', 'The role has been deleted meanwhile'],
  ])('does not give its access back to a role that was %s %s', async (change, moment, message) => {
    tab.allowFailedRequests('404|412');
    await admin.auth.putRole('stale', { read: ['open/', 'secret/'] });
    const withdraw = () =>
      change === 'deleted' ? admin.auth.deleteRole('stale') : admin.auth.putRole('stale', { read: ['open/'] });
    await open('#/access');
    await signIn(cluster.token);
    await press('Edit stale');
    await field('Write prefixes, one per line').fill('open/');
    if (moment === 'before Save') await withdraw();
    await tab.page.route('**/v1/auth/roles/stale', async (route) => {
      if (moment === 'during Save' && route.request().method() === 'PUT') await withdraw();
      await route.continue();
    });
    await press('Save');
    await sees(message);
    expect((await admin.auth.getRole('stale'))?.read).toEqual(change === 'deleted' ? undefined : ['open/']);
  });

  it('does not replace a role that was created while the form for a new one was open', async () => {
    tab.allowFailedRequests('412');
    await open('#/access');
    await signIn(cluster.token);
    await press('New role…');
    await field('Name').fill('rival');
    await tab.page.route('**/v1/auth/roles/rival', async (route) => {
      await admin.auth.putRole('rival', { read: ['theirs/'] });
      await route.continue();
    });
    await press('Save');
    await sees('This role exists already');
    expect(await admin.auth.getRole('rival')).toMatchObject({ read: ['theirs/'] });
  });

  it('saves a role through a proxy that removes its ETag', async () => {
    await admin.auth.putRole('proxied', { read: ['a/'] });
    const conditions: unknown[] = [];
    await tab.page.route('**/v1/auth/roles/proxied', (route) => {
      if (route.request().method() === 'GET') {
        return route.fulfill({ json: { name: 'proxied', builtIn: false, read: ['a/'], write: [] } });
      }
      conditions.push(route.request().headers()['if-match']);
      return route.continue();
    });
    await open('#/access');
    await signIn(cluster.token);
    await press('Edit proxied');
    await press('Save');
    await tab.dialogClosed();
    expect(conditions).toEqual(['*']);
  });

  it('shows the rates of roles and tokens, and refuses too high a rate in plain words', async () => {
    tab.allowFailedRequests('400');
    await admin.auth.putRole('metered', { read: ['a/'], rate: 1500 });
    await admin.auth.createToken({ name: 'metered-app', roles: ['metered'] });
    await open('#/access');
    await signIn(cluster.token);
    for (const name of ['Tokens', 'Roles']) await tab.panel(name).getByText('1,500/s').waitFor();
    await tab.expectAccessible();
    await press('Edit metered');
    await field('Operations per second, for each token and node').fill('2000000000');
    await press('Save');
    await sees('rate must be at most 1000000000.');
  });

  const lock = 'jobs/a b?#%';
  it.each(['locks/{jobs/', `locks/{${lock}}/`])(
    'releases a lock with %s, but spares its next holder',
    async (grant) => {
      const grants = [grant];
      await admin.auth.putRole('locker', { read: grants, write: grants });
      const { token } = await admin.auth.createToken({ name: 'locker', roles: ['locker'] });
      const acquire = (body: object) =>
        cluster.request('POST', `/v1/locks/${encodeURIComponent(lock)}`, { token, body: JSON.stringify(body) });
      const { lease } = (await acquire({ ttl: '1h' })).json() as { lease: string };
      await open('#/leases');
      await signIn(token);
      await tab.panel('Locks').getByText('unnamed, with your token').waitFor();
      await tab.expectAccessible();
      await press(`Release ${lock}`);
      await cluster.request('DELETE', `/v1/locks/${encodeURIComponent(lock)}?lease=${lease}`);
      await acquire({ lease, value: 'next' });
      await press('Release');
      await sees('so nothing was released');
      await tab.expectAccessible();
      await press('Cancel');
      await row('next').waitFor();
      await press(`Release ${lock}`);
      await press('Release');
      await sees('No lock is held');
      await cluster.request('DELETE', `/v1/leases/${lease}`);
    },
  );

  it.each([
    ['locks/{seen/', 'Your token may not release every lock here: it lacks a write grant on locks/{seen/.'],
    ['other/', 'Your token may not list locks: it lacks a read grant on locks/{'],
  ])('says what a token that reads only %s lacks for locks', async (grant, line) => {
    await using _lock = await admin.lock('seen/report');
    await admin.auth.putRole('lock-reader', { read: [grant] });
    await open('#/leases');
    await signIn((await admin.auth.createToken({ name: 'lock-reader', roles: ['lock-reader'] })).token);
    await sees(line);
    expect(await tab.page.getByRole('button', { name: /^Release/ }).count()).toBe(0);
    await tab.expectAccessible();
  });

  it('offers a narrow token only what it may use, until it is revoked', async () => {
    await admin.auth.putRole('app', { read: ['app/', 'config/', 'locks/{app/'], write: ['app/', 'inbox/'] });
    await admin.set('config/mode', 'fixed');
    const { id, token } = await admin.auth.createToken({ name: '<b>app</b>', roles: ['app'] });
    await open('');
    await signIn(token);
    await sees('<b>app</b> (app)');
    await sees('1 of 1 node up');
    expect(await sections()).toEqual(['Overview', 'Keys', 'Queues', 'Leases', 'API']);
    await field('Key').fill('other');
    await press('Get');
    await sees('Your token may read only keys that start with app/ or config/');
    await field('Key').fill('inbox/1');
    await field('Value').fill('v');
    await press('Set');
    await sees('Created');

    await open('#/access');
    await sees('Your token may not use this page');
    await open('#/key/other');
    await sees('Your token may not read or write this key');
    await open('#/key/inbox/1');
    await field('Value').fill('blind');
    await press('Save');
    await sees(/^Saved$/);
    await open('#/key/config/mode');
    await sees('Revision');
    expect([await field('Value').isEditable(), await tab.button('Save').count()]).toEqual([false, 0]);
    await link('Leases').click();
    await sees('No leases');
    await sees('No lock is held');
    await tab.page.locator('nav').getByText('Keys').click();
    await row('inbox/').getByText('write').waitFor();
    await tab.expectAccessible();
    await link('app/').click();
    await tab.isLive();
    await admin.set('app/pushed', 'v');
    await link('pushed').waitFor();

    await admin.auth.revokeToken(id);
    await sees('Your token has expired or was revoked.');
    expect([await link('pushed').count(), await storage()]).toEqual([0, '[{},{}]']);
  });

  it('offers to delete only a folder that the token may count and delete', async () => {
    await admin.auth.putRole('parts', { read: ['both/', 'read/'], write: ['both/', 'write/', 'read/sub/'] });
    await admin.set('both/key', 'v');
    await open('');
    await signIn((await admin.auth.createToken({ name: 'parts', roles: ['parts'] })).token);
    for (const folder of ['read/', 'write/']) {
      await open(`#/keys/${folder}`);
      await tab.page.locator('h1', { hasText: folder }).waitFor();
      expect(await tab.button('Delete folder…').count()).toBe(0);
    }
    await open('#/keys/both/');
    await press('Delete folder…');
    await press('Delete 1 key');
    await sees('Deleted 1 key.');
  });

  it('shows a monitor the cluster, but no keys and nothing to change', async () => {
    await open('');
    await signIn((await admin.auth.createToken({ name: 'monitor', roles: ['monitor'] })).token);
    await tab.panel('Recent events').getByRole('listitem').first().waitFor();
    expect(await sections()).toEqual(['Overview', 'Operations', 'API']);
    await link('Operations').click();
    await sees('No replicas are moving');
    expect(await tab.page.locator('main button').count()).toBe(0);
  });
}
