/** An export or a listing shows one moment, or fails. Transfers between two accounts commit at the worst time: between two reads. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { Snapshot } from '../../src/client/snapshot.ts';
import { Store } from '../../src/client/store.ts';
import { startCluster, type SecureTestCluster } from '../start-cluster.ts';
import { runInProcess } from './in-process.ts';
import type { Finished } from './program.ts';

let cluster: SecureTestCluster;
let store: Store;
const tokens = { admin: '', backup: '', reader: '' };
beforeAll(async () => {
  // With two keys in a page, the accounts are in different pages.
  cluster = await startCluster({ nodes: 1, partitions: 3, secure: true, settings: { limits: { scanKeysMax: 2 } } });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  writeFileSync(join(cluster.dataRoot, 'ca.pem'), cluster.ca);
  await store.auth.putRole('reader', { read: ['bank/', 'vault/'] });
  tokens.admin = cluster.token;
  tokens.backup = (await store.auth.createToken({ name: 'backup', roles: ['backup'] })).token;
  tokens.reader = (await store.auth.createToken({ name: 'reader', roles: ['reader'] })).token;
  await Promise.all(['bank/f1', 'bank/f2', 'bank/f3', 'other'].map((key) => store.set(key, '0')));
});
beforeEach(() => Promise.all(['bank/a', 'bank/z'].map((key) => store.set(key, '50'))));
afterEach(() => vi.restoreAllMocks());
afterAll(async () => {
  await store.close();
  await cluster.close();
});

function flotilla(words: readonly string[], role: keyof typeof tokens, input = ''): Promise<Finished> {
  const environment = {
    FLOTILLA_SERVER: cluster.nodes[0]!.url,
    FLOTILLA_CA: 'ca.pem',
    FLOTILLA_TOKEN: tokens[role],
  };
  return runInProcess([...words, '--timeout', '60s'], { environment, input, cwd: cluster.dataRoot });
}

/** Runs `write` whenever a scan of the store or of a snapshot has yielded `key`, at most `times` times. */
function afterReading(key: string, write: (reader: Store | Snapshot) => Promise<unknown>, times = Infinity): void {
  let left = times;
  for (const prototype of [Store.prototype, Snapshot.prototype] as Store[]) {
    const scan = Reflect.get(prototype, 'scan');
    async function* interrupted(this: Store, ...given: Parameters<Store['scan']>): AsyncGenerator<{ key: unknown }> {
      for await (const item of scan.apply(this, given)) {
        yield item;
        if (item.key === key && left-- > 0) await write(this);
      }
    }
    vi.spyOn(prototype, 'scan').mockImplementation(interrupted as never);
  }
}

async function loseSnapshot(reader: Store | Snapshot): Promise<void> {
  await transfer();
  await (reader as Snapshot).release();
}

function transfer(): Promise<unknown> {
  return store.txn({
    then: [
      { op: 'increment', key: 'bank/a', by: -5 },
      { op: 'increment', key: 'bank/z', by: 5 },
    ],
  });
}

function recordsOf(output: string): { key: string; value: string }[] {
  return (JSON.parse(`[${output.trim().replaceAll('\n', ',')}]`) as { key: string; value: string }[]).slice(1, -1);
}

const totalOf = (output: string): number => recordsOf(output).reduce((sum, { value }) => sum + Number(value), 0);

const uncountedLeases = 'flotilla: Leases are not carried over: omitted any leased keys.\n';

it.each([
  ['admin', ['bank/']],
  ['admin', ['--prefix', 'bank/z', '--prefix', 'bank/a']],
  ['admin', []],
  ['backup', ['bank/']],
  ['backup', []],
  ['reader', ['bank/']],
  ['reader', ['--prefix', 'vault/', '--prefix', 'bank/z', '--prefix', 'bank/a']],
] as const)('the %s token exports %j as one moment, however often it changes', async (role, words) => {
  afterReading('bank/a', transfer);
  const { code, stdout, stderr } = await flotilla(['export', ...words], role);
  expect([code, stderr]).toEqual([0, role === 'backup' ? uncountedLeases : '']);
  expect([totalOf(stdout), (await store.get('bank/z'))?.text()]).toEqual([100, '55']);
  const keys = recordsOf(stdout).map(({ key }) => key);
  expect([keys, keys.includes('other')]).toEqual([keys.toSorted(), words.length === 0]);
});

