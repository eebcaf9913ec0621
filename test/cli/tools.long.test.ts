/** `flotilla txn`, `locate` and `doctor` against real nodes, with TLS and tokens. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../start-cluster.ts';
import { runInProcess } from './in-process.ts';
import type { Finished } from './program.ts';

let cluster: SecureTestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, partitions: 3, secure: true });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  writeFileSync(join(cluster.dataRoot, 'trusted.pem'), cluster.ca);
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

function flotilla(words: readonly string[], input: string | Uint8Array = '', token = cluster.token): Promise<Finished> {
  const environment = { FLOTILLA_SERVER: cluster.nodes[0]!.url, FLOTILLA_CA: 'trusted.pem', FLOTILLA_TOKEN: token };
  return runInProcess([...words, '--timeout', '60s'], { environment, input, cwd: cluster.dataRoot });
}

describe('txn', () => {
  it('prints the results of the branch that ran, and tells which by its exit code', async () => {
    const transaction = JSON.stringify({
      compare: [{ key: '{t}a', exists: false }],
      then: [
        { op: 'put', key: '{t}a', valueBase64: '/wo=', contentType: 'a/b' },
        { op: 'increment', key: '{t}n', by: '9007199254740993' },
        { op: 'delete', key: '{t}gone' },
      ],
      else: [
        { op: 'get', key: '{t}a' },
        { op: 'get', keyBase64: 'e3R9/w==' },
      ],
    });
    const first = await flotilla(['txn', transaction]);
    expect([first.code, first.stdout.replace(/"1-\d+"/, 'E')]).toEqual([
      0,
      'succeeded\nput {t}a: created, ETag E\nincrement {t}n = 9007199254740993\ndelete {t}gone: not found\n',
    ]);
    const stdout = 'comparison failed\nget {t}a = \\xff\\x0a\nget {t}\\xff: not found\n';
    expect(await flotilla(['txn'], transaction)).toEqual({ code: 4, stdout, stderr: '' });

    writeFileSync(join(cluster.dataRoot, 'txn.json'), `\ufeff${transaction}\r\n`, 'utf16le');
    expect(JSON.parse((await flotilla(['txn', 'txn.json', '--json'])).stdout)).toMatchObject({
      succeeded: false,
      results: [
        { op: 'get', key: '{t}a', found: true, valueBase64: '/wo=', contentType: 'a/b' },
        { op: 'get', keyBase64: 'e3R9/w==', found: false },
      ],
    });
  });

  it('compares the ranges that a scan has marked', async () => {
    await Promise.all(['team/a', 'team/b', 'team/c'].map((key) => store.set(key, 'v')));
    const [key, marks] = (await flotilla(['scan', 'team/', '--after', 'team/b', '--marks'])).stdout.split('\n');
    expect(key).toBe('team/c');
    const join = JSON.stringify({
      ...(JSON.parse(marks!) as object),
      then: [{ op: 'put', key: 'team/d', value: 'v' }],
    });
    expect([(await flotilla(['txn', join])).code, (await flotilla(['txn', join])).code]).toEqual([0, 4]);
    const snapshot = await flotilla(['scan', 'team/', '--consistency', 'snapshot', '--reverse', '--after', 'team/c']);
    expect(snapshot).toEqual({ code: 0, stdout: 'team/b\nteam/a\n', stderr: '' });
  });

  it('increment keeps a lease, unless it has --no-keep-lease', async () => {
    const lease = await store.lease({ ttl: '1h' });
    for (const key of ['counter/kept', 'counter/detached']) await store.set(key, '1', { lease });
    await flotilla(['increment', 'counter/kept']);
    await flotilla(['increment', 'counter/detached', '--no-keep-lease']);
    await lease.revoke();
    expect([await store.has('counter/kept'), await store.has('counter/detached')]).toEqual([false, true]);
  });

  it('keeps a lease, as put does', async () => {
    const lease = await store.lease({ ttl: '1h' });
    await store.set('leased', 'old', { lease });
    await flotilla(['put', 'leased', '1', '--keep-lease']);
    expect((await flotilla(['increment', 'leased', '--keep-lease'])).stdout).toBe('2\n');
    await flotilla(['txn', '{"then":[{"op":"put","key":"leased","value":"newest","keepLease":true}]}']);
    expect((await store.get('leased'))?.text()).toBe('newest');
    await lease.revoke();
    expect(await store.get('leased')).toBeUndefined();
  });

  const then = '"then":[{"op":"put","key":"untouched","value":"v"}]';
  it.each([
    [`{"guard":[{"key":"untouched","exists":true}],${then}}`, 'Unknown field "guard"'],
    [`{"compare":[{"key":"untouched","exists":false,"zzz":1}],${then}}`, 'Unknown field "zzz"'],
    [`{"compare":[{"keyBase64":"?","exists":false}],${then}}`, 'standard base64'],
    [`{"ranges":null,${then}}`, 'flotilla scan --marks'],
    [`{${then}`, 'not valid JSON'],
    ['missing.json', 'no such file'],
  ])('refuses %s', async (source, message) => {
    const { code, stderr } = await flotilla(['txn', source]);
    expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
    expect(await store.get('untouched')).toBeUndefined();
  });
});

it('locate shows the partition that a write goes to, for any text', async () => {
  const keys = ['{tag}a', '{tag}/../é ?#%'];
  const written = await cluster.request('PUT', '/v1/kv/%7Btag%7Db', { body: 'v' });
  const { partition } = written.json() as { partition: number };
  const { stdout } = await flotilla(['locate', ...keys, '--json']);
  const located = stdout.split('\n', 2).map((line): unknown => JSON.parse(line));
  expect(located).toMatchObject(keys.map((key) => ({ key, partition, replicas: { length: 3 } })));
  expect((await flotilla(['locate', keys[0]!])).stdout).toMatch(new RegExp(`^key .*\\n\\{tag\\}a +${partition} `));
});

describe('doctor', () => {
  /** The exit code, and the level of each check. Disk, fsync and descriptors depend on the machine. */
  async function levels(words: readonly string[] = [], token?: string): Promise<object> {
    const { code, stdout } = await flotilla(['doctor', '--json', ...words], '', token);
    const { findings } = JSON.parse(stdout) as { findings: { check: string; level: string }[] };
    return { code, ...Object.fromEntries(findings.map(({ check, level }) => [check, level])) };
  }
  const patiently = { timeout: 90_000, interval: 250 };

  it('passes a healthy cluster', async () => {
    const measured = expect.stringMatching(/^(ok|warn)$/) as string;
    const healthy = { code: 0, reachability: 'ok', redundancy: 'ok', versions: 'ok', certificates: 'ok' };
    await expect.poll(() => levels(), patiently).toMatchObject({ ...healthy, disk: measured, fsync: measured });
  });

  it('skips what a narrow token may not see, which fails only with --strict', async () => {
    await store.auth.putRole('app', { read: ['app/'] });
    const { token } = await store.auth.createToken({ name: 'app', roles: ['app'] });
    await expect.poll(() => levels([], token), patiently).toMatchObject({ code: 0, redundancy: 'ok', disk: 'skip' });
    expect(await levels(['--strict'], token)).toMatchObject({ code: 1 });
  });

  it('names a node that is down, with advice', async () => {
    await cluster.nodes[2]!.kill();
    const down = /^FAIL +reachability +n3 is down .*\n +Start it.*^WARN +redundancy +a replica is unavailable/ms;
    const expected = { code: 1, stdout: expect.stringMatching(down) as string };
    await expect.poll(() => flotilla(['doctor']), patiently).toMatchObject(expected);
    expect(await levels(['--server', cluster.nodes[2]!.url])).toEqual({ code: 5, reachability: 'fail' });
  });
});
