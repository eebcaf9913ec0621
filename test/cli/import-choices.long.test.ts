/** What `flotilla import` does when a choice is missing, when time has passed, and when others write meanwhile. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { writeBackup } from '../../src/api/backup/writer.ts';
import { confirm } from '../../src/cli/terminal/confirmation.ts';
import { connect } from '../../src/client/connect.ts';
import { Store } from '../../src/client/store.ts';
import { startCluster, type TestCluster } from '../start-cluster.ts';
import { runInProcess } from './in-process.ts';
import type { Finished } from './program.ts';

vi.mock(import('../../src/cli/terminal/confirmation.ts'), async (original) => ({
  ...(await original()),
  canAsk: () => true,
  confirm: vi.fn(),
}));

let cluster: TestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 2 });
  store = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
});
beforeEach(() => store.deletePrefix('a/'));
afterAll(async () => {
  await store.close();
  await cluster.close();
});

function flotilla(words: readonly string[], input: string | Uint8Array = ''): Promise<Finished> {
  const environment = { FLOTILLA_SERVER: cluster.nodes[0]!.url };
  return runInProcess([words[0]!, '--timeout', '60s', ...words.slice(1)], {
    environment,
    input,
    cwd: cluster.dataRoot,
  });
}

const lines = (...records: readonly object[]): string => records.map((one) => `${JSON.stringify(one)}\n`).join('');
const hourMs = 3_600_000;

async function stored(): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for await (const { keyText, value } of store.scan()) values[keyText] = Buffer.from(value).toString();
  return values;
}

async function hoursLeft(key: string): Promise<number> {
  return Math.round(((await store.get(key))!.expiresAt!.getTime() - Date.now()) / hourMs);
}

function answerAfter(meanwhile: () => unknown): void {
  vi.mocked(confirm).mockImplementationOnce(async () => {
    await meanwhile();
    return true;
  });
}

describe('--prune beside a writer', () => {
  const words = ['import', '-', '--prefix', 'a/', '--prune'];
  const input = lines({ key: 'a/imported', value: 'file' });
  const write = (): Promise<unknown> => Promise.all(['a/rewritten', 'a/new'].map((key) => store.set(key, 'new')));
  beforeEach(() => Promise.all(['a/shown', 'a/rewritten'].map((key) => store.set(key, 'old'))));

  it('keeps what is written during the question, and exits with 4', async () => {
    answerAfter(write);
    const { code, stdout, stderr } = await flotilla(words, input);
    expect(await stored()).toEqual({ 'a/imported': 'file', 'a/new': 'new', 'a/rewritten': 'new' });
    expect([code, stdout]).toEqual([4, 'imported 1 key: 1 new, 0 replaced; deleted 1\n']);
    expect(stderr).toContain('Stop the writers');
  });

  it('exits with 0 if --keep-changed has asked for that', async () => {
    answerAfter(write);
    const { code, stdout } = await flotilla([...words, '--keep-changed', '--json'], input);
    expect([code, JSON.parse(stdout)]).toEqual([0, expect.objectContaining({ deleted: 1, kept: 2 })]);
  });

  it('deletes a rewritten key with --yes', async () => {
    // The import writes its own key after the count, and before the deletes.
    const set = Reflect.get(Store.prototype, 'set');
    const spy = vi.spyOn(Store.prototype, 'set').mockImplementation(async function (this: Store, ...given) {
      if (given[2]?.ifMatch === undefined) await set.call(store, 'a/rewritten', 'new');
      return set.apply(this, given);
    });
    onTestFinished(() => spy.mockRestore());
    expect((await flotilla([...words, '--yes'], input)).code).toBe(0);
    expect(await stored()).toEqual({ 'a/imported': 'file' });
  });
});

describe('a scope that may be a mistake', () => {
  const input = lines({ key: 'a/1/key', value: 'file' }, { key: 'a/2/key', value: 'file' });

  it.each([
    [['import', '-', '--prefix', ''], '--prefix is empty'],
    [['import', '-', '--prefix', '', '--prefix', 'a/1/'], '--prefix is empty'],
    [['import', '-', '--prefix', '', '--into', 'a/copy/'], '--prefix is empty'],
    [['import', '-', '--into', ''], 'is empty'],
    [['import', '-', '--prefix', 'a/1/', '--into', ''], '--strip-prefix'],
    [['import', '-', '--prefix', '--dry-run', '--prefix', 'a/1/'], 'followed by the option --dry-run'],
    [['import', '-', '--prefix', 'a/1/', '--prefix', 'a/2/', '--prune', '--yes'], 'once for each prefix'],
    [['import', '-', '--prefix', 'a/1/', '--prefix', 'a/2/', '--into', 'a/3/'], 'once for each prefix'],
    [['import', '-', '--prefix', 'a/1/', '--prefix', 'a/typo/'], 'No key in it has the prefix "a/typo/"'],
    [['import', '-', '--strip-prefix'], '--strip-prefix needs a --prefix'],
    [['import', '-', '--prefix', 'a/1/', '--strip-prefix', '--prune', '--yes'], 'cannot be used with'],
    [['export', ''], 'is empty'],
    [['export', '--prefix', ''], 'is empty'],
    [['export', '--prefix', '', '--prefix', 'a/1/'], 'is empty'],
    [['export', '--prefix', '--prefix', 'a/1/'], '--prefix needs a value'],
    [['export', 'a/2/', '--prefix', 'a/1/', '--prefix'], 'not both'],
    [['export', '--prefix', 'a/1/', '--prefix', 'a/*'], 'not a wildcard'],
    [['export', '--output', ''], '--output is empty'],
    [['export', '--output', '--json'], 'followed by the option --json'],
  ])('%j is refused', async (words, cause) => {
    await store.set('a/1/key', 'live');
    const { code, stdout, stderr } = await flotilla(words, input);
    expect([code, stdout, await stored()]).toEqual([2, '', { 'a/1/key': 'live' }]);
    expect(stderr).toContain(cause);
  });

  it('takes the same prefix twice as one', async () => {
    const { code } = await flotilla(['import', '-', '--prefix', 'a/1/', '--prefix', 'a/1/', '--prune', '-y'], input);
    expect([code, await stored()]).toEqual([0, { 'a/1/key': 'file' }]);
  });

  it('removes the prefix with --strip-prefix', async () => {
    const words = ['import', '-', '--prefix', 'tenant/', '--strip-prefix'];
    const { code } = await flotilla(words, lines({ key: 'tenant/a/key', value: 'file' }));
    expect([code, await stored()]).toEqual([0, { 'a/key': 'file' }]);
  });
});

describe('a backup', () => {
  /** `a/short` had one hour left, and `a/long` five. */
  function backupOfAge(ageMs: number): Promise<Buffer> {
    const cut = { id: '0'.repeat(32), clusterId: 'c', createdAt: new Date(Date.now() - ageMs).toISOString() };
    const header = { ...cut, generation: 1, revisions: [1], keysMax: 3, bytesMax: 100 };
    const records = Object.entries({ 'a/short': 1, 'a/long': 5, 'a/plain': 0 }).map(([key, hours]) => ({
      key: Buffer.from(key),
      value: Buffer.from('file'),
      contentType: '',
      ttlMs: hours * hourMs,
    }));
    return buffer(writeBackup({ header, batches: [records] }));
  }
  const words = ['import', '-', '--prefix', 'a/'];

  it('counts the time since it was taken', async () => {
    const { stdout } = await flotilla(words, await backupOfAge(2 * hourMs));
    expect(stdout).toBe('imported 2 keys: 2 new, 0 replaced; skipped 1 expired\n');
    expect([await store.has('a/short'), await hoursLeft('a/long')]).toEqual([false, 3]);
  });

  it('gives each key the TTL that it had left with --pause-ttls', async () => {
    await flotilla([...words, '--pause-ttls'], await backupOfAge(2 * hourMs));
    expect([await hoursLeft('a/short'), await hoursLeft('a/long')]).toEqual([1, 5]);
  });

  it('is refused if the clock is behind it, unless TTLs pause', async () => {
    const backup = await backupOfAge(-2 * hourMs);
    expect([(await flotilla(words, backup)).code, await stored()]).toEqual([2, {}]);
    expect((await flotilla([...words, '--pause-ttls'], backup)).code).toBe(0);
  });

  it('leaves a live key whose record has expired, which --prune deletes', async () => {
    const backup = await backupOfAge(2 * hourMs);
    await store.set('a/short', 'live');
    await flotilla(words, backup);
    expect(await stored()).toMatchObject({ 'a/short': 'live' });
    expect((await flotilla([...words, '--prune', '--dry-run'], backup)).stdout).toContain('would delete 1');
    expect((await flotilla([...words, '--prune', '--yes'], backup)).stdout).toContain('1 expired; deleted 1');
    expect(await stored()).toEqual({ 'a/long': 'file', 'a/plain': 'file' });
  });

  it('prunes a key whose record expires during the question', async () => {
    await store.set('a/short', 'live');
    onTestFinished(() => void vi.useRealTimers());
    answerAfter(() => vi.setSystemTime(Date.now() + 2 * hourMs));
    const { code, stdout } = await flotilla([...words, '--prune'], await backupOfAge(0));
    expect([code, stdout]).toEqual([0, 'imported 2 keys: 2 new, 0 replaced; skipped 1 expired; deleted 1\n']);
    expect(await store.has('a/short')).toBe(false);
  });
});

