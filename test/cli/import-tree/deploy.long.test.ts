/** `flotilla import PATH --into PREFIX` as a deployment, against real nodes. */
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { canAsk, confirm } from '../../../src/cli/terminal/confirmation.ts';
import { connect } from '../../../src/client/connect.ts';
import { Store } from '../../../src/client/store.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { encodings, refusedEncodings } from '../encodings.ts';
import { runInProcess } from '../in-process.ts';
import { run, type Finished } from '../program.ts';

vi.mock(import('../../../src/cli/terminal/confirmation.ts'), async (original) => ({
  ...(await original()),
  canAsk: vi.fn(() => false),
  confirm: vi.fn(),
}));

type Files = Readonly<Record<string, string | Buffer>>;

let cluster: SecureTestCluster;
let store: Store;
let cwd: string;

async function start(partitions: number): Promise<void> {
  const settings = { limits: { valueBytesMax: 100_000, commandBytesMax: 400_000 } };
  cluster = await startCluster({ nodes: 1, partitions, secure: true, settings });
  store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: cluster.token, timeoutMs: 60_000 });
  writeFileSync(join(cluster.dataRoot, 'ca.pem'), cluster.ca);
}

function useCluster(partitions: number): void {
  beforeAll(() => start(partitions));
  beforeEach(async () => {
    cwd = mkdtempSync(join(cluster.dataRoot, 'case-'));
    await store.deletePrefix('app');
  });
  afterAll(async () => {
    await store.close();
    await cluster.close();
  });
}

function write(files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), content);
  }
}

function flotilla(words: string, { input = '', token = cluster.token } = {}): Promise<Finished> {
  const environment = { FLOTILLA_SERVER: cluster.nodes[0]!.url, FLOTILLA_CA: '../ca.pem', FLOTILLA_TOKEN: token };
  return runInProcess(['import', ...words.split(' '), '--timeout', '60s'], { environment, input, cwd });
}

function deploy(tree: object, flags = '', token = cluster.token): Promise<Finished> {
  return flotilla(`- --into app/ ${flags}`.trim(), { input: JSON.stringify(tree), token });
}

async function stored(): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for await (const { keyText, value } of store.scan('app')) values[keyText] = Buffer.from(value).toString();
  return values;
}

function text(part: string | RegExp): unknown {
  return typeof part === 'string' ? expect.stringContaining(part) : expect.stringMatching(part);
}

function numbered(count: number, value: string): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, value]));
}

/** Runs `interfere` before each transaction of the command, and returns the number of operations in each. */
function beforeEachCommit(interfere: (commit: number) => unknown): number[] {
  const sizes: number[] = [];
  const txn = Reflect.get(Store.prototype, 'txn');
  const spy = vi.spyOn(Store.prototype, 'txn').mockImplementation(async function (this: Store, ...given) {
    await interfere(sizes.push(given[0].then?.length ?? 0));
    return txn.apply(this, given);
  });
  onTestFinished(() => spy.mockRestore());
  return sizes;
}

