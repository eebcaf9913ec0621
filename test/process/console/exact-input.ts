/** The console's forms store what was typed, or say that they do not. */
import { beforeAll, expect, it } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import type { SecureTestCluster } from '../../start-cluster.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function exactInputCases(tab: ConsoleTab, shared: () => { cluster: SecureTestCluster; store: Store }): void {
  const { press, field, sees } = tab;
  let cluster: SecureTestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  async function open(hash: string): Promise<void> {
    await tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
    await tab.page.locator('input[type=password]:focus').fill(cluster.token);
    await tab.page.keyboard.press('Enter');
  }

  /** The page creates it, because the browser's protocol might replace it. */
  async function typeSurrogate(label: string): Promise<void> {
    await field(label).focus();
    await tab.page.evaluate(String.raw`document.execCommand('insertText', false, '\ud83d')`);
  }

  it.each([
    ['#/', 'Key', 'Set'],
    ['#/new/', 'Name', 'Create'],
  ])('refuses an unpaired surrogate at %s, and stores a U+FFFD', async (hash, keyField, submit) => {
    const key = `${submit}\ufffd`;
    await open(hash);
    await typeSurrogate(keyField);
    await field('Value').fill('v');
    await press(submit);
    await sees('The key contains half of a character');
    await field(keyField).fill(key);
    await typeSurrogate('Value');
    await press(submit);
    await sees('The value contains half of a character');
    expect(await store.get(key)).toBeUndefined();
    await field('Value').fill('\ufeffa\ufffd');
    await press(submit);
    await expect.poll(async () => (await store.get(key))?.value.toString()).toBe('\ufeffa\ufffd');
  });

  it('says how line breaks are saved', async () => {
    await store.set('windows', 'a\r\nb');
    await open('#/key/windows');
    await sees('Line breaks are saved as CRLF.');
    await tab.link('Overview').click();
    await field('Key').fill('windows');
    await field('Value').fill('a\r\nb');
    await sees('Line breaks are saved as LF.');
  });

  it('does not widen a grant that ends with a wide space', async () => {
    await store.auth.putRole('spaced', { read: ['shop\u3000'] });
    await open('#/access');
    await press('Edit spaced');
    await press('Save');
    await tab.dialogClosed();
    expect((await store.auth.getRole('spaced'))?.read).toEqual(['shop\u3000']);
    await press('Edit spaced');
    await typeSurrogate('Read prefixes, one per line');
    await press('Save');
    await sees('A prefix contains half of a character');
  });
}
