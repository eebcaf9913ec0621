/** The procedures of docs/operations/backup.md and the shipped nightly jobs, as they are written, on real processes. */
import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { startCluster, type SecureTestCluster, type TestCluster } from '../../start-cluster.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

interface Job {
  /** The commands in the file's header. */
  readonly install: string;
  readonly script: string;
  /** Where the job finds its CA and token, if they are in `directory`. */
  environment(directory: string): Record<string, string>;
}

// archive.long.test.ts runs the other two sections.
const page = new ManualPage('docs/operations/backup.md', { except: ['Continuous backup', 'Undo a mistake'] });
const formats = new ManualPage('docs/reference/backup-format.md');
const config = fileURLToPath(new URL('../../../config', import.meta.url));
const deployFile = (name: string): string => readFileSync(join(config, 'deploy', name), 'utf8');
const installCommands = (text: string): string => text.match(/(?<=^# {3}).*/gm)!.join('\n');

function systemdJob(): Job {
  const text = deployFile('flotilla-backup.service');
  // Most specifiers need a newer systemd than LoadCredential does.
  expect(text.replaceAll('%%', '')).not.toContain('%');
  const unit = text.replaceAll('\\\n', ' ').replaceAll('%%', '%').replaceAll('$$', '$');
  expect(unit.match(/(?<=^LoadCredential=).*/gm)).toEqual(
    ['ca.pem', 'token'].map((name) => `${name}:/etc/flotilla/backup/${name}`),
  );
  return {
    install: installCommands(text),
    script: unit.match(/(?<=^ExecStart=).*/gm)!.join('\n'),
    environment: (directory) => ({ CREDENTIALS_DIRECTORY: directory }),
  };
}

function kubernetesJob(): Job {
  const text = deployFile('kubernetes-backup.yaml');
  const job = parseAllDocuments(text).find((document) => document.get('kind') === 'CronJob')!;
  type Container = { args: [string]; env: { name: string; value: string }[] };
  const { spec } = job.toJS() as {
    spec: { jobTemplate: { spec: { template: { spec: { containers: [Container] } } } } };
  };
  const [{ args, env }] = spec.jobTemplate.spec.template.spec.containers;
  const files = env.filter(({ value }) => value.startsWith('/'));
  return {
    install: installCommands(text),
    script: args[0],
    environment: (directory) =>
      Object.fromEntries(files.map(({ name, value }) => [name, join(directory, basename(value))])),
  };
}

const small = { nodes: 1, partitions: 2 } as const;
const tokens = { admin: '', shop: '', revoked: '' };
let source: SecureTestCluster;
let shell: PageShell;

const urlOf = (cluster: TestCluster): string => cluster.nodes[0]!.url;
const read = async (cluster: TestCluster, token: string): Promise<number> =>
  (await cluster.request('GET', '/v1/kv/shop/1', { token })).status;

/** The bootstrap token has been replaced by `tokens.admin`, and the application's token has been rotated. */
beforeAll(async () => {
  source = await startCluster({ ...small, secure: true });
  const post = async (path: string, body: object) =>
    (await source.request('POST', path, { body: JSON.stringify(body) })).json() as { id: string; token: string };
  await source.request('PUT', '/v1/kv/shop/1', { body: 'socks' });
  await source.request('PUT', '/v1/auth/roles/shop', { body: '{"read":["shop/"]}' });
  const first = await post('/v1/auth/tokens', { name: 'shop', roles: ['shop'] });
  tokens.revoked = first.token;
  tokens.shop = (await post(`/v1/auth/tokens/${first.id}/rotate`, { overlap: 0 })).token;
  tokens.admin = (await post('/v1/auth/tokens', { name: 'admin', roles: ['admin'] })).token;
  await source.request('DELETE', `/v1/auth/tokens/${tokenHash(source.token).slice(0, 16)}`);
  shell = await PageShell.open({
    FLOTILLA_SERVER: urlOf(source),
    FLOTILLA_CA: join(source.dataRoot, 'ca.pem'),
    FLOTILLA_TOKEN: tokens.admin,
  });
  symlinkSync(source.dataRoot, join(shell.directory, 'cluster'));
  symlinkSync(config, join(shell.directory, 'config'));
  mkdirSync(join(shell.directory, 'etc/systemd/system'), { recursive: true });
  shell.replace(' /etc/', ' etc/');
  shell.define('sudo', 'exec "$@"');
  shell.define('systemctl', '');
  shell.define('kubectl', '[ "$1" = apply ] || { mkdir secret; cp "$6" "$8" secret; }');
});

afterAll(() => Promise.all([source.close(), shell.close()]));

/** A new cluster with the source's original bootstrap hash, and an operator who has its token and the last backup. */
async function startTarget(secure: boolean): Promise<{ target: TestCluster; operator: PageShell }> {
  const settings: Record<string, string> = {};
  const target = await startCluster({ ...small, secure, environment: () => settings });
  const credentials = { FLOTILLA_CA: join(target.dataRoot, 'ca.pem'), FLOTILLA_TOKEN: source.token };
  const operator = await PageShell.open(secure ? credentials : {});
  onTestFinished(() => target.close());
  onTestFinished(() => operator.close());
  if (secure) {
    settings['FLOTILLA_AUTH_BOOTSTRAP_TOKEN_HASH'] = tokenHash(source.token);
    await target.nodes[0]!.restart();
  }
  operator.replace('new-1:7001', urlOf(target));
  copyFileSync(join(shell.directory, 'flotilla.ndjson.gz'), join(operator.directory, 'flotilla.ndjson.gz'));
  return { target, operator };
}

test.each([
  { name: 'systemd', jobOf: systemdJob, secrets: 'etc/flotilla/backup' },
  { name: 'kubernetes', jobOf: kubernetesJob, secrets: 'secret' },
])('the $name job takes a backup that restores to a working cluster', async ({ name, jobOf, secrets }) => {
  const job = jobOf();
  await shell.run(job.install);
  const backups = join(shell.directory, name);
  const old = 'flotilla-20000101T020000Z.ndjson.gz';
  mkdirSync(backups);
  writeFileSync(join(backups, old), '');
  utimesSync(join(backups, old), 0, 0);
  const runJob = (directory: string) => {
    const variables = Object.entries(job.environment(join(shell.directory, directory))).map((pair) => pair.join('='));
    return shell.attempt(`(unset FLOTILLA_CA FLOTILLA_TOKEN; export ${variables.join(' ')}\n${job.script})`, name);
  };
  expect((await runJob('missing')).code).not.toBe(0);
  expect(readdirSync(backups)).toEqual([old]);
  expect(await runJob(secrets)).toMatchObject({ code: 0, stderr: '' });
  expect(readdirSync(backups)).toEqual([expect.stringMatching(/^flotilla-(?!2000)\d{8}T\d{6}Z\.ndjson\.gz$/)]);
  const jobToken = readFileSync(join(shell.directory, secrets, 'token'), 'utf8').trim();
  expect(await read(source, jobToken)).toBe(403);

  await shell.run(`cp ${name}/* flotilla.ndjson.gz`);
  const { target, operator } = await startTarget(true);
  const { code, stderr } = await operator.attempt(page.block('Restore a backup'));
  expect([code, stderr]).toEqual([0, expect.stringContaining('(bootstrap-admin) no longer works')]);
  await target.nodes[0]!.restart();
  const all = [tokens.shop, tokens.admin, jobToken, tokens.revoked, source.token, newToken()];
  expect(await Promise.all(all.map((token) => read(target, token)))).toEqual([200, 200, 403, 401, 401, 401]);
});

test('roles and tokens are left out only on request, and they can be added afterwards', async () => {
  const { target, operator } = await startTarget(true);
  const bare = join(operator.directory, 'bare.gz');
  expect(await shell.attempt(`flotilla backup ${bare} --no-credentials`)).toMatchObject({ code: 0, stderr: '' });
  const restore = (file: string) => operator.attempt(`flotilla restore ${file} --server new-1:7001`);
  expect((await restore(bare)).stderr).toContain('warning: The backup has no roles or tokens');
  await target.request('DELETE', '/v1/kv/shop/1', { token: source.token });
  const refused = await restore('flotilla.ndjson.gz');
  expect([refused.code === 0, refused.stderr]).toEqual([
    false,
    expect.stringMatching(/--credentials.*--no-credentials/),
  ]);
  expect((await restore('flotilla.ndjson.gz --no-credentials')).stderr).toContain('(bootstrap-admin) works here');
  expect(await read(target, tokens.shop)).toBe(401);
  await operator.run(page.block('Roles and tokens'));
  expect([await read(target, tokens.shop), await read(target, source.token)]).toEqual([200, 401]);
});

test('a restore reads a pipe or an upload, and an interrupted one can be repeated or aborted', async () => {
  const { target, operator } = await startTarget(false);
  const status = async (method: string): Promise<number> => (await target.request(method, '/v1/kv/shop/1')).status;
  const interrupt = async (): Promise<void> => {
    await operator.attempt('gunzip < flotilla.ndjson.gz | head -n 2 | flotilla restore - --server new-1:7001');
    expect(await status('GET')).toBe(503);
  };
  await interrupt();
  await operator.run(page.block('If a restore is interrupted'));
  expect(await status('GET')).toBe(404);
  await interrupt();
  for (const command of page.block('Pipes and HTTP').trim().split('\n')) {
    await operator.run(command);
    expect(await status('DELETE')).toBeLessThan(300);
  }
});

test('the example of the file format is a valid backup once its checksum is filled in', async () => {
  const [, lines, last] = /```json\n(.*?)(\{"sha256".*?)```/s.exec(formats.markdown)!;
  const checksum = createHash('sha256').update(lines!).digest('hex');
  writeFileSync(join(shell.directory, 'example.ndjson'), lines! + last!.replace('…', checksum));
  expect(await shell.run('flotilla backup --verify example.ndjson')).toMatch(/^verified .*2 keys/);
});

test('every procedure of the page has run', () => {
  expect(page.unused()).toEqual([]);
});