describe.each([1, 4])('with %i partitions, a deployment', (partitions) => {
  useCluster(partitions);
  const before = { same: '1', db: { host: 'old' }, gone: 'secret' };
  const after = { same: '1', db: { host: 'new' }, list: [1] };
  const storedBefore = { 'app/same': '1', 'app/db/host': 'old', 'app/gone': 'secret' };
  beforeEach(() => deploy(before));

  it('shows its changes in a dry run, and values only on request', async () => {
    const summary = 'would create 1, change 1, delete 1; 1 unchanged\n';
    expect(await deploy(after, '--prune --dry-run')).toEqual({
      code: 0,
      stdout: `change app/db/host\ndelete app/gone\ncreate app/list\n${summary}`,
      stderr: '',
    });
    expect((await deploy(after, '--prune --dry-run --values')).stdout).toBe(
      `change app/db/host: "old" -> "new"\ndelete app/gone: "secret"\ncreate app/list: "[1]"\n${summary}`,
    );
    expect(await stored()).toEqual(storedBefore);
  });

  it('writes nothing in a dry run whose first key is new', async () => {
    expect(await deploy({ added: '1', same: '2' }, '--dry-run')).toMatchObject({ code: 0, stderr: '' });
    expect(await stored()).toEqual(storedBefore);
  });

  it('commits one transaction, without the equal keys and those of other prefixes', async () => {
    await store.set('app2/other', 'x');
    const { etag } = (await store.get('app/same'))!;
    const sizes = beforeEachCommit(() => undefined);
    const { code, stdout } = await deploy(after, '--prune --yes --json');
    expect([code, sizes]).toEqual([0, [3]]);
    expect(JSON.parse(stdout)).toEqual({
      ...{ format: 'json', dryRun: false, created: 1, changed: 1, deleted: 1, unchanged: 1, existing: 0, spared: 0 },
      changes: [
        { action: 'change', key: 'app/db/host' },
        { action: 'delete', key: 'app/gone' },
        { action: 'create', key: 'app/list' },
      ],
    });
    expect(await stored()).toEqual({ 'app/same': '1', 'app/db/host': 'new', 'app/list': '[1]', 'app2/other': 'x' });
    expect(await store.get('app/same')).toMatchObject({ etag });
    expect(await store.get('app/list')).toMatchObject({ contentType: 'application/json' });
  });

  it.each(['app/same', 'app/db/host', 'app/gone', 'app/list', 'app/added'])(
    'changes nothing if %s is written after the comparison',
    async (key) => {
      beforeEachCommit((commit) => commit === 1 && store.set(key, 'theirs'));
      const { code, stdout, stderr } = await deploy(after, '--prune --yes');
      expect([code, stdout, await stored()]).toEqual([4, '', { ...storedBefore, [key]: 'theirs' }]);
      expect(stderr).toContain('written after the comparison');
    },
  );

  it('compares again after a write that does not concern it, but not for ever', async () => {
    let writes = 1;
    beforeEachCommit((commit) => commit <= writes && store.set('app/other', String(commit)));
    expect((await deploy(after)).code).toBe(0);
    writes = Infinity;
    expect(await deploy(before)).toMatchObject({ code: 4, stderr: text('kept changing') });
    expect(await stored()).toMatchObject({ 'app/db/host': 'new' });
  });

  it.each([
    ['changes', numbered(1001, 'v')],
    ['bytes', numbered(12, 'v'.repeat(90_000))],
  ])('with too many %s for a transaction needs --no-atomic', async (_, tree) => {
    const refusal = { code: 2, stderr: text(/does not fit in one transaction.*--no-atomic/) };
    expect(await deploy(tree, '--dry-run')).toMatchObject(refusal);
    expect(await deploy(tree)).toMatchObject(refusal);
    expect(await stored()).toEqual(storedBefore);
    expect((await deploy(tree, '--no-atomic --prune --yes')).code).toBe(0);
    expect(await store.count('app/')).toBe(Object.keys(tree).length);
  });

  it('takes 1,000 changes in one transaction, however many keys are equal', async () => {
    expect((await deploy(numbered(1000, 'v'))).code).toBe(0);
    expect((await deploy(numbered(1500, 'v'))).stdout).toContain('created 500, changed 0, deleted 0; 1,000 unchanged');
  });

  it('in parts deletes last, and stops at a key that was written after the comparison', async () => {
    beforeEachCommit((commit) => commit === 2 && store.set('app/gone', 'theirs'));
    const { code, stderr } = await deploy(numbered(1000, 'v'), '--no-atomic --prune --yes');
    expect([code, await store.count('app/')]).toEqual([4, 1003]);
    expect(stderr).toContain('stopped after at least 1,000 of 1,003 changes');
  });
});

