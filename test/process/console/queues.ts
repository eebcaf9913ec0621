/** The console's queues, its table of records and its first screen for an embedded store, in a real browser. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import type { Store } from '../../../src/client/connect.ts';
import { queue, type Queue } from '../../../src/libraries/queue/queue.ts';
import { open as openEmbedded } from '../../../src/embedded/open.ts';
import type { SecureTestCluster } from '../../start-cluster.ts';
import { start } from '../../cli/program.ts';
import type { ConsoleTab } from '../support/console-tab.ts';

const markup = '<img src=x onerror=alert(1)><b>';
const range = (length: number) => Array.from({ length }, (_, n) => n);

async function addDeadLetters(store: Store, name: string, ids: string[], data: unknown = {}): Promise<Queue<unknown>> {
  const jobs = queue(store, name, { attempts: 1 });
  await Promise.all(ids.map((id) => jobs.add(data, { id })));
  const fail = () => Promise.reject(new Error(`failed ${markup}`, { cause: new Error('the reason') }));
  await using _worker = jobs.work(fail, { concurrency: 8, onError: () => undefined });
  await expect.poll(async () => (await jobs.counts()).dead).toBe(ids.length);
  return jobs;
}

export function queueCases(tab: ConsoleTab, shared: () => { cluster: SecureTestCluster; store: Store }): void {
  const { press, field, link, row, sees } = tab;
  let cluster: SecureTestCluster;
  let store: Store;
  beforeAll(() => {
    ({ cluster, store } = shared());
  });

  const cells = (text: string) => row(text).locator('th, td').allInnerTexts();
  const injected = () => tab.page.locator('main img, main b').count();

  async function open(hash: string, token = cluster.token): Promise<void> {
    await tab.page.goto(`${cluster.nodes[0]!.url}/${hash}`);
    await tab.page.locator('input[type=password]:focus').fill(token);
    await tab.page.keyboard.press('Enter');
  }

  async function tokenFor(name: string, grants: { read: string[]; write?: string[] }): Promise<string> {
    await store.auth.putRole(name, grants);
    return (await store.auth.createToken({ name, roles: [name] })).token;
  }

  it('lists dead letters newest first, with their keys', async () => {
    const jobs = queue(store, 'ordered', { attempts: 1 });
    onTestFinished(async () => {
      await store.deletePrefix('ordered/');
    });
    const ids = range(6).map((n) => `event-${n}`);
    for (const id of ids) await jobs.add({ total: 12 }, { id, key: 'customer-7' });
    await using _worker = jobs.work(() => Promise.reject(new Error('declined')), { onError: () => undefined });
    await expect.poll(() => jobs.get('event-5')).toMatchObject({ state: 'dead' });
    await open('#/queue/ordered?state=dead');
    await sees('event-0');
    expect.soft(await tab.panel('Jobs').getByRole('rowheader').allInnerTexts()).toEqual(ids.toReversed());
    expect((await cells('event-0')).slice(0, 2)).toEqual(['event-0', 'customer-7']);
    await tab.expectAccessible();
  });

  it('does not delete a dead letter that was retried while its dialog was open', async () => {
    const jobs = await addDeadLetters(store, 'raced', ['raced-job']);
    onTestFinished(async () => {
      await store.deletePrefix('raced/');
    });
    await open('#/queue/raced?state=dead');
    await press('raced-job');
    await press('Cancel job…');
    await jobs.retry('raced-job');
    await press('Delete the job');
    await sees('nothing was changed');
    expect(await jobs.get('raced-job')).toMatchObject({ state: 'waiting' });
  });

  it("spares the due jobs that a browser's slow clock shows as delayed", async () => {
    const jobs = queue(store, 'skewed');
    onTestFinished(async () => {
      await store.deletePrefix('skewed/');
    });
    await jobs.add(1, { delay: '200ms' });
    await expect.poll(() => jobs.counts()).toMatchObject({ waiting: 1 });
    await jobs.add(2, { delay: '1h' });
    await tab.page.clock.setSystemTime(Date.now() - 600_000);
    await open('#/queue/skewed?state=delayed');
    await press('Cancel all…');
    await press('Delete the jobs');
    await sees('Cancelled 1 job.');
    expect(await jobs.counts()).toMatchObject({ waiting: 1, delayed: 0 });
  });

  it("retries and cancels by the node's time when the browser's clock is fast", async () => {
    const jobs = await addDeadLetters(store, 'hasty', ['failed']);
    onTestFinished(async () => {
      await store.deletePrefix('hasty/');
    });
    await jobs.add(1, { id: 'later', delay: '30m' });
    await tab.page.clock.setSystemTime(Date.now() + 3_600_000);
    await open('#/queue/hasty?state=dead');
    await press('failed');
    await press('Retry');
    await sees('Retried 1 job');
    expect.soft(await jobs.get('failed')).toMatchObject({ state: 'waiting' });
    await link('Waiting 1').click();
    await press('Cancel all…');
    await press('Delete the jobs');
    await sees('Cancelled 1 job.');
    expect([await jobs.get('failed'), await jobs.get('later')]).toMatchObject([undefined, { state: 'delayed' }]);
  });

  it('does not call a mistyped queue idle', async () => {
    await open('#/queue/mial');
    await sees('No queue of this name was found.');
    expect(await tab.page.getByText('Idle').count()).toBe(0);
    await tab.expectAccessible();
  });

  it('says which grant a token lacks for a queue', async () => {
    await open('#/queue/seen', await tokenFor('onlooker', { read: ['seen/'] }));
    await sees('Your token may not retry, cancel or pause here: it lacks a write grant on seen/.');
    await tab.expectAccessible();
    await tab.page.goto(`${cluster.nodes[0]!.url}/#/queue/unseen`);
    await sees('Your token may not read this queue: it lacks a read grant on unseen/.');
  });

  it('spares a job that is added during the question', async () => {
    const jobs = queue(store, 'asked');
    onTestFinished(async () => {
      await store.deletePrefix('asked/');
    });
    await jobs.add(1);
    await open('#/queue/asked');
    await press('Cancel all…');
    await sees('The queue has 1 waiting job.');
    await jobs.add(2, { id: 'new' });
    await press('Delete the jobs');
    await sees('Cancelled 1 job.');
    expect(await jobs.get('new')).toMatchObject({ state: 'waiting' });
  });

  it('removes a schedule after asking', async () => {
    const jobs = queue(store, 'scheduled');
    await jobs.schedule('café', { every: '1h' });
    await open('#/queue/scheduled');
    await tab.button('Unschedule café').waitFor();
    await tab.expectAccessible();
    await press('Unschedule café');
    await press('Unschedule');
    await sees('No schedules');
    expect(await jobs.counts()).toMatchObject({ waiting: 0, delayed: 0 });
  });

  it("shows why jobs are dead, and retries one and all, with only the queue's grant", async () => {
    const mail = await addDeadLetters(store.namespace('café:'), 'mail', [markup, ...range(29).map((n) => `j${n}`)], {
      markup,
    });
    await queue(store, 'hidden').add(1);
    await open('#/', await tokenFor('mail', { read: ['café:mail/'], write: ['café:mail/'] }));
    await tab.panel('Queues').getByText('30 dead letters').waitFor();
    await link('Queues').click();
    await expect.poll(() => cells('mail')).toEqual(['café:mail', '30 dead letters', '0', '0', '0', '30', '–', '0']);
    expect(await row('hidden').count()).toBe(0);
    await tab.expectAccessible();

    await link('café:mail').click();
    await press('Next page');
    await expect.poll(() => row('failed').count()).toBe(5);
    await tab.expectAccessible();
    await field('Job id').fill(markup);
    await press('Find');
    await expect
      .poll(() => field('Last error').innerText())
      .toMatch(/^Error: failed <img[^]*Caused by: Error: the reason/);
    expect([JSON.parse(await field('Data').innerText()), await injected()]).toEqual([{ markup }, 0]);
    await tab.expectAccessible();
    await press('Retry');
    await sees('Retried 1 job');
    expect(await mail.get(markup)).toMatchObject({ state: 'waiting', attempts: 0 });

    await press('Retry all…');
    await press('Retry all');
    await sees('Retried 29 jobs');
    await press('Close');
    await sees('No worker');
    expect(await mail.counts()).toMatchObject({ waiting: 30, dead: 0 });
  });

  it('shows workers and schedules, and cancels a running job so that the next of its key runs', async () => {
    const orders = queue<string>(store, 'orders');
    await orders.schedule(markup, { cron: '30 2 1 1 *', timeZone: 'Europe/Berlin', data: 'n' });
    for (const id of ['first', 'second', 'third']) await orders.add(id, { id, key: 'k' });
    await orders.cancel('second');
    const ran: string[] = [];
    await using _worker = orders.work(
      async ({ data, signal }) => {
        ran.push(data);
        if (data === 'first') await once(signal, 'abort');
      },
      { concurrency: 3, onError: () => undefined },
    );
    await open('#/queue/orders?state=active');
    await expect.poll(async () => (await cells(String(process.pid))).slice(1)).toEqual([String(process.pid), '3']);
    expect((await cells('Berlin')).slice(0, 2)).toEqual([markup, '30 2 1 1 * Europe/Berlin']);
    await press('first');
    await press('Cancel job…');
    await press('Delete the job');
    await expect.poll(() => ran).toEqual(['first', 'third']);
  });

  it('does not retry a job that someone else has deleted before the commit', async () => {
    const raced = await addDeadLetters(store, 'raced', ['a']);
    await tab.page.route('**/v1/txn', async (route) => {
      await raced.discard('a');
      await route.continue();
    });
    await open('#/queue/raced?state=dead');
    await press('a');
    await press('Retry');
    await sees('nothing was changed');
    expect(await store.count('raced/')).toBe(0);
  });

  it('pauses a queue and cancels all its jobs, however large, but offers neither to a reader', async () => {
    const backlog = queue(store, 'backlog');
    await Promise.all(range(400).map((n) => backlog.add(n)));
    for (const _ of range(4)) await backlog.add('x'.repeat(900_000), { delay: '1h' });
    await open('#/queue/backlog?state=delayed', await tokenFor('reader', { read: ['backlog/'] }));
    await expect.poll(() => row('xxx').count()).toBe(4);
    await link('Waiting 400').waitFor();
    expect(await tab.page.getByRole('button', { name: /all…|Pause/ }).count()).toBe(0);
    await press('Sign out');
    await tab.button('Sign in').waitFor();

    await open('#/queue/backlog');
    await press('Pause…');
    await press('Pause');
    await sees('Paused');
    await press('Cancel all…');
    await sees('The queue has 400 waiting jobs.');
    await press('Delete the jobs');
    await sees('Cancelled 400 jobs');
    await press('Close');
    expect(await backlog.status()).toMatchObject({ paused: true, counts: { waiting: 0, delayed: 4 } });
    await press('Resume…');
    await press('Resume');
    await expect.poll(async () => (await backlog.status()).paused).toBe(false);
  });

  it('shows a dead letter whose fields another program has written with the wrong types', async () => {
    await store.set('odd/jobs/{odd.c}/a', 'not JSON');
    await store.setJson('odd/dead/{odd.c}/a', { error: { type: 'b' }, errorDetails: 7, failedAt: 'never' });
    await open('#/queue/odd?state=dead');
    await press('a');
    await expect.poll(() => field('Last error').innerText()).toBe('{"type":"b"}');
    expect(await field('Data').innerText()).toBe('not JSON');
  });

  it('shows a folder of JSON records as a table, which follows changes and survives a filter', async () => {
    await store.set('people/ada', `{"name":"${markup}","id":12345678901234567890,"${markup}":{"a":[1]}}`);
    await store.setJson('people/bob', { id: 2, note: null });
    await store.set('people/cy', 'plain text');
    await open('#/keys/people/');
    await field('JSON as a table').check();
    await expect
      .poll(() => tab.page.locator('thead th').allInnerTexts())
      .toEqual(['Name', 'name', 'id', markup, 'note']);
    expect([await cells('ada'), await cells('bob'), await cells('cy'), await injected()]).toEqual([
      ['ada', markup, '12345678901234567890', '{"a":[1]}', ''],
      ['bob', '', '2', '', 'null'],
      ['cy', 'plain text'],
      0,
    ]);
    await tab.expectAccessible();
    await store.setJson('people/bob', { id: 3 });
    await field('Filter by prefix').fill('b');
    await expect.poll(() => tab.page.locator('tbody tr').allInnerTexts()).toEqual([expect.stringMatching(/^bob\s+3$/)]);
    expect(new URL(tab.page.url()).hash).toBe('#/keys/people/b?table');
  });

  it("starts with an embedded store's data and queues", async () => {
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-console-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    await using embedded = await openEmbedded(directory);
    await addDeadLetters(embedded, 'mail', ['a']);
    await embedded.setJson('users/records/ada', { email: 'ada@example.com' });
    const server = start(['console', '--data', directory]);
    try {
      await tab.page.goto((await server.prints(/^http\S+/))[0]);
      await tab.panel('Queues').getByText('1 dead letter').waitFor();
      await expect.poll(() => cells('users/')).toEqual(['users/', '1 record', '1']);
      expect(await tab.page.locator('main h2').allInnerTexts()).toEqual(['Data', 'Queues', 'Get or set a key']);
      await tab.expectAccessible();
      await link('1 record').click();
      await expect.poll(() => cells('ada')).toEqual(['ada', 'ada@example.com']);
    } finally {
      await tab.page.goto('about:blank');
      server.child.kill();
      await server.finished;
    }
  });
}
