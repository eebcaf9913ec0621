/** `flotilla env` reads one moment of a prefix with a read-only token, or prints nothing. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { Store } from '../../../src/client/store.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { runInProcess } from '../in-process.ts';
import type { Finished } from '../program.ts';

let cluster: SecureTestCluster;
let store: Store;
let reader: string;
beforeAll(async () => {
  // With two keys in a page, the accounts are in different pages.
  const settings = { limits: { scanKeysMax: 2, valueBytesMax: '512KiB' } } as const;
  cluster = await startCluster({ nodes: 1, partitions: 3, secure: true, settings });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  writeFileSync(join(cluster.dataRoot, 'ca.pem'), cluster.ca);
  await store.auth.putRole('reader', { read: ['app/', 'bank/', 'bad/', 'large/', 'leased/', 'none/'] });
  reader = (await store.auth.createToken({ name: 'reader', roles: ['reader'] })).token;
  await setAll({ 'app/db/host': 'db1', 'app/motd': "it's\n$HOME", 'apple/kind': 'red' });
});
afterEach(() => vi.restoreAllMocks());
afterAll(async () => {
  await store.close();
  await cluster.close();
});

const setAll = (values: Record<string, string>) =>
  Promise.all(Object.entries(values).map(([key, value]) => store.set(key, value)));

function env(line: string, token = reader): Promise<Finished> {
  const environment = { FLOTILLA_SERVER: cluster.nodes[0]!.url, FLOTILLA_CA: 'ca.pem', FLOTILLA_TOKEN: token };
  const words = ['env', '--timeout', '60s', ...line.split(' ').map((word) => (word === '""' ? '' : word))];
  return runInProcess(words, { environment, cwd: cluster.dataRoot });
}

const printed = (stdout: string) => ({ code: 0, stdout, stderr: '' });
const refused = (code: number, cause: string) => ({
  code,
  stdout: '',
  stderr: expect.stringContaining(cause) as string,
});

it.each(['app/', 'app'])('prints the keys of %s, and not those of apple/', async (prefix) => {
  const script = "export DB_HOST='db1'\nexport MOTD='it'\\''s\n$HOME'\n";
  expect(await env(prefix)).toEqual(printed(script));
  expect(await env(prefix, cluster.token)).toEqual(printed(script));
  expect(JSON.parse((await env(`${prefix} --json`)).stdout)).toEqual({ DB_HOST: 'db1', MOTD: "it's\n$HOME" });
});

it('includes leased keys', async () => {
  await using lease = await store.lease({ ttl: '1h' });
  await store.set('leased/primary', 'db2', { lease });
  expect(await env('leased/')).toEqual(printed("export PRIMARY='db2'\n"));
});

it('accepts an empty prefix only on request', async () => {
  expect(await env('none')).toEqual(refused(3, 'no key in "none/". Check the prefix, or pass --allow-empty.'));
  expect(await env('none/ --allow-empty')).toEqual(printed(''));
  expect(await env('none/ --allow-empty --json')).toEqual(printed('{}\n'));
});

it('names every refused key, and sets a reserved variable only on request', async () => {
  await setAll({ 'bad/fine': 'v', 'bad/home': '/srv', 'bad/path': '/bin' });
  const { code, stdout, stderr } = await env('bad/');
  expect([code, stdout, stderr.match(/--allow \w+/g)]).toEqual([2, '', ['--allow HOME', '--allow PATH']]);
  expect(await env('bad/ --allow HOME')).toEqual(refused(2, '--allow PATH'));
  for (const flags of ['--allow HOME --allow PATH', '--allow home,path']) {
    expect(await env(`bad/ ${flags}`)).toEqual(printed("export FINE='v'\nexport HOME='/srv'\nexport PATH='/bin'\n"));
  }
});

it('reserves no name with --json, which sets no variable', async () => {
  await setAll({ 'bad/fine': 'v', 'bad/home': '/srv', 'bad/path': '/bin' });
  expect(await env('bad/ --json')).toEqual(printed('{"FINE":"v","HOME":"/srv","PATH":"/bin"}\n'));
});

it('refuses more than an environment holds', async () => {
  await setAll(Object.fromEntries(Array.from({ length: 9 }, (_, at) => [`large/v${at}`, 'x'.repeat(120 * 1024)])));
  expect(await env('large/')).toEqual(refused(2, 'more than 1 MiB'));
});

it.each([
  ['apple/', 6, ''],
  ['app/*', 2, 'not a wildcard'],
  ['""', 2, 'is empty'],
  ['app/ --', 2, 'nothing follows the --'],
  ['-- printenv', 2, 'no prefix precedes the --'],
  ['app/ apple/', 2, 'takes one prefix'],
  ['app/ psql -h db', 2, 'takes one prefix'],
  ['app/ node --version', 2, "unknown option '--version'"],
  ['app/ --json -- true', 2, '--json has no effect with a command'],
  ['app/ --allow PATH,db_host', 2, '--allow DB_HOST has no effect, because that name is not reserved'],
  ['app/ --allow PATH --json', 2, '--allow has no effect with --json'],
  ['app/ --allow LD_*', 2, 'Expected the name of a variable'],
])('refuses env %s', async (line, code, cause) => {
  expect(await env(line)).toEqual(refused(code, cause));
});

/** Moves 5 from the first account to the last whenever a scan has yielded the first. */
async function transferDuringScans(): Promise<void> {
  await setAll({ 'bank/a': '50', 'bank/m': '0', 'bank/n': '0', 'bank/o': '0', 'bank/p': '0', 'bank/z': '50' });
  const scan = Reflect.get(Store.prototype, 'scan');
  async function* interrupted(this: Store, ...given: Parameters<Store['scan']>): AsyncGenerator<{ key: unknown }> {
    for await (const item of scan.apply(this, given)) {
      yield item;
      if (item.key !== 'bank/a') continue;
      await store.txn({
        then: [
          { op: 'increment', key: 'bank/a', by: -5 },
          { op: 'increment', key: 'bank/z', by: 5 },
        ],
      });
    }
  }
  vi.spyOn(Store.prototype, 'scan').mockImplementation(interrupted as never);
}

it('reads one moment although a transaction commits between two pages of every scan', async () => {
  await transferDuringScans();
  expect(JSON.parse((await env('bank/ --json')).stdout)).toMatchObject({ A: '50', Z: '50' });
  expect((await store.get('bank/z'))?.text()).toBe('55');
});
