/** docs/operations/monitoring.md on three real nodes: each kind of trouble is traced to its keys and its caller. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const page = new ManualPage('docs/operations/monitoring.md');
const numbers = (length: number) => Array.from({ length }, (_, n) => n);
const puts = (keys: string[], value = 'v') => keys.map((key) => ({ op: 'put', key, value }) as const);

describe.each([false, true])('with tokens: %s', (secure) => {
  const owner = secure ? 'shop@127.0.0.1' : '127.0.0.1';
  const library = `${owner}/\\S+:${process.pid}:\\w+`;
  let cluster: TestCluster;
  let admin: Store;
  let app: Store;
  let token: string | undefined;
  let shell: PageShell;

  beforeAll(async () => {
    cluster = await startCluster({ partitions: 4, secure });
    const { url } = cluster.nodes[0]!;
    const options = { timeoutMs: 60_000, ...(secure && { tls: { ca: cluster.ca! } }) };
    admin = connect(url, { ...options, token: cluster.token });
    if (secure) {
      await admin.auth.putRole('all', { read: [''], write: [''] });
      ({ token } = await admin.auth.createToken({ name: 'shop', roles: ['all', 'monitor'] }));
      for (const node of cluster.nodes) {
        await vi.waitUntil(async () => (await plain('GET', 'k', node)).status === 404, 60_000);
      }
    }
    app = connect(url, { ...options, token });
    const credentials = { FLOTILLA_CA: join(cluster.dataRoot, 'ca.pem'), FLOTILLA_TOKEN: cluster.token! };
    shell = await PageShell.open({ FLOTILLA_SERVER: url, ...(secure && credentials) });
    shell.replace(/^flotilla \w+/gm, '$& --timeout 60');
  });
  afterAll(() => Promise.all([admin.close(), app.close(), shell.close(), cluster.close()]));

  /** A request without the client library, and so without an idempotency key. */
  function plain(method: string, key: string, node = cluster.nodes[0]!, route = 'forward') {
    const options = {
      node,
      headers: { 'Flotilla-Client': `curl-${node.nodeId}` },
      redirectsMax: 3,
      ...(token && { token }),
    };
    return cluster.request(method, `/v1/kv/${key}?route=${route}`, {
      ...options,
      ...(method === 'PUT' && { body: node.nodeId }),
    });
  }

  test('top names a hot key, a scan loop, leaked watches and wide transactions', async () => {
    await app.batch(puts(numbers(100).map((n) => `order/${n}`)));
    await Promise.all(numbers(200).map(() => app.increment('hits')));
    for (const _ of numbers(20)) for await (const __ of app.scan('order/'));
    await app.txn({ then: puts(numbers(60).map((n) => `stock/${n}`)) });
    const mirrors = await Promise.all(numbers(12).map((n) => app.mirror(`cart/${n}/`)));
    const shown = await shell.run(`${page.block('Load').trim()} --last 1m`);
    expect(shown).toMatch(new RegExp(`KEY\n.* increment +${library} +100% +hits$`, 'm'));
    expect(shown).toMatch(new RegExp(` scan +${library} +100% +order/\\*$`, 'm'));
    expect(shown).toMatch(new RegExp(` txn\\(60\\) +${library} +100% +stock/\\*$`, 'm'));
    expect(shown).toMatch(new RegExp(`WATCHED\n1\\d .* ${library} +100% +cart/\\*$`, 'm'));
    expect(await shell.run(page.block('Load', 1))).toMatch(/RANGE\n.* put .* order\/\*\n$/);
    await Promise.all(mirrors.map((mirror) => mirror.close()));
    await expect.poll(async () => (await admin.cluster.top()).watches).toEqual([]);
  });

  test('a forwarded or redirected call counts once, for its sender', async () => {
    for (const node of cluster.nodes)
      for (const route of ['forward', 'redirect']) await plain('GET', 'far', node, route);
    const { keys, missing } = await admin.cluster.top({ prefix: 'far', last: 60 });
    expect(missing).toEqual([]);
    expect(keys).toMatchObject([{ key: 'far', callsPerSecond: 6 / 60 }]);
    expect(keys[0]!.callers.map(({ client }) => client!).sort()).toEqual(['curl-n1', 'curl-n2', 'curl-n3']);
  });

  test('du sums a folder exactly across pages, and names its writer', async () => {
    for (const part of numbers(21)) {
      await app.batch(
        puts(
          numbers(1000).map((n) => `log/${100_000 + 1000 * part + n}`),
          '0123456789',
        ),
      );
    }
    expect(await shell.run(page.block('Sizes'))).toMatch(
      new RegExp(`NAME\n410.2KiB +21000 .* ${library} +100% +log/\n`),
    );
    const { keys, entries } = await admin.cluster.sizes({ limit: 2 });
    expect(keys).toBe(await admin.count());
    expect(entries).toMatchObject([
      { prefix: 'log/', bytes: 420_000 },
      { prefix: 'order/', keys: 100, bytes: 890 },
    ]);
  });

  test('changes names the caller of every kind of write, and shows none that failed', async () => {
    const key = 'config/limit';
    for (const node of cluster.nodes) await plain('PUT', key, node);
    await app.touch(key, '1h');
    await expect(app.set(key, 'failed', { ifNoneMatch: '*' })).rejects.toThrow();
    const others = puts(numbers(20).map((n) => `stock/${n}`));
    await app.txn({ then: [...others, ...puts([key], '7')] });
    await app.increment(key);
    await app.txn({ then: [...others, { op: 'delete', key }] });
    await app.batch(puts([key], 'batched'));
    await app.deletePrefix('config/');
    const rows = [
      ...[
        ['delete', ''],
        ['put', 'batched'],
        ['delete', ''],
        ['put', '8'],
        ['put', '7'],
      ].map(([type, value]) => `${type} +${library} +${key} *${value}`),
      ...['n3', 'n2', 'n1'].map((id) => `put +${owner}/curl-${id} +${key} +${id}`),
    ];
    const table = `TIME.*\n${rows.map((row) => `\\S+ +\\d+ +${row}\n`).join('')}`;
    expect(await shell.run(page.block('Changes'))).toMatch(new RegExp(`^(${table}){2}$`));
    expect((await shell.attempt(`flotilla changes ${key} --value 999999`)).code).toBe(3);
  });

  test('a report names the node that it lacks', async () => {
    await cluster.nodes[2]!.kill('SIGTERM');
    await expect.poll(async () => (await admin.cluster.top({ timeoutMs: 5000 })).missing).toEqual(['n3']);
    for (const command of ['du log/1000', 'changes hits']) {
      expect((await shell.attempt(`flotilla ${command}`)).stderr).toContain('without the callers of n3');
    }
  });
});

test('every block of the page was run', () => expect(page.unused()).toEqual([]));