it('the backup role gets the same lines as a reader, also after a page of only leased keys', async () => {
  await store.set('bank/f1', Buffer.of(0, 0xff), { contentType: 'image/png' });
  onTestFinished(() => store.set('bank/f1', '0').then(() => undefined));
  await using lease = await store.lease({ ttl: '1h' });
  await Promise.all([1, 2, 3, 4].map((at) => store.set(`bank/held${at}`, '0', { lease })));
  const read = await flotilla(['export', 'bank/'], 'reader');
  expect([recordsOf(read.stdout).length, read.stderr]).toEqual([5, expect.stringContaining('omitted 4 leased keys')]);
  expect(await flotilla(['export', 'bank/'], 'backup')).toEqual({ ...read, stderr: uncountedLeases });
});

it('an export into a file starts again if its snapshot is lost', async () => {
  afterReading('bank/a', loseSnapshot, 2);
  const { code, stdout } = await flotilla(['export', 'bank/', '-o', 'again.jsonl'], 'reader');
  expect([code, stdout]).toEqual([0, 'exported 5 keys\n']);
  const records = recordsOf(readFileSync(join(cluster.dataRoot, 'again.jsonl'), 'utf8'));
  expect(records.map(({ value }) => value)).toEqual(['40', '0', '0', '0', '60']);
});

it('an export whose snapshots are all lost fails, and leaves nothing that imports', async () => {
  afterReading('bank/a', loseSnapshot);
  const { code, stdout, stderr } = await flotilla(['export', 'bank/'], 'reader');
  expect([code, stderr]).toEqual([4, expect.stringMatching(/snapshot.*is gone.*--no-atomic/)]);
  const whole = (await flotilla(['export', 'bank/f'], 'reader')).stdout;
  for (const input of [stdout, stdout + whole, whole + stdout]) {
    expect((await flotilla(['import', '-', '--dry-run'], 'admin', input)).stderr).toContain('truncated');
  }
  expect((await flotilla(['export', 'bank/', '-o', 'torn.jsonl'], 'reader')).code).toBe(4);
  expect(readdirSync(cluster.dataRoot).filter((name) => name.includes('torn'))).toEqual([]);
});

it('--no-atomic reads once, whatever changes', async () => {
  afterReading('bank/a', transfer);
  const { code, stdout } = await flotilla(['export', 'bank/', '--no-atomic'], 'reader');
  expect([code, totalOf(stdout)]).toEqual([0, 105]);
});

it.each([
  ['backup', 'Omit --no-atomic'],
  ['reader', 'Use a prefix that it has'],
] as const)('--no-atomic names the remedy for a %s token that may not read the keys', async (role, remedy) => {
  const { code, stderr } = await flotilla(['export', 'other', '--no-atomic'], role);
  expect([code, stderr]).toEqual([6, expect.stringContaining(remedy)]);
});

it.each([
  [[], '50'],
  [['--consistency', 'latest'], '55'],
])('scan %j shows the last account with %s', async (flags, value) => {
  afterReading('bank/a', transfer);
  const { stdout } = await flotilla(['scan', 'bank/', '--values', ...flags], 'reader');
  expect(stdout).toBe(`bank/a\t50\nbank/f1\t0\nbank/f2\t0\nbank/f3\t0\nbank/z\t${value}\n`);
});

it('the pages of scan --marks show one moment, and their marks notice a change since then', async () => {
  // The command reads 1,000 keys in each call of `page`.
  const fillers = Array.from({ length: 1000 }, (_, at) => ({ op: 'put', key: `bank/m${at}`, value: '0' }) as const);
  const wide = await startCluster({ nodes: 1, partitions: 3 });
  onTestFinished(() => wide.close());
  await using writer = connect(wide.nodes[0]!.url, { timeoutMs: 60_000 });
  await writer.txn({ then: fillers });
  await writer.set('bank/z', 'before');
  for (const prototype of [Store.prototype, Snapshot.prototype] as Store[]) {
    const page = Reflect.get(prototype, 'page');
    vi.spyOn(prototype, 'page').mockImplementationOnce(async function (this: Store, ...given) {
      return page.apply(this, given).finally(() => writer.set('bank/z', 'after'));
    });
  }
  const words = ['scan', 'bank/', '--values', '--marks', '--timeout', '60s', '--server', wide.nodes[0]!.url];
  const [last, marks] = (await runInProcess(words)).stdout.trim().split('\n').slice(-2);
  expect(last).toBe('bank/z\tbefore');
  expect((await writer.txn(JSON.parse(marks!) as { ranges: string[] })).succeeded).toBe(false);
});
