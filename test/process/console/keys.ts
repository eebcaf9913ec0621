/** The console's key browser and editor, in a real browser against a real node. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { binaryOf, type Key } from '../../../src/console/keys/key.ts';
import { keyHref } from '../../../src/console/route.ts';
import type { TestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function keyCases(tab: ConsoleTab, shared: () => { cluster: TestCluster; store: Store }): void {
  const { press, field, link, row, sees, isLive } = tab;
  let cluster: TestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const openKey = (key: string | Buffer) => open(keyHref(binaryOf(Buffer.from(key)) as Key));
  const stored = async (key: string | Buffer) => (await store.get(key))?.text();
  const shown = () => field('Value').innerText();
  const save = () => press('Save').then(() => sees(/^Saved$/));
  const expectSameExpiry = (one: Date | undefined, other: Date | undefined) =>
    expect(Math.abs(Number(one) - Number(other))).toBeLessThan(60_000);

  it('sets, gets, follows and deletes a key on the first screen', async () => {
    await open('');
    await field('Key').fill('quick');
    await field('Key').press('Enter');
    await sees('Key not found');
    await field('Value').fill('one');
    await field('TTL').fill('1h30m');
    await press('Set');
    await sees('Created');
    await sees('in 90 min');
    const { partition } = (await cluster.request('GET', '/v1/locate/quick')).json() as { partition: number };
    await sees(`${partition}, led by n1`);
    const before = await store.set('quick', '[1]', { contentType: 'application/json', ttl: '1h' });
    await sees('[1]');

    await field('TTL').fill('');
    await field('Value').fill('');
    await press('Set');
    await sees('To empty a key, use the editor');
    await field('Value').fill('[2]');
    await press('Set');
    await sees('Replaced');
    const after = await store.get('quick');
    expect(after).toMatchObject({ value: Buffer.from('[2]'), contentType: 'application/json' });
    expectSameExpiry(after?.expiresAt, before.expiresAt);

    tab.allowFailedRequests('400');
    await field('TTL').fill('soon');
    await press('Set');
    await sees('Invalid TTL');
    await press('Delete…');
    await press('Delete');
    await sees('Key not found');
  });

  it('browses folders, pages and filters, and follows changes without moving the focus', async () => {
    await store.batch(Array.from({ length: 60 }, (_, n) => ({ op: 'put', key: `a & b/many/${100 + n}`, value: 'v' })));
    await store.set('a & b/one', 'first');
    await open('#/keys/');
    await link('a & b/').click();
    await row('one').getByText('first').waitFor();
    await isLive();
    await link('one').focus();
    await store.set('a & b/one', 'second');
    await store.set('a & b/new/key', 'v');
    await store.set('a & b/brief', 'v', { ttl: '1h' });
    await row('one').getByText('second').waitFor();
    await row('brief').getByText('in 60 min').waitFor();
    await link('new/').waitFor();
    expect(await tab.page.locator(':focus').innerText()).toBe('one');
    await tab.expectAccessible();
    await store.delete('a & b/new/key');
    await store.set('a & b/brief', 'v', { ttl: '1ms' });
    await sees('1 folder, 1 key');

    await link('many/').click();
    await sees('50 keys on this page');
    await link('Next page').click();
    await sees('10 keys on this page');
    await link('Previous page').click();
    await link('100').waitFor();
    await field('Filter by prefix').pressSequentially('12');
    await sees(/^10 keys$/);
    await tab.page.reload();
    await link('129').waitFor();
    await link('a & b/').click();
    await field('Include subfolders').check();
    await link('many/100').waitFor();
  });

  it('edits a value, keeping its content type, expiry, line endings and large numbers', async () => {
    const before = await store.set('edit', '{"id":12345678901234567890}\r\n', { contentType: 'a/b+json', ttl: '1h' });
    await openKey('edit');
    await press('Save');
    await sees('No changes to save');
    await press('Format JSON');
    await link('Overview').click();
    await tab.page.goBack();
    await sees('Unsaved changes');
    const [request] = await Promise.all([tab.page.waitForRequest((one) => one.method() === 'PUT'), save()]);
    expect(request.headers()['if-match']).toBe(before.etag);
    const after = await store.get('edit');
    expect(after).toMatchObject({
      value: Buffer.from('{\r\n  "id": 12345678901234567890\r\n}\r\n'),
      contentType: 'a/b+json',
    });
    expectSameExpiry(after?.expiresAt, before.expiresAt);

    await field('Expiry').selectOption('Never');
    await field('Value').fill('');
    await press('Format JSON');
    await sees('not valid JSON');
    await tab.expectAccessible();
    await press('Save');
    await press('Save anyway');
    await sees(/^Saved$/);
    expect(await store.get('edit')).toMatchObject({ value: Buffer.alloc(0), expiresAt: undefined });
  });

  it('shows a conflict, and overwrites only the version that it showed', async () => {
    tab.allowFailedRequests('412');
    await store.set('conflict', 'first');
    await openKey('conflict');
    await isLive();
    await store.set('conflict', 'followed', { ttl: '1h' });
    await expect.poll(shown).toBe('followed');
    await field('Value').fill('mine');
    await store.set('conflict', 'theirs', { ttl: '1h' });
    await sees('This key has changed since you started editing');
    await press('Save');
    await expect.poll(() => field('Difference').locator('del, ins').allInnerTexts()).toEqual(['theirs', 'mine']);
    await tab.expectAccessible();

    await store.delete('conflict');
    await press('Overwrite with mine');
    await sees('was deleted or has expired');
    expect(await stored('conflict')).toBeUndefined();
    await press('Create it again');
    await sees(/^Saved$/);
    expect(await store.get('conflict')).toMatchObject({
      value: Buffer.from('mine'),
      expiresAt: expect.any(Date) as Date,
    });

    await field('Value').fill('unwanted');
    await store.set('conflict', 'kept');
    await press('Save');
    await press('Discard mine');
    await expect.poll(shown).toBe('kept');
  });

  it('deletes only after asking, and only the version that it asked about', async () => {
    tab.allowFailedRequests('412');
    await store.set('gone/key', 'seen');
    await openKey('gone/key');
    await press('Delete…');
    await tab.expectAccessible();
    await store.set('gone/key', 'unseen');
    await expect.poll(shown).toBe('unseen');
    await press('Delete');
    await sees('has changed meanwhile and was not deleted');
    await press('Cancel');
    expect(await stored('gone/key')).toBe('unseen');
    await press('Delete…');
    await press('Delete');
    await sees('No matching keys');
    expect(await stored('gone/key')).toBeUndefined();
  });

  it('uploads and downloads binary values, and creates no key over an existing one', async () => {
    tab.allowFailedRequests('412|413');
    const upload = (buffer: Buffer) =>
      tab.page.locator('input[type=file]').setInputFiles({ name: 'logo.png', mimeType: 'image/png', buffer });
    const bytes = Buffer.from(Array.from({ length: 3000 }, (_, n) => n % 256));
    await store.set('files/taken', 'v');
    await open('#/new/files/');
    await field('Name').fill('taken');
    await upload(bytes);
    await sees('Binary value');
    await press('Create');
    await sees('This key exists already');
    await tab.expectAccessible();
    await field('Name').fill('logo.png');
    await press('Create');
    await sees('Stored version');
    expect(await tab.download('Download')).toEqual({ name: 'logo.png', bytes });
    await field('Content type').fill('image/x-png');
    await save();
    expect(await store.get('files/logo.png')).toMatchObject({ value: bytes, contentType: 'image/x-png' });
    await upload(Buffer.alloc(1024 * 1024 + 1));
    await sees('Binary value, 1 MiB');
    await press('Save');
    await tab.page
      .getByRole('alert')
      .getByText(/too large/i)
      .waitFor();
  });

  it('keeps awkward keys and values as text, in the page and in the copied curl command', async () => {
    const value = `<img src=x onerror="document.title = 1"> '$(echo no)' \`echo no\` \\ @é\n`;
    const names = ['.', '..', 'x/../y', "<b>'$(echo no)' {a}[1]?c#d%2F", 'line\nbreak', '__proto__', 'folder/'];
    await tab.page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    const runCopied = async (label: string) => {
      await press(`Copy: ${label}`);
      await tab.page.locator('.copyable', { hasText: label }).getByText('Copied').waitFor();
      const command = await tab.page.evaluate<string>('navigator.clipboard.readText()');
      return (await promisify(execFile)('sh', ['-c', command])).stdout;
    };
    for (const key of [...names.map((name) => Buffer.from(name)), Buffer.of(0xff, 0)]) {
      await store.set(key, key.toString('hex'));
      await openKey(key);
      await expect.poll(shown).toBe(key.toString('hex'));
      await field('Value').fill(value);
      await save();
      await field('Value').fill(`${value}by curl`);
      await press('Copy as curl…');
      expect(await runCopied('Read the key')).toBe(value);
      await runCopied('Save what the editor shows');
      expect(await stored(key)).toBe(`${value}by curl`);
      expect(await tab.page.locator('main img, main b').count()).toBe(0);
      if (key[0] === 0xff) await tab.expectAccessible();
      await press('Close');
      await press('Discard changes');
    }
    await open('#/keys/');
    for (const name of ['..', names[3]!, 'line\\x0Abreak', '\\xFF\\x00'])
      await row(name).getByText('<img src=x').waitFor();
    expect(await tab.page.locator('main img, main b').count()).toBe(0);
  });

  it('keeps a key attached to its lease, and shows and revokes the lease', async () => {
    const { id } = (await cluster.request('POST', '/v1/leases', { body: '{"ttl":"1h"}' })).json() as { id: string };
    await cluster.request('PUT', `/v1/kv/leased?lease=${id}`, { body: 'v' });
    await open('');
    await field('Key').fill('leased');
    await field('Value').fill('w');
    await press('Set');
    await sees('Replaced');
    await openKey('leased');
    await field('Value').fill('x');
    await save();

    await link('Leases').click();
    await press(`Revoke ${id}`);
    await link('leased').waitFor();
    await tab.expectAccessible();
    await press('Revoke');
    await tab.dialogClosed();
    expect(await stored('leased')).toBeUndefined();
  });

  it('shows the holder of a lock and its waiters', async () => {
    const acquire = async (body: object) =>
      (await cluster.request('POST', '/v1/locks/jobs%2Fmail', { body: JSON.stringify(body) })).json();
    const { lease, token } = (await acquire({ ttl: '1h', value: '<b>worker</b>' })) as { lease: string; token: number };
    const { id } = (await cluster.request('POST', '/v1/leases', { body: '{"ttl":"1h"}' })).json() as { id: string };
    await acquire({ lease: id, wait: '10ms', stay: true });
    await open('#/leases');
    await row('jobs/mail').waitFor();
    expect(await row('jobs/mail').locator('td').allInnerTexts()).toEqual([
      '<b>worker</b>',
      lease,
      String(token),
      '1',
      'Release…',
    ]);
    await tab.expectAccessible();
    await row('jobs/mail')
      .getByRole('button', { name: /^Lease/ })
      .click();
    await link(`locks/{jobs/mail}/${lease}`).waitFor();
  });

  it('creates, edits and deletes a key by keyboard alone', async () => {
    const { keyboard } = tab.page;
    const activate = (target: ReturnType<typeof link>) => tab.tabTo(target).then(() => keyboard.press('Enter'));
    const type = (label: string, text: string) => tab.tabTo(field(label)).then(() => keyboard.type(text));
    await open('');
    await activate(link('Keys'));
    await tab.page.locator('h1:focus', { hasText: 'Keys' }).waitFor();
    await activate(link('New key'));
    await type('Name', 'typed/key');
    await type('Value', 'b');
    await activate(tab.button('Create'));
    await sees('Stored version');
    await type('Value', 'b');
    await activate(tab.button('Save'));
    await sees(/^Saved$/);
    expect(await stored('typed/key')).toBe('bb');

    await activate(tab.button('Delete…'));
    await tab.page.locator(':focus', { hasText: /^Cancel$/ }).waitFor();
    await keyboard.press('Escape');
    await tab.dialogClosed();
    expect(await tab.page.locator(':focus').innerText()).toBe('Delete…');
    await keyboard.press('Enter');
    await activate(tab.button('Delete'));
    await sees('No matching keys');
    await tab.page.locator('h1:focus').waitFor();
  });

  it('stays usable with more tabs than the browser has connections', async () => {
    await store.set('tabs', 'one');
    await openKey('tabs');
    await isLive();
    const others = [];
    for (let count = 0; count < 6; count += 1) {
      const other = await tab.page.context().newPage();
      await other.goto(tab.page.url());
      await other.getByText('Revision').waitFor();
      others.push(other);
    }
    await field('Value').fill('two');
    await save();
    for (const other of others) await expect.poll(() => other.getByLabel('Value').innerText()).toBe('two');
  });
}
