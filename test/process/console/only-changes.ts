/** The console's forms for keys write only what the user changed, and only over the version that they showed. */
import { beforeAll, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import type { TestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function onlyChangesCases(tab: ConsoleTab, shared: () => { cluster: TestCluster; store: Store }): void {
  const { press, field, sees } = tab;
  let cluster: TestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const shown = () => field('Value').innerText();
  /** A node reports the same expiry with a jitter of a millisecond. */
  const expiresAt = expect.any(Date) as Date;
  const saveWith = (button: string) => press(button).then(() => sees(/^Saved$/));

  it('undoes only what the user typed', async () => {
    await store.set('undo', 'first');
    await open('#/key/undo');
    await field('Value').press('Control+z');
    expect(await shown()).toBe('first');
    await field('Value').fill('mine');
    await saveWith('Save');
    const { etag } = await store.set('undo', 'theirs');
    await expect.poll(shown).toBe('theirs');
    for (const key of ['Control+z', 'End', '!', 'Control+z', 'Control+z']) await field('Value').press(key);
    expect(await shown()).toBe('theirs');
    await press('Save');
    await sees('No changes to save');
    expect((await store.get('undo'))?.etag).toBe(etag);
  });

  it('keeps a TTL that was set while the editor was open', async () => {
    await store.set('touched', 'first');
    await open('#/key/touched');
    await field('Value').fill('mine');
    await store.touch('touched', '1h');
    await saveWith('Save');
    expect(await store.get('touched')).toMatchObject({ value: Buffer.from('mine'), expiresAt });
  });

  it('overwrites only the parts that the user changed, and shows the result first', async () => {
    tab.allowFailedRequests('412');
    await store.set('parts', 'first');
    await open('#/key/parts');
    await field('Value').fill('mine');
    await store.set('parts', 'theirs', { ttl: '1h', contentType: 'text/csv' });
    await press('Save');
    await expect.poll(() => tab.row('Expires').locator('td').allInnerTexts()).toEqual(['in 60 min', 'in 60 min']);
    await saveWith('Overwrite with mine');
    expect(await store.get('parts')).toMatchObject({ value: Buffer.from('mine'), contentType: 'text/csv', expiresAt });

    await field('Expiry').selectOption('Never');
    await store.set('parts', 'newer', { ttl: '1h' });
    await press('Save');
    await expect.poll(() => tab.row('Expires').locator('td').allInnerTexts()).toEqual(['in 60 min', 'never']);
    await tab.expectAccessible();
    await saveWith('Overwrite with mine');
    expect(await store.get('parts')).toMatchObject({ value: Buffer.from('newer'), expiresAt: undefined });
  });

  it('detaches a restored revision from the lease of the write that it replaces', async () => {
    const { id } = (await cluster.request('POST', '/v1/leases', { body: '{"ttl":"1h"}' })).json() as { id: string };
    const { revision } = await store.set('restored', 'good');
    await cluster.request('PUT', `/v1/kv/restored?lease=${id}`, { body: 'bad' });
    await open('#/changes/restored');
    await press(`Restore revision ${revision}`);
    await sees('Restored as revision');
    const { items } = (await cluster.request('GET', '/v1/kv?prefix=restored&metadata=true')).json() as {
      items: object[];
    };
    expect(items).toEqual([expect.not.objectContaining({ leased: true })]);
  });

  it('shows a conflict at the end of a long value', async () => {
    tab.allowFailedRequests('412');
    const start = 'a line that both versions have\n'.repeat(1000);
    await store.set('long', start);
    await open('#/key/long');
    await field('Value').press('Control+End');
    await tab.page.keyboard.type('mine');
    await store.set('long', `${start}theirs`);
    await press('Save');
    await expect.poll(() => tab.page.locator('dialog :is(del, ins)').allInnerTexts()).toEqual(['theirs', 'mine']);
  });

  it('sets a key on the first page only over the version that it showed', async () => {
    tab.allowFailedRequests('412');
    await store.set('shown', 'first');
    // Without its watch, the page does not learn of the next write.
    await tab.page.route(/v1\/watch/, () => undefined);
    await open('');
    await field('Key').fill('shown');
    await press('Get');
    await field('Stored value').getByText('first').waitFor();
    await field('Value').fill('mine');
    await tab.page.route(
      /v1\/kv\/shown/,
      (route) => store.set('shown', 'theirs', { ttl: '1h' }).then(() => route.continue()),
      { times: 1 },
    );
    await press('Set');
    await sees('The key has changed meanwhile and was not set');
    await field('Stored value').getByText('theirs').waitFor();
    await press('Set');
    await sees('Replaced');
    expect(await store.get('shown')).toMatchObject({ value: Buffer.from('mine'), expiresAt });
  });

  it("gives an upload its file's content type, unless the user typed one", async () => {
    async function upload(name: string, mimeType: string): Promise<string> {
      await tab.page.locator('input[type=file]').setInputFiles({ name, mimeType, buffer: Buffer.from(name) });
      await expect.poll(shown).toBe(name);
      return field('Content type').inputValue();
    }
    await store.set('upload', 'v', { contentType: 'text/old' });
    await open('#/key/upload');
    expect(await upload('a.csv', 'text/csv')).toBe('text/csv');
    expect(await upload('b.html', 'text/html')).toBe('text/html');
    await open('#/new/');
    await field('Content type').fill('text/typed');
    expect(await upload('c.csv', 'text/csv')).toBe('text/typed');
  });

  it('keeps a character that is typed just as the filter is applied', async () => {
    await open('#/keys/');
    await field('Filter by prefix').focus();
    await tab.page.evaluate(`(async () => {
      const input = document.activeElement;
      for (const character of 'cust-0177') {
        document.execCommand('insertText', false, character);
        let isApplied = false;
        addEventListener('hashchange', () => (isApplied = true), { once: true });
        do await new Promise(requestAnimationFrame);
        while (!isApplied && input.value.endsWith(character));
      }
    })()`);
    expect(await field('Filter by prefix').inputValue()).toBe('cust-0177');
  });

  it('keeps joined emoji and right-to-left names whole, and their folders in order', async () => {
    const names = ['👩‍👩‍👧', 'می\u200cخواهم', 'שלום/עולם'];
    for (const name of names) await store.set(`names/${name}`, 'v');
    await open('#/keys/names/?flat');
    for (const name of names) await tab.link(name).waitFor();
    const left = async (text: string) => (await tab.page.getByText(text, { exact: true }).boundingBox())!.x;
    expect(await left('שלום')).toBeLessThan(await left('עולם'));
    await tab.expectAccessible();
  });
}