it('the TTLs of an export pause', async () => {
  await store.set('a/session', 'v', { ttl: '1h' });
  const { stdout } = await flotilla(['export', 'a/']);
  await store.delete('a/session');
  onTestFinished(() => void vi.useRealTimers());
  vi.setSystemTime(Date.now() + 2 * hourMs);
  expect((await flotilla(['import', '-'], stdout)).stdout).toBe('imported 1 key: 1 new, 0 replaced\n');
});

describe('leased keys of etcd', () => {
  const kv = (key: string, lease: number): object => ({ key: btoa(key), value: btoa('v'), mod_revision: 2, lease });
  const dump = JSON.stringify({ header: { revision: 2 }, kvs: [kv('a/plain', 0), kv('a/service/1', 7)], count: 2 });
  beforeAll(() => writeFileSync(join(cluster.dataRoot, 'etcd.json'), dump));

  it.each([[[]], [['--dry-run']], [['--skip-leased', '--keep-leased']]])('are refused with %j', async (words) => {
    const { code, stderr } = await flotilla(['import', 'etcd.json', ...words]);
    expect([code, await stored()]).toEqual([2, {}]);
    expect(stderr).toMatch(/--skip-leased.*--keep-leased|--keep-leased.*--skip-leased/);
  });

  it.each([
    [['--skip-leased'], ['a/plain']],
    [['--keep-leased'], ['a/plain', 'a/service/1']],
    [['--prefix', 'a/plain'], ['a/plain']],
  ])('need no more than %j', async (words, keys) => {
    expect(await flotilla(['import', 'etcd.json', ...words])).toMatchObject({ code: 0, stderr: '' });
    expect(Object.keys(await stored())).toEqual(keys);
  });
});
