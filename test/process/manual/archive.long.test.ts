/** The continuous backup of docs/operations/backup.md and the shipped units, as they are written, on real processes. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { ManualTerminal } from '../support/manual-terminal.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const page = new ManualPage('docs/operations/backup.md', { only: ['Continuous backup', 'From an application'] });
const guide = new ManualPage('docs/operations/backup.md', { only: ['Undo a mistake'] });
const formats = new ManualPage('docs/reference/backup-format.md');
const config = fileURLToPath(new URL('../../../config', import.meta.url));
const small = { nodes: 1, partitions: 2 } as const;

let source: SecureTestCluster;
let store: Store;
let shell: PageShell;

beforeAll(async () => {
  source = await startCluster({ ...small, secure: true });
  const { url } = source.nodes[0]!;
  store = connect(url, { tls: { ca: source.ca }, token: source.token, timeoutMs: 30_000 });
  shell = await PageShell.open({
    FLOTILLA_SERVER: url,
    FLOTILLA_CA: join(source.dataRoot, 'ca.pem'),
    FLOTILLA_TOKEN: source.token,
  });
  symlinkSync(source.dataRoot, join(shell.directory, 'cluster'));
  symlinkSync(config, join(shell.directory, 'config'));
  mkdirSync(join(shell.directory, 'etc/systemd/system'), { recursive: true });
  writeFileSync(join(shell.directory, 'aws.env'), '');
  shell.replace(' /etc/', ' etc/');
  shell.define('sudo', 'exec "$@"');
  shell.define('systemctl', '');
  shell.define('kubectl', '[ "$5" != --from-file ] || { mkdir secret; cp "$6" "$8" secret; }');
});
afterAll(() => Promise.all([store.close(), source.close(), shell.close()]));

/** Runs the backup process until it has stored a point. `variables` are all that it gets besides the server. */
async function storePoint(command: string, variables: Record<string, string>): Promise<string> {
  const assignments = Object.entries({ FLOTILLA_SERVER: source.nodes[0]!.url, ...variables }).map((pair) =>
    pair.join('='),
  );
  const follower = shell.start(`${assignments.join(' ')} ${command.trim()}`);
  await expect.poll(() => follower.output()).toMatch(/^stored a base/m);
  follower.child.kill('SIGTERM');
  const { code, stderr } = await follower.finished;
  expect(code).toBe(0);
  return /^flotilla: stopped at the point (\S+)\n$/.exec(stderr)![1]!;
}

async function valuesOf(from: Store, prefix: string): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for await (const entry of from.scan(prefix)) values[entry.keyText] = entry.text();
  return values;
}

