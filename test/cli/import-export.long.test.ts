/** `flotilla export` and `flotilla import` against real nodes, with TLS and tokens. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { writeBackup } from '../../src/api/backup/writer.ts';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../start-cluster.ts';
import { TestArchive } from '../archive/fake-cluster.ts';
import { ok, refusal, startStub, type Script } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';
import { run, type Finished } from './program.ts';

let cluster: SecureTestCluster;
let store: Store;
let scratch: string;
beforeAll(async () => {
  const settings = { limits: { valueBytesMax: 100_000, keyBytesMax: 200 } };
  cluster = await startCluster({ nodes: 3, partitions: 3, secure: true, settings });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  scratch = join(cluster.dataRoot, 'scratch');
  mkdirSync(join(scratch, 'tmp'), { recursive: true });
  writeFileSync(join(scratch, 'ca.pem'), cluster.ca);
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

function flotilla(words: readonly string[], input: string | Uint8Array = '', token = cluster.token): Promise<Finished> {
  const environment = {
    FLOTILLA_SERVER: cluster.nodes[0]!.url,
    FLOTILLA_CA: 'ca.pem',
    FLOTILLA_TOKEN: token,
    TMPDIR: join(scratch, 'tmp'),
  };
  return runInProcess([...words, '--timeout', '60s'], { environment, input, cwd: scratch });
}

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../libraries/import-export/fixtures/${name}`, import.meta.url));
const lines = (...records: readonly object[]): string => records.map((one) => `${JSON.stringify(one)}\n`).join('');
const text = async (key: string): Promise<string | undefined> => (await store.get(key))?.text();

async function keysWith(prefix: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const { keyText } of store.scan(prefix, { keysOnly: true })) keys.push(keyText);
  return keys;
}

async function stubbed(script: Script, words: readonly string[], input = ''): Promise<Finished> {
  const stub = await startStub(script);
  onTestFinished(() => stub.close());
  return run([...words, '--server', stub.url], { input, cwd: scratch });
}

describe('export, then import', () => {
  it('restores binary keys and values, empty values, content types and TTLs', async () => {
    const entries = [
      [Buffer.from('all/\xff\0', 'latin1'), Buffer.of(0, 0xfe), 'image/png'],
      [Buffer.from('all/../empty'), Buffer.alloc(0), 'application/octet-stream'],
      [Buffer.from('all/large'), Buffer.alloc(100_000, 0xab), 'application/x-large'],
      [Buffer.from('all/text\n🚢'), Buffer.from('\ufeffZoë\r\n'), 'text/plain; charset=utf-8'],
    ] as const;
    for (const [key, value, contentType] of entries) await store.set(key, value, { contentType });
    await store.set('all/session', 'x', { ttl: '1h' });
    await store.set('allow', 'outside the prefix');
    expect(await flotilla(['export', 'all/', '-o', 'all.jsonl'])).toMatchObject({ stdout: 'exported 5 keys\n' });
    expect(statSync(join(scratch, 'all.jsonl')).mode & 0o777).toBe(0o600);
    await store.deletePrefix('all/');

    const imported = await flotilla(['import', 'all.jsonl']);
    expect(imported).toEqual({ code: 0, stdout: 'imported 5 keys: 5 new, 0 replaced\n', stderr: '' });
    for (const [key, value, contentType] of entries) {
      expect(await store.get(key)).toMatchObject({ value, contentType, expiresAt: undefined });
    }
    const remainingMs = (await store.get('all/session'))!.expiresAt!.getTime() - Date.now();
    expect(Math.round(remainingMs / 3_600_000)).toBe(1);
  });

  it('handles more keys than a page or a wave holds, through pipes', async () => {
    const records = Array.from({ length: 2500 }, (_, at) => ({ key: `many/${1000 + at}`, value: `${at}` }));
    expect((await flotilla(['import', '-'], lines(...records))).stdout).toMatch(/^imported 2,500 keys/);
    expect((await flotilla(['export', 'many/'])).stdout).toBe(
      lines({ format: 'flotilla-export', version: 1 }, ...records, { end: true, keys: 2500 }),
    );
    expect(readdirSync(join(scratch, 'tmp'))).toEqual([]);
  });
});

describe('import', () => {
  it('changes nothing in a dry run, keeps keys with --if-absent, and otherwise lets the last record win', async () => {
    const { etag } = await store.set('mode/old', 'kept');
    const input = lines({ key: 'mode/old', value: 'replaced' }, { key: 'mode/new', value: 'first' });
    const dry = await flotilla(['import', '-', '--dry-run'], input);
    expect(dry.stdout).toBe('would import 2 keys: 1 new, 1 replaced\n');
    expect(await keysWith('mode/')).toEqual(['mode/old']);

    const twice = input + lines({ key: 'mode/new', value: 'last' });
    const absent = await flotilla(['import', '-', '--if-absent', '--json'], twice);
    expect(JSON.parse(absent.stdout)).toMatchObject({ format: 'flotilla', created: 1, replaced: 0, existing: 2 });
    expect([(await store.get('mode/old'))?.etag, await text('mode/new')]).toEqual([etag, 'first']);
    await flotilla(['import', '-'], twice);
    expect([await text('mode/old'), await text('mode/new')]).toEqual(['replaced', 'last']);
  });

  it("names each bad record from a pipe, also by the cluster's own limits, and writes nothing", async () => {
    const input = lines(
      { key: 'bad/good', value: 'x'.repeat(100_000) },
      { key: 'bad/value', value: 'x'.repeat(100_001) },
      { key: 'bad/field', value: '', '\x1b[2J': 1 },
      { key: `bad/${'k'.repeat(197)}`, value: '' },
      { key: 'bad/type', value: '', contentType: 't'.repeat(256) },
      { key: 'bad/huge', value: 'x'.repeat(3_000_000) },
    );
    const { code, stdout, stderr } = await flotilla(['import', '-'], input);
    expect([code, stdout]).toEqual([2, '']);
    expect(stderr.match(/(?<=^flotilla: standard input, line )\d/gm)).toEqual(['2', '3', '4', '5', '6']);
    expect(stderr).toMatch(/line 2: "bad\/value" .*at most 100000 bytes.*Nothing was imported\.\n$/s);
    expect(stderr).not.toContain('\x1b');
    expect(await keysWith('bad/')).toEqual([]);
  });

  it("checks every key against the token's grants first, and needs no read access", async () => {
    await store.auth.putRole('loader', { write: ['mine/'] });
    const { token } = await store.auth.createToken({ name: 'loader', roles: ['loader'] });
    const mine = lines({ key: 'mine/a', value: '1' });
    const importAs = (input: string): Promise<Finished> => flotilla(['import', '-'], input, token);
    const refused = await importAs(mine + lines({ key: 'yours/a', value: '1' }));
    expect(refused.stderr).toContain('line 2: The token may not write the key "yours/a".');
    const tooLarge = await importAs(mine + lines({ key: 'mine/b', value: 'x'.repeat(100_001) }));
    expect(tooLarge.stderr).toMatch(/line 2: .* limits/);
    expect(await keysWith('mine/')).toEqual([]);
    expect((await importAs(mine)).code).toBe(0);
  });

  it('says what etcd and Consul had that is not carried over', async () => {
    const skipping = await flotilla(['import', fixture('etcd.json'), '--skip-leased']);
    expect(skipping).toEqual({ code: 0, stdout: 'imported 5 keys: 5 new, 0 replaced; skipped 1 leased\n', stderr: '' });
    expect(await text('/service/web-1')).toBeUndefined();
    expect((await flotilla(['import', fixture('etcd.json'), '--keep-leased'])).code).toBe(0);
    expect((await flotilla(['import', fixture('consul.json')])).stderr).toMatch(/Flags are not carried over: 1 key/);
    expect(await Promise.all(['/service/web-1', 'app/folder/'].map(text))).toEqual(['10.0.0.1', '']);
  });

  it('keeps the expiry times of scan --json, and skips keys that have expired', async () => {
    const [past, future] = [new Date(Date.now() - 1000), new Date(Date.now() + 86_400_000)];
    const input = lines({ key: 'at/1', value: '', expiresAt: past }, { key: 'at/2', value: '', expiresAt: future });
    expect((await flotilla(['import', '-'], input)).stdout).toMatch(/1 new, 0 replaced; skipped 1 expired/);
    expect(await keysWith('at/')).toEqual(['at/2']);
    expect(Math.abs((await store.get('at/2'))!.expiresAt!.getTime() - future.getTime())).toBeLessThan(120_000);
  });

  it('reads a backup, unless it was altered', async () => {
    const cut = { id: '0'.repeat(32), clusterId: 'c', createdAt: new Date().toISOString() };
    const header = { ...cut, generation: 1, revisions: [1], keysMax: 1, bytesMax: 8 };
    const record = { key: Buffer.from('saved'), value: Buffer.from('abc'), contentType: 'a/b', ttlMs: 0 };
    const backup = await buffer(writeBackup({ header, batches: [[record]] }));
    const altered = await flotilla(['import', '-'], gunzipSync(backup).toString().replace('a/b', 'a/c'));
    expect([altered.code, await text('saved')]).toEqual([2, undefined]);
    expect(altered.stderr).toContain('checksum');
    expect((await flotilla(['import', '-'], backup)).stderr).toContain('"flotilla restore"');
    expect(await store.get('saved')).toMatchObject({ value: Buffer.from('abc'), contentType: 'a/b' });
  });

  it('names a file that it cannot read, and refuses empty input', async () => {
    const missing = { code: 2, stderr: 'flotilla: missing.json: Cannot read it: it does not exist.\n' };
    expect(await flotilla(['import', 'missing.json'])).toMatchObject(missing);
    expect((await flotilla(['import', '-'], '\n')).stderr).toContain('The input is empty');
  });

  it('reports its progress when the cluster fails', async () => {
    const script: Script = ({ method, headers }) => {
      if (method !== 'PUT') return ok({ id: null, name: 'anonymous', roles: [], read: [], write: [], required: false });
      return refusal(headers['if-match'] === undefined ? 'disk_full' : 'precondition_failed');
    };
    const { code, stderr } = await stubbed(script, ['import', '-'], lines({ key: 'k', value: 'v' }));
    expect(code).toBe(5);
    expect(stderr).toMatch(/stopped after writing at least 0 of 1 key\. It is safe to run it again.*disk_full/s);
  });
});

describe('export', () => {
  const item = (key: string): object => ({ key, value: 'v', revision: 1, etag: '"1-1"' });

  it('omits leased keys, whichever node leads their partition, and says so', async () => {
    const granted = await cluster.request('POST', '/v1/leases', { body: JSON.stringify({ ttl: '1h' }) });
    const { id } = granted.json() as { id: string };
    for (const name of 'abcdefghij') await cluster.request('PUT', `/v1/kv/held/${name}?lease=${id}`, { body: 'v' });
    await store.set('held/c', 'detached');
    const { stdout, stderr } = await flotilla(['export', 'held/']);
    expect(stdout).toContain(lines({ key: 'held/c', value: 'detached' }, { end: true, keys: 1 }));
    expect(stderr).toBe('flotilla: Leases are not carried over: omitted 9 leased keys.\n');
  });

  it('leaves an existing file alone when it fails', async () => {
    writeFileSync(join(scratch, 'kept.jsonl'), 'earlier');
    const script: Script = ({ url }) =>
      url.searchParams.has('cursor') ? refusal('forbidden') : ok({ items: [item('a')], cursor: 'c' });
    expect((await stubbed(script, ['export', '--no-atomic', '--output', 'kept.jsonl'])).code).toBe(6);
    expect(readFileSync(join(scratch, 'kept.jsonl'), 'utf8')).toBe('earlier');
    expect((await stubbed(script, ['export', '--no-atomic'])).stdout).not.toContain('"end"');
  });
});

describe('one prefix', () => {
  const file = lines(...['part/a', 'part/b', 'party', 'other'].map((key) => ({ key, value: 'old' })));

  it('is taken alone, also into another prefix and by a token that covers only that', async () => {
    await store.auth.putRole('copies', { write: ['copy/'] });
    const { token } = await store.auth.createToken({ name: 'copies', roles: ['copies'] });
    const words = ['import', '-', '--prefix', 'part/', '--into', 'copy/'];
    expect(await flotilla(words, file, token)).toEqual({
      code: 0,
      stdout: 'imported 2 keys: 2 new, 0 replaced\n',
      stderr: '',
    });
    expect([await keysWith('copy/'), await keysWith('part'), await keysWith('other')]).toEqual([
      ['copy/a', 'copy/b'],
      [],
      [],
    ]);
    expect((await flotilla([...words, '--prune', '--yes'], file, token)).code).toBe(2);
    const stripped = await flotilla(['import', '-', '--prefix', 'party', '--strip-prefix'], file);
    expect(stripped.stderr).toContain('the key "party" is empty');
  });

  it('is pruned only with a whole input that matches it, and after an answer', async () => {
    const surplus = Array.from({ length: 2500 }, (_, at) => `pruned/${at}`);
    await Promise.all([...surplus, 'pruned/a', 'pruned'].map((key) => store.set(key, 'new')));
    const words = ['import', '-', '--prefix', 'part/', '--into', 'pruned/', '--prune'];
    const refusals = [
      [words, file, 'Pass --yes'],
      [[...words, '--yes'], lines({ format: 'flotilla-export', version: 1 }) + file, 'truncated'],
      [[...words, '--yes'], `${file}{"key":"elsewhere"}\n`, 'no "value"'],
      [[...words.with(3, 'prat/'), '--yes'], file, 'No key in it has the prefix'],
      [[...words.with(5, ''), '--yes'], file, 'empty'],
      [['import', '-', '--prune', '--yes'], file, '--prune needs a --prefix'],
      [[...words, '--yes', '--allow-partial'], file, 'cannot be used with'],
    ] as const;
    for (const [given, input, message] of refusals) {
      expect(await flotilla(given, input)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(message) as string,
      });
    }
    expect((await flotilla([...words, '--dry-run'], file)).stdout).toContain('would delete 2,500');
    expect([await store.count('pruned/'), await text('pruned/a')]).toEqual([2501, 'new']);
    expect(JSON.parse((await flotilla([...words, '--yes', '--json'], file)).stdout)).toMatchObject({
      created: 1,
      replaced: 1,
      deleted: 2500,
    });
    expect(await keysWith('pruned')).toEqual(['pruned', 'pruned/a', 'pruned/b']);
  });
});

describe('several prefixes', () => {
  const prefixes = (...texts: string[]): string[] => texts.flatMap((prefix) => ['--prefix', prefix]);

  it('are all exported, in key order and each key once', async () => {
    for (const key of ['out/a/1', 'out/b/1', 'out/c/1']) await store.set(key, 'v');
    const { stdout, stderr } = await flotilla(['export', ...prefixes('out/c/', 'out/a/1', 'out/a/', 'out/c/')]);
    expect([stdout.match(/out\/[^"]*/g), stderr]).toEqual([['out/a/1', 'out/c/1'], '']);
  });

  it('are all imported from an archive', async () => {
    const archive = new TestArchive();
    await archive.pointWith({ 'in/user/1': 'v', 'in/other/1': 'v' });
    await archive.pointWith({ 'in/order/1': 'v', 'in/user/2': 'v' });
    const words = ['import', archive.directory, ...prefixes('in/user/', 'in/user/1', 'in/order/')];
    const { code, stdout } = await flotilla(words);
    expect([code, stdout]).toEqual([0, 'imported 3 keys: 3 new, 0 replaced\n']);
    expect(await keysWith('in/')).toEqual(['in/order/1', 'in/user/1', 'in/user/2']);
  });
});
