/** The console and the keys of collections and queues, in a real browser against a real node. */
import { beforeAll, expect, it } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import type { TestCluster } from '../../start-cluster.ts';
import { all } from '../../client/support/intercepted.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

export function libraryKeyCases(tab: ConsoleTab, shared: () => { cluster: TestCluster; store: Store }): void {
  const { press, field, sees } = tab;
  let cluster: TestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  const open = (hash: string) => tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
  const warns = (text: string) => tab.page.getByRole('dialog').getByText(text).waitFor();

  it('asks before it saves, creates, sets or deletes a key of a collection', async () => {
    const indexes = { email: { fields: ['email'], unique: true } } as const;
    const users = collection(store.namespace('shop/'), 'users', { schema: z.object({ email: z.string() }), indexes });
    await users.insert('ada', { email: 'a' });
    const keysBefore = await store.count('shop/');
    const warning = 'belongs to the collection users';

    await open('#/key/shop/users/records/ada');
    await field('Value').fill('{"email":"b"}');
    await press('Save');
    await warns(warning);
    await tab.expectAccessible();
    await press('Keep editing');
    await tab.dialogClosed();
    expect(await users.get('ada')).toEqual({ email: 'a' });
    await press('Save');
    await press('Save anyway');
    await sees(/^Saved$/);
    expect(await users.get('ada')).toEqual({ email: 'b' });
    await press('Delete…');
    await warns(warning);

    await open('#/keys/shop/users/unique/');
    await press('Delete folder…');
    await warns(warning);

    await open('#/new/shop/users/records/');
    await field('Name').fill('bob');
    await press('Create');
    await warns(warning);

    await open('#/');
    await field('Key').fill('shop/users/unique/email/s:a!');
    await field('Value').fill('not JSON');
    await press('Set');
    await warns(warning);
    await warns('not valid JSON');
    expect(await store.count('shop/')).toBe(keysBefore);
  });

  it('asks before it deletes a key of a queue, but saves an ordinary key at once', async () => {
    await queue(store, 'mail').add({ to: 'ada' });
    const [waiting] = await all(store.scan('mail/waiting/'));
    await open(`#/key/${encodeURIComponent(waiting!.keyText)}`);
    await press('Delete…');
    await warns('belongs to the queue mail');

    await store.set('site/index/page', 'old');
    await open('#/key/site/index/page');
    await field('Value').fill('new');
    await press('Save');
    await sees(/^Saved$/);
  });
}