test('a mistake is found and undone, and a point is restored with the newest tokens', async () => {
  const before = { 'user/1': 'Ada', 'user/2': 'Bob', 'user/3': 'Cy' };
  for (const [key, value] of Object.entries(before)) await store.set(key, value);
  const leaked = await store.auth.createToken({ name: 'leaked', roles: ['admin'] });
  const variables = `FLOTILLA_SERVER=${source.nodes[0]!.url} FLOTILLA_CA=cluster/ca.pem FLOTILLA_TOKEN=${source.token}`;
  const follower = shell.start(`${variables} ${page.block('Continuous backup').trim()} --every 1h`);
  await expect.poll(() => follower.output()).toMatch(/^stored a base of 3 keys/);
  await store.deletePrefix('user/');
  for (const key of ['user/1', 'user/9', 'order/1']) await store.set(key, 'new');
  await store.set('user/online', 'yes', { lease: await store.lease({ ttl: '5m' }) });
  await store.auth.revokeToken(leaked.id);
  follower.child.kill('SIGTERM');
  expect((await follower.finished).code).toBe(0);

  expect(await shell.run(page.block('Monitor it'))).toMatch(/\nverified \d points of cluster/);
  const listing = await shell.run(guide.block('Find the point'));
  expect(guide.markdown).toContain(listing.split('\n')[0]);
  expect(listing).toMatch(/Z {2}base +3 +-\n(.*Z {2}increment .*\n)+.*Z {2}current +- +-\n$/);
  const [point] = /^\S+Z/m.exec(listing)!;
  shell.replace(/2030-\S+Z|'10m ago'/g, point);
  expect(await shell.run(guide.block('Find the point', 1))).toContain('before/user/2');
  const repair = guide.block('Repair').trim();
  const unanswered = await shell.attempt(repair);
  expect(unanswered.code).toBe(2);
  expect(unanswered.stderr).toContain(
    'takes 3 keys from the input, deletes 1 other key ("user/9"), and spares 1 leased key',
  );
  expect(await store.has('user/2')).toBe(false);
  expect(await shell.run(`${repair} --yes`)).toBe('imported 3 keys: 2 new, 1 replaced; deleted 1\n');
  expect(await valuesOf(store, '')).toEqual({ ...before, 'user/online': 'yes', 'order/1': 'new' });

  const target = await startCluster(small);
  const restored = connect(target.nodes[0]!.url, { timeoutMs: 30_000 });
  onTestFinished(() => restored.close().then(() => target.close()));
  shell.replace('new-1:7001', target.nodes[0]!.url);
  await shell.run(`(unset FLOTILLA_CA FLOTILLA_TOKEN; ${page.block('Restore a point')})`);
  expect(await valuesOf(restored, '')).toEqual(before);
  expect((await restored.auth.listTokens()).map(({ name }) => name)).toEqual(['bootstrap-admin', 'bootstrap-join']);
});

test('one value is put back from the log', async () => {
  const value = Buffer.from([0xff, 0, 0x0a]);
  const { revision } = await store.set('user/1', value);
  await store.set('user/1', 'wrong');
  expect(await shell.run(guide.block('See what changed'))).toMatch(/VALUE\n.* bootstrap-admin@.* user\/1 +wrong\n/);
  await shell.run(guide.block('See what changed', 1).replace('1207', String(revision)));
  expect([...(await store.get('user/1'))!.value]).toEqual([...value]);
});

test('the systemd unit keeps an archive', async () => {
  const text = readFileSync(join(config, 'deploy/flotilla-archive.service'), 'utf8');
  expect(text).not.toContain('%');
  await shell.run(text.match(/(?<=^# {3}).*/gm)!.join('\n'));
  const [command] = /(?<=^ExecStart=).*/m.exec(text.replaceAll('\\\n', ' ').replaceAll('$$', '$'))!;
  const point = await storePoint(command, { ARCHIVE: 'systemd', CREDENTIALS_DIRECTORY: 'etc/flotilla/archive' });
  expect(await shell.run('flotilla backup systemd --verify')).toContain(`to ${point}`);
});

test('the Kubernetes manifest keeps an archive', async () => {
  const text = readFileSync(join(config, 'deploy/kubernetes-archive.yaml'), 'utf8');
  await shell.run(text.match(/(?<=^# {3}).*/gm)!.join('\n'));
  type Container = { args: string[]; env: { name: string; value: string }[] };
  const [{ args, env }] = (parse(text) as { spec: { template: { spec: { containers: [Container] } } } }).spec.template
    .spec.containers;
  const files = env
    .filter(({ value }) => value.startsWith('/'))
    .map(({ name, value }) => [name, `secret/${basename(value)}`] as const);
  const point = await storePoint(
    `flotilla ${args.join(' ').replace(/s3:\S+/, 'kubernetes')}`,
    Object.fromEntries(files),
  );
  expect(await shell.run('flotilla backup kubernetes --verify')).toContain(`to ${point}`);
});

test('the programs print what the pages show', async () => {
  const terminal = ManualTerminal.withoutCluster();
  onTestFinished(() => terminal.close());
  expect(await terminal.runExamples(page.markdown)).toBeGreaterThanOrEqual(1);
  expect(await terminal.runExamples(formats.markdown)).toBeGreaterThanOrEqual(1);
});

test('every procedure of the pages has run', () => {
  expect([...page.unused(), ...guide.unused()]).toEqual([]);
});
