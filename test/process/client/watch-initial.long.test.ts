/** Listing watches and mirrors on real nodes: concurrent writers, reconnections, a lost node and an expired cursor. */
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect, type Mirror, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { start } from '../../cli/program.ts';
import { WatchClient } from '../../server/http/watch-client.ts';

const MiB = 1024 * 1024;
const patient = { timeout: 60_000 };
let cluster: TestCluster;
let store: Store;
let urls: string[];
beforeAll(async () => {
  const raft = { logKeepEntries: 10, logKeepBytes: MiB, logBytesMax: 2 * MiB, compactEntriesMin: 5 };
  cluster = await startCluster({ partitions: 3, settings: { limits: { scanKeysDefault: 20, scanKeysMax: 20 }, raft } });
  urls = cluster.nodes.map(({ url }) => url);
  store = connect(urls, { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

async function scanned(prefix: string): Promise<Map<unknown, string>> {
  const etags = new Map<unknown, string>();
  for await (const { key, etag } of store.scan({ prefix, keysOnly: true, pageSize: 20 })) etags.set(key, etag);
  return etags;
}

async function killBusiestWatchNode(): Promise<void> {
  const watchers = await Promise.all(
    cluster.nodes.map(async (node) => {
      const metrics = await cluster.request('GET', '/metrics', { node });
      return Number(/^flotilla_watchers (\d+)$/m.exec(metrics.text())?.[1]);
    }),
  );
  await cluster.nodes[watchers.indexOf(Math.max(...watchers))]!.kill();
}

const etagsOf = (mirror: Mirror) => new Map([...mirror].map(([key, { etag }]) => [key, etag]));

test.each([
  [{ key: 'one/a' }, ['one/a']],
  [{ key: 'one/none' }, []],
  [{ prefix: 'one/a' }, ['one/a', 'one/ab']],
  [{}, ['one/a', 'one/ab', 'one/b', Buffer.of(0xff)]],
])('a watch of %o lists its entries with their versions and content types', async (target, keys) => {
  const etags: string[] = [];
  for (const key of ['one/a', 'one/ab', 'one/b', Buffer.of(0xff)]) {
    etags.push((await store.set(key, 'v', { contentType: 'text/plain' })).etag);
  }
  const events = [];
  for await (const event of store.watch({ ...target, initial: true })) {
    events.push(event);
    if (event.type === 'synced') break;
  }
  const value = Buffer.from('v');
  const puts = keys.map((key, at) => ({ type: 'put', key, value, contentType: 'text/plain', etag: etags[at] }));
  expect(events).toMatchObject([...puts, { type: 'synced' }]);
  // The cursor of the last entry leaves nothing to list.
  const from = events.at(-2)?.cursor;
  for await (const event of store.watch({ ...target, initial: true, ...(from && { from }) })) {
    expect(event.type).toBe('synced');
    break;
  }
});

test('an EventSource that reconnects before and after synced misses nothing', async () => {
  for (const key of ['a', 'b', 'c', 'd']) await store.set(`sse/${key}`, 'v');
  const read = async (url: string, lastEventId: string, last: string) => {
    const client = await WatchClient.open(url, '/v1/watch?prefix=sse/&initial=true', { 'Last-Event-ID': lastEventId });
    onTestFinished(() => client.leave());
    let text = '';
    await expect.poll(async () => (text = await client.until('\n\n')), patient).toContain(last);
    const events = [...text.matchAll(/id: (.+)\nevent: (put|delete|synced)\ndata: (?:{"key":"sse\/(\w)")?/g)];
    return { names: events.map(([, , type, key = '']) => `${type} ${key}`.trim()), ids: events.map(([, id]) => id!) };
  };
  const first = await read(urls[0]!, '', 'synced');
  expect(first.names).toEqual(['put a', 'put b', 'put c', 'put d', 'synced']);
  for (const key of ['a', 'c']) await store.delete(`sse/${key}`);
  const second = await read(urls[1]!, first.ids[1]!, 'synced');
  expect(second.names).toEqual(['delete a', 'put d', 'synced']);
  await store.set('sse/e', 'v');
  expect((await read(urls[2]!, second.ids[2]!, 'sse/e')).names).toEqual(['put e']);
});

test('flotilla watch --initial prints the entries, "synced" and then changes', async () => {
  await store.set('cli/a', '1');
  const running = start(['watch', 'cli/', '--initial', '--server', urls[0]!]);
  await running.prints(/^synced\n/m);
  await store.delete('cli/a');
  await running.prints(/^delete .*\n/m);
  running.child.kill('SIGINT');
  expect(await running.finished).toMatchObject({ code: 0, stdout: 'put cli/a = 1\nsynced\ndelete cli/a\n' });
});

test('a mirror whose process stalls past the retained log catches up without ever being partial', async () => {
  for (const key of ['kept', 'gone', 'hot']) await store.set(`{stall}/${key}`, 'v');
  const mirror = await store.mirror('{stall}/');
  onTestFinished(() => mirror.close());
  const changes: string[] = [];
  mirror.on('change', ({ type, key }) => changes.push(`${type} ${String(key)} ${mirror.has('{stall}/kept')}`));
  const writes = 60;
  // Blocks this process, so the events fill the socket while the log is compacted.
  const program = `
    import { connect } from 'flotilla';
    const store = connect(process.argv[1], { timeoutMs: 30000 });
    for (let count = 0; count < ${writes}; count += 1) await store.set('{stall}/hot', 'x'.repeat(${MiB / 2}));
    await store.delete('{stall}/gone');
    await store.close();`;
  execFileSync(process.execPath, ['--input-type=module', '-e', program, urls.join()]);
  await expect.poll(() => etagsOf(mirror), patient).toEqual(await scanned('{stall}/'));
  // The entries change before the listeners run.
  await mirror.sync();
  // Fewer changes than writes: the cursor did expire.
  expect(changes.length).toBeLessThan(writes);
  expect(new Set(changes)).toEqual(new Set(['put {stall}/hot true', 'delete {stall}/gone true']));
});

test('watches and mirrors converge under writers while a node is killed', async () => {
  const keyOf = (number: number): string => `busy/${number % 300}`;
  await store.batch(Array.from({ length: 300 }, (_, number) => ({ op: 'put', key: keyOf(number), value: 'v' })));
  let writes = 0;
  let stopped = false;
  const writers = [1, 2, 3, 4].map(async () => {
    while (!stopped)
      await ((writes += 1) % 7 === 0 ? store.delete(keyOf(writes * 37)) : store.set(keyOf(writes * 37), 'w'));
  });
  const stores = urls.map(() => connect(urls, { timeoutMs: 30_000 }));
  for (const one of stores) onTestFinished(() => one.close());
  const early = await Promise.all(stores.map((one) => one.mirror('busy/')));
  const stop = new AbortController();
  let killed: Promise<void> | undefined;
  const copies = stores.map((one) => {
    const copy = { etags: new Map<unknown, string>(), synced: 0, stale: 0 };
    const revisions = new Map<unknown, number>();
    const follow = async (): Promise<void> => {
      for await (const event of one.watch({ prefix: 'busy/', initial: true, signal: stop.signal })) {
        if (event.type === 'synced') copy.synced += 1;
        if (event.type === 'synced') continue;
        if (event.revision <= (revisions.get(event.key) ?? 0)) copy.stale += 1;
        revisions.set(event.key, event.revision);
        if (event.type === 'put') copy.etags.set(event.key, event.etag);
        else copy.etags.delete(event.key);
        if (revisions.size === 10) await (killed ??= killBusiestWatchNode());
      }
    };
    return { copy, done: follow() };
  });
  const late = await Promise.all(stores.map((one) => one.mirror('busy/')));
  await expect.poll(() => copies.map(({ copy }) => copy.synced), patient).toEqual([1, 1, 1]);
  const goal = writes + 100;
  await expect.poll(() => writes, patient).toBeGreaterThan(goal);
  stopped = true;
  await Promise.all(writers);

  const etags = await scanned('busy/');
  for (const { copy } of copies) await expect.poll(() => copy, patient).toEqual({ etags, synced: 1, stale: 0 });
  for (const mirror of [...early, ...late]) await expect.poll(() => etagsOf(mirror), patient).toEqual(etags);
  stop.abort();
  await Promise.all(copies.map(({ done }) => done));
});

test('a mirror needs a grant for its whole prefix, and stops with an error when its token is revoked', async () => {
  const secure = await startCluster({ nodes: 1, partitions: 2, secure: true });
  onTestFinished(() => secure.close());
  const connectWith = (token: string): Store => {
    const one = connect(secure.nodes[0]!.url, { tls: { ca: secure.ca }, token, timeoutMs: 30_000 });
    onTestFinished(() => one.close());
    return one;
  };
  const admin = connectWith(secure.token);
  for (const key of ['app/a', 'apq']) await admin.set(key, 'v');
  await admin.auth.putRole('reader', { read: ['app/'] });
  const { id, token } = await admin.auth.createToken({ name: 'reader', roles: ['reader'] });
  const reader = connectWith(token);
  await expect(reader.mirror('ap')).rejects.toMatchObject({ code: 'forbidden' });
  const mirror = await reader.mirror('app/');
  expect([...mirror.keys()]).toEqual(['app/a']);
  const failed = new Promise((resolve) => mirror.on('error', resolve));
  await admin.auth.revokeToken(id);
  expect(await failed).toMatchObject({ code: 'unauthenticated' });
  expect(() => mirror.get('app/a')).toThrow(mirror.error);
});
