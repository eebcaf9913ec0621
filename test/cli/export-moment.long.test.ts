/** An export shows one moment, or fails. Transfers between two accounts commit at the worst time: between two reads. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import { Store } from '../../src/client/store.ts';
import { startCluster, type SecureTestCluster } from '../start-cluster.ts';
import { runInProcess } from './in-process.ts';
import type { Finished } from './program.ts';

let cluster: SecureTestCluster;
let store: Store;
let temporary: string;
const tokens = { admin: '', backup: '', reader: '' };
beforeAll(async () => {
  // With two keys in a page, the accounts are in different pages, and a range has more marks than one request takes.
  cluster = await startCluster({ nodes: 1, partitions: 3, secure: true, settings: { limits: { scanKeysMax: 2 } } });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  temporary = join(cluster.dataRoot, 'tmp');
  mkdirSync(temporary);
  writeFileSync(join(cluster.dataRoot, 'ca.pem'), cluster.ca);
  await store.auth.putRole('reader', { read: ['bank/', 'wide/'] });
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
    TMPDIR: temporary,
  };
  return runInProcess([...words, '--timeout', '60s'], { environment, input, cwd: cluster.dataRoot });
}

/** Runs `write` whenever a scan of values has yielded `key`, at most `times` times. */
function afterReading(key: string, write: () => Promise<unknown>, times = Infinity): void {
  const scan = Reflect.get(Store.prototype, 'scan');
  let left = times;
  async function* interrupted(this: Store, ...given: Parameters<Store['scan']>): AsyncGenerator<{ key: unknown }> {
    for await (const item of scan.apply(this, given)) {
      yield item;
      if (item.key === key && 'value' in item && left-- > 0) await write();
    }
  }
  vi.spyOn(Store.prototype, 'scan').mockImplementation(interrupted as never);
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

it.each([
  ['admin', ['bank/']],
  ['admin', ['--prefix', 'bank/a', '--prefix', 'bank/z']],
  ['admin', []],
  ['backup', ['bank/']],
] as const)('the %s token exports %j as one moment, however often it changes', async (role, words) => {
  afterReading('bank/a', transfer);
  const { code, stdout, stderr } = await flotilla(['export', ...words], role);
  expect([code, stderr]).toEqual([0, '']);
  expect(totalOf(stdout)).toBe(100);
  const keys = recordsOf(stdout).map(({ key }) => key);
  expect([keys, keys.includes('other')]).toEqual([keys.toSorted(), words.length === 0]);
});

it('a cut has the same lines as a scan, and does not count as a backup', async () => {
  await store.set('bank/f1', Buffer.of(0, 0xff), { contentType: 'image/png' });
  onTestFinished(() => store.set('bank/f1', '0').then(() => undefined));
  const backup = vi.spyOn(Store.prototype, 'backup');
  const scanned = await flotilla(['export', 'bank/'], 'admin');
  expect(backup, 'a quiet prefix pauses no writes').not.toHaveBeenCalled();
  expect(await flotilla(['export', 'bank/'], 'backup')).toEqual(scanned);
  expect(backup.mock.calls).toEqual([[expect.objectContaining({ confirm: true, credentials: false })]]);
});

it('a cut that breaks off is taken again', async () => {
  const backup = Reflect.get(Store.prototype, 'backup');
  vi.spyOn(Store.prototype, 'backup').mockImplementationOnce(async function* (this: Store, options) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of backup.call(this, options)) chunks.push(chunk);
    yield Buffer.concat(chunks).subarray(0, -10);
  });
  const { code, stdout } = await flotilla(['export', 'bank/'], 'backup');
  expect([code, recordsOf(stdout).length]).toEqual([0, 5]);
});

it('another token reads again after a change', async () => {
  afterReading('bank/a', transfer, 1);
  const { code, stdout } = await flotilla(['export', 'bank/'], 'reader');
  expect([code, totalOf(stdout)]).toEqual([0, 100]);
});

it('another token fails if its range keeps changing, and leaves nothing that imports', async () => {
  afterReading('bank/a', transfer);
  const { code, stdout, stderr } = await flotilla(['export', 'bank/'], 'reader');
  expect([code, stdout]).toEqual([4, expect.not.stringContaining('bank/')]);
  expect(stderr).toMatch(/backup.*--no-atomic/);
  const whole = (await flotilla(['export', 'bank/f'], 'reader')).stdout;
  for (const input of [stdout, stdout + whole, whole + stdout]) {
    expect((await flotilla(['import', '-', '--dry-run'], 'admin', input)).stderr).toContain('truncated');
  }
  expect((await flotilla(['export', 'bank/', '-o', 'torn.jsonl'], 'reader')).code).toBe(4);
  expect(existsSync(join(cluster.dataRoot, 'torn.jsonl'))).toBe(false);
});

it('writes outside the range do not matter', async () => {
  afterReading('bank/a', () => store.set('other', '0'));
  expect((await flotilla(['export', 'bank/'], 'reader')).code).toBe(0);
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

it('checks every page of a long range', async () => {
  await Promise.all(Array.from({ length: 230 }, (_, at) => store.set(`wide/${100 + at}`, '0')));
  afterReading('wide/329', () => store.set('wide/329', '1'), 1);
  const { code, stdout } = await flotilla(['export', 'wide/'], 'reader');
  expect([code, recordsOf(stdout).length, totalOf(stdout)]).toEqual([0, 230, 1]);
  await store.deletePrefix('wide/');
});

it('sorts more than its memory holds on disk, and removes the files', async () => {
  const value = 'v'.repeat(1_000_000);
  const keys = Array.from({ length: 36 }, (_, at) => `large/${10 + at}`);
  await Promise.all(keys.map((key) => store.set(key, value, { ttl: '1h', contentType: 'text/plain' })));
  const { stdout } = await flotilla(['export', 'large/'], 'backup');
  expect(recordsOf(stdout).map((record) => ({ ...record, value: record.value === value }))).toEqual(
    keys.map((key) => ({ key, value: true, contentType: 'text/plain', ttlMs: expect.any(Number) as number })),
  );
  expect(readdirSync(temporary)).toEqual([]);
});