describe('a deployment', () => {
  useCluster(2);

  it('asks before it deletes, and needs --yes without a terminal', async () => {
    expect((await deploy({ a: 1, b: 2 }, '--prune')).code).toBe(0);
    expect(await deploy({ a: 2 }, '--prune')).toMatchObject({
      code: 2,
      stderr: text(/app\/b.*--yes/s),
    });
    for (const answer of [false, true]) {
      expect(await stored()).toEqual({ 'app/a': '1', 'app/b': '2' });
      vi.mocked(canAsk).mockReturnValueOnce(true);
      vi.mocked(confirm).mockResolvedValueOnce(answer);
      await deploy({ a: 2 }, '--prune');
    }
    expect(await stored()).toEqual({ 'app/a': '2' });
  });

  it('removes the TTL of its keys, spares leased keys, and refuses to replace one', async () => {
    const lease = await store.lease({ ttl: '1h' });
    onTestFinished(() => lease.revoke().then(() => undefined));
    await store.set('app/lock', 'held', { lease });
    await store.set('app/a', '1', { ttl: '1h' });
    expect(await deploy({ a: 1, lock: 'held' })).toMatchObject({ code: 4, stderr: text('lease') });
    expect((await deploy({ a: 1 }, '--prune --yes')).stdout).toBe(
      'change app/a (removes its TTL)\ncreated 0, changed 1, deleted 0; 0 unchanged; spared 1 leased\n',
    );
    expect([(await store.get('app/a'))!.expiresAt, await store.has('app/lock')]).toEqual([undefined, true]);
  });

  it('only creates keys with --if-absent', async () => {
    await store.set('app/a', 'theirs');
    expect((await deploy({ a: 1, b: 2 }, '--if-absent')).stdout).toContain('skipped 1 existing');
    expect(await stored()).toEqual({ 'app/a': 'theirs', 'app/b': '2' });
  });

  it('prints no control character, and prunes a key that is not UTF-8', async () => {
    await store.set(Buffer.from('app/\xff', 'latin1'), Buffer.of(0xff));
    expect((await deploy({ '\x1b[2J\n': '\x9b\u202e' }, '--prune --yes --values')).stdout.split('\n')).toEqual([
      String.raw`create app/\u001b[2J\n: "\u009b\u202e"`,
      String.raw`delete app/\xff: (1 byte)`,
      'created 1, changed 0, deleted 1; 0 unchanged',
      '',
    ]);
  });

  it.each(['', '--dry-run', '--no-atomic'])('names a value that is too large, with %j', async (flags) => {
    const { code, stderr } = await deploy({ a: 1, big: 'v'.repeat(100_001) }, flags);
    expect([code, await stored()]).toEqual([2, {}]);
    expect(stderr).toMatch(/line 1: "app\/big" .* over the cluster's limits/);
  });

  it('needs to read the prefix and to write the changed keys, and a dry run only to read', async () => {
    const tokenFor = async (name: string, grants: { read?: string[]; write?: string[] }): Promise<string> => {
      await store.auth.putRole(name, grants);
      return (await store.auth.createToken({ name, roles: [name] })).token;
    };
    const team = await tokenFor('team', { read: ['app/'], write: ['app/a'] });
    await deploy({ a: 1, b: 1 });
    expect((await deploy({ a: 2, b: 1 }, '', team)).code).toBe(0);
    const tooMuch = { a: 3, b: 2 };
    expect(await deploy(tooMuch, '--no-atomic', team)).toMatchObject({
      code: 6,
      stderr: text(/app\/b/),
    });
    expect((await deploy(tooMuch, '', await tokenFor('blind', { write: ['app/'] }))).code).toBe(6);
    const preview = await deploy(tooMuch, '--dry-run', await tokenFor('reviewer', { read: ['app/'] }));
    expect(preview).toMatchObject({ code: 0, stdout: text('change app/b') });
    expect(await stored()).toEqual({ 'app/a': '2', 'app/b': '1' });
  });

  it('fills an embedded store from the bundled command', async () => {
    write({ 'a.yaml': 'db: {port: 1.10}' });
    mkdirSync(join(cwd, 'data'));
    const words = ['import', 'a.yaml', '--into', 'app/', '--data', 'data', '--timeout', '60s'];
    expect((await run(words, { cwd })).stdout).toBe(
      'create app/db/port\ncreated 1, changed 0, deleted 0; 0 unchanged\n',
    );
    expect((await run(words, { cwd })).stdout).toBe('created 0, changed 0, deleted 0; 1 unchanged\n');
  });
});

describe('the input', () => {
  useCluster(1);
  const header = '{"format":"flotilla-export","version":1}\n';
  const record = '{"key":"a","value":"1"}\n';
  const etcd = readFileSync(new URL('../../libraries/import-export/fixtures/etcd.json', import.meta.url), 'utf8');

  it.each<[string, Files]>([
    ['a.json', { 'a.json': '{"a": 1}' }],
    ['a.conf', { 'a.conf': '{"a": 1}' }],
    ['A.YML', { 'A.YML': 'a: 1\r\n' }],
    ['.env', { '.env': 'a=1\r' }],
    ['.env.production', { '.env.production': 'a=1' }],
    ['a.txt --format env', { 'a.txt': 'a=1' }],
    ['d', { 'd/a': '1' }],
    ['export.yaml', { 'export.yaml': `${header}${record}{"end":true,"keys":1}` }],
    ['record.json', { 'record.json': record }],
    ['lines.json', { 'lines.json': '{"value":"1","key":"a"}\n'.repeat(2) }],
    ...encodings.map(([, encode]): [string, Files] => ['a.yaml', { 'a.yaml': encode('a: 1') }]),
  ])('%s is understood', async (words, files) => {
    write(files);
    expect([(await flotilla(`${words} --into app/`)).code, await stored()]).toEqual([0, { 'app/a': '1' }]);
  });

  it('is called an export if it is one record, which could also be settings', async () => {
    const imported = 'imported 1 key: 0 new, 1 replaced';
    await store.set('app/a', 'old');
    expect((await deploy({ key: 'a', value: 'b' })).stdout).toBe(
      `${imported}; read as an export (if it holds settings, pass --format json)\n`,
    );
    expect((await deploy({ key: 'a', value: 'b' }, '--format flotilla')).stdout).toBe(`${imported}\n`);
    expect(await deploy({ key: 'a', value: 'b' }, '--prune')).toMatchObject({ code: 2, stderr: text('--format json') });
    const input = `${header}${record}{"end":true,"keys":1}`;
    expect((await flotilla('- --into app/', { input })).stdout).toBe(`${imported}\n`);
    expect((await flotilla('- --into app/ --prune', { input })).stderr).not.toContain('--format json');
  });

  it.each([
    ['a.json', '[1,2]', 'an array'],
    ['a.json', '[{"name": "a"}]', 'an array'],
    ['a.toml', '[db]\nhost = "a"', 'convert it'],
    ['a.toml', 'host = "a"', 'convert it'],
  ])('%s with %j is refused with the formats that a deployment takes', async (name, content, remedy) => {
    write({ [name]: content });
    const { code, stderr } = await flotilla(`${name} --into app/`);
    expect([code, stderr]).toEqual([2, text('a JSON object, YAML, a .env file, a directory or an export')]);
    expect(stderr).toContain(remedy);
    expect(stderr).not.toMatch(/etcd|cannot start/);
  });

  it('may use the names of a dump for settings', async () => {
    const settings = { format: 'json', header: { name: 'X-Id' }, end: '17:00', key: 'k', tls: { key: 'k', value: 1 } };
    expect((await deploy(settings)).code).toBe(0);
    expect((await deploy({ key: 'k', cert: 'c' })).stderr).toContain('pass --format json');
    expect((await deploy({ key: 'k', value: 'v' }, '--format json')).stdout).toContain('create app/value');
  });

  it.each<[string, Files, string]>([
    ['a.json', { 'a.json': header }, 'truncated'],
    ['a.yaml', { 'a.yaml': header }, 'truncated'],
    ['a.json', { 'a.json': header.replace('format', 'formt') + record }, 'Nothing was imported'],
    ['a.json', { 'a.json': '{"end":true,"keys":3}' }, 'declares 3 keys'],
    ['a.json', { 'a.json': '{"key":"a","vaule":"1"}' }, 'Unknown field'],
    ['a.json', { 'a.json': etcd.replace('"kvs"', '"kv"') }, 'Unknown field'],
    ['a.json', { 'a.json': `{"data":${etcd}}` }, 'Unknown format'],
    ['a.json', { 'a.json': gzipSync(header).subarray(0, 20) }, 'gzip data is truncated'],
    ['a.yaml', { 'a.yaml': 'header: {revision: 2}\nkvs: [{key: YQ==, value: MQ==}]' }, 'Unknown format'],
    ['a.json', { 'a.json': record }, '--prune needs a --prefix'],
    ['d', { [`d/${'0'.repeat(32)}/a`]: '1' }, 'no complete base'],
    ['d', { 'd/renamed/current.increment.ndjson.gz': '' }, 'part of an archive'],
    ['d', { 'd/a': '1', 'd/.git/config': '' }, '--skip-hidden'],
    ['d --skip-hidden', { 'd/.gitkeep': '' }, 'would delete all'],
    ['a.json', { 'a.json': '{"a": {}}' }, 'would delete all'],
    ['a.env', { 'a.env': '# a=1' }, 'would delete all'],
    ['a.yaml', { 'a.yaml': '\n' }, 'The input is empty'],
    ['a.json --values', { 'a.json': '' }, 'The input is empty'],
    ['a.txt', { 'a.txt': 'Error: permission denied' }, '--format yaml'],
    ['a.yaml', { 'a.yaml': `a: ${'v'.repeat(5_000_000)}` }, 'more than 4 MiB'],
    ['a.yaml --prefix a', { 'a.yaml': 'a: 1' }, '--prefix selects'],
    ['a.yaml --pause-ttls', { 'a.yaml': 'a: 1' }, 'no effect on a file'],
    ['a.yaml --skip-hidden', { 'a.yaml': 'a: 1' }, 'no effect on a file'],
    ['a.json --values', { 'a.json': record }, 'no effect on an export'],
    ['a.yaml --format directory', { 'a.yaml': 'a: 1' }, 'not a directory'],
    ['d --format yaml', { 'd/a.yaml': 'a: 1' }, 'needs a file'],
    ...refusedEncodings.map(([, encode]): [string, Files, string] => [
      'a.env',
      { 'a.env': encode('a=é') },
      'not UTF-8',
    ]),
  ])('%s is refused in case %#, and prunes nothing', async (words, files, cause) => {
    write(files);
    await store.set('app/live', '1');
    const { code, stderr } = await flotilla(`${words} --into app/ --prune --yes`);
    expect(stderr).toContain(cause);
    expect([code === 0, await stored()]).toEqual([false, { 'app/live': '1' }]);
  });

  it.each([
    ['a.yaml', 'Pass --into PREFIX'],
    ['d', 'pass --into PREFIX'],
    ['a.yaml --into app', '--into "app/"'],
    ['empty --into app/', 'has no files'],
  ])('%s is refused', async (words, remedy) => {
    write({ 'a.yaml': 'a: 1', 'd/a': '1' });
    mkdirSync(join(cwd, 'empty'));
    expect(await flotilla(words)).toMatchObject({ code: 2, stderr: text(remedy) });
    expect(await store.count()).toBe(0);
  });
});
