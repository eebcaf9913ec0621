/** The procedures of security.md for tokens and quotas, as they are written and in sequence, on real processes. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { idOfSecret } from '../../../src/api/tokens.ts';
import { connect } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { ManualPage, PageShell } from '../support/page-shell.ts';

const page = new ManualPage('docs/operations/security.md', { only: ['Authentication', 'Rate limits and quotas'] });
const patience = { timeout: 60_000, interval: 250 };
const settings: Record<string, string> = { FLOTILLA_AUTH_REQUIRED: 'false' };
let cluster: SecureTestCluster;
let shell: PageShell;

const secretIn = (file: string): string => readFileSync(join(shell.directory, file), 'utf8').trim();
const read = async (token: string | null): Promise<number> =>
  (await cluster.request('GET', '/v1/kv/shop/absent?route=forward', { token })).status;

beforeAll(async () => {
  cluster = await startCluster({ secure: true, partitions: 2, environment: () => settings });
  const servers = cluster.nodes.map(({ url }) => url).join(',');
  shell = await PageShell.open({ FLOTILLA_SERVER: servers, FLOTILLA_CA: join(cluster.dataRoot, 'ca.pem') });
});

afterAll(() => Promise.all([cluster.close(), shell.close()]));

test('enable tokens on a running cluster', async () => {
  await shell.run(page.block('Enable tokens on a running cluster'));
  expect(await read(null)).toBe(404);
  const limit = `flotilla token limit ${idOfSecret(secretIn('join.token'))} --rate 1 2>&1`;
  expect(await shell.run(limit)).toContain('no effect until the cluster requires tokens');
  await shell.run(page.block('Enable tokens on a running cluster', 1));
  expect([await read(null), await read(secretIn('shop.token'))]).toEqual([401, 404]);
  settings['FLOTILLA_AUTH_REQUIRED'] = 'true';
});

test('create and revoke a token', async () => {
  mkdirSync(join(shell.directory, 'cluster'));
  await shell.run('cp admin.token cluster/');
  const spare = secretIn('monitor.token');
  const created = /^flt_\S+$/m.exec(
    await shell.run(page.block('Authentication').replace('5d41402abc4b2a76', idOfSecret(spare))),
  );
  expect([await read(created![0]), await read(spare)]).toEqual([404, 401]);
  const example = JSON.parse(/```json\n(.*?)```/s.exec(page.markdown)![1]!) as object;
  const logged = () => /^.*"action":"token\.revoke".*/m.exec(cluster.nodes.map((node) => node.stderr()).join('\n'))![0];
  await expect.poll(() => Object.keys(JSON.parse(logged()) as object), patience).toEqual(Object.keys(example));
});

test('limit the rate of a role, and end the leases of its revoked token', async () => {
  await shell.run(page.block('Request rates'));
  expect((await cluster.request('GET', '/v1/auth/roles/reports')).json()).toMatchObject({ rate: 500 });
  const token = (await shell.run('flotilla token create reports --role reports')).trim();
  const { id } = (await cluster.request('POST', '/v1/leases', { token, body: '{"ttl":3600}' })).json() as {
    id: string;
  };
  const leaseStatus = async () => (await cluster.request('GET', `/v1/leases/${id}`)).status;
  expect(await leaseStatus()).toBe(200);
  await shell.run(page.block('Revoke the leases of a token').replaceAll('5d41402abc4b2a76', idOfSecret(token)));
  expect([await read(token), await leaseStatus()]).toEqual([401, 404]);
});

test('limit one token, and lift the limit', async () => {
  const id = idOfSecret(secretIn('shop.token'));
  const output = await shell.run(page.block('Limit one token').replaceAll('5d41402abc4b2a76', id));
  const rows = output.split('\n').filter((row) => row.startsWith(id));
  expect(rows.map((row) => row.split(/ +/)[5])).toEqual(['20', '20', '-']);
  const audited = `"action":"token.limit","target":"${id}","name":"shop-api","rate":20,"outcome":"done"`;
  await expect.poll(() => cluster.nodes.map((node) => node.stderr()).join(''), patience).toContain(audited);
});

test('rotate a token while a client and a command hold locks and watch', async () => {
  const prefixes = { read: ['shop/', 'locks/'], write: ['shop/', 'locks/'] };
  await cluster.request('PUT', '/v1/auth/roles/shop', { body: JSON.stringify(prefixes) });
  const first = secretIn('shop.token');
  const store = connect(cluster.nodes[0]!.url, { tls: { ca: cluster.ca }, token: first, timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const command = shell.start(
    `flotilla lock job --ttl 60s --token-file shop.token --server ${cluster.nodes[1]!.url} --ca ${cluster.dataRoot}/ca.pem`,
  );
  const lease = await store.leases.grant({ ttl: 60 });
  const lock = await store.lock('report', { ttl: 60 });
  const watch = store.watch({ prefix: 'shop/', bookmarks: true })[Symbol.asyncIterator]();
  await watch.next();
  const count = () => store.increment('shop/count', { idempotencyKey: 'first-visit' });
  const counted = await count();
  await vi.waitFor(async () => expect((await store.locks.get('job')).holder).toBeDefined(), patience);

  await shell.run(page.block('Rotate a token').replace('5d41402abc4b2a76', idOfSecret(first)).replace('10m', '5s'));
  store.auth.useToken(secretIn('shop.token'));
  await vi.waitFor(async () => expect(await read(first)).toBe(401), patience);

  expect(await count()).toEqual(counted);
  const renewed = await cluster.request('POST', `/v1/leases/${lease.id}/keepalive`, { token: secretIn('shop.token') });
  expect(renewed.status).toBe(200);
  await lock.release();
  command.child.kill('SIGINT');
  await command.finished;
  expect([(await store.locks.get('report')).holder, (await store.locks.get('job')).holder]).toEqual([
    undefined,
    undefined,
  ]);
  // Each node ends the streams of the old secret at its next refresh, which a change of the policy forces.
  await cluster.request('PUT', '/v1/auth/roles/other', { body: '{}' });
  await store.set('shop/last', 'v');
  const keys: unknown[] = [];
  while (keys.length < 2) {
    const next = await watch.next();
    if (next.done !== true && next.value.type === 'put') keys.push(next.value.key);
  }
  expect(keys).toEqual(['shop/count', 'shop/last']);
});

test('rotate the join token, of which doctor warns until the nodes have the new secret', async () => {
  const findings = async () => (await shell.attempt('flotilla doctor')).stdout;
  await shell.run(`cp ${cluster.dataRoot}/join.token cluster/; mkdir cluster/n1; cp cluster/join.token cluster/n1/`);
  expect(await findings()).not.toContain('join token');
  await shell.run(page.block('Rotate the join token'));
  await expect.poll(findings, patience).toContain('the join token of n1, n2, n3 was rotated');
  await expect.poll(() => cluster.nodes[0]!.stderr(), patience).toContain('holds a secret that was rotated');
  await shell.run(`cp cluster/n1/join.token ${cluster.dataRoot}/`);
  await expect.poll(findings, patience).toMatch(/^ok +tokens/m);
});

test('replace a lost admin token', async () => {
  const lost = secretIn('admin.token');
  settings['FLOTILLA_AUTH_BOOTSTRAP_TOKEN_HASH'] = (await shell.run(page.block('Lost admin token'))).slice(0, 64);
  await cluster.nodes[0]!.restart();
  const usable = async (): Promise<void> => {
    for (const node of cluster.nodes) {
      expect((await cluster.request('GET', '/v1/auth/self', { node, token: secretIn('admin.token') })).status).toBe(
        200,
      );
    }
  };
  await vi.waitFor(usable, patience);
  await shell.run(page.block('Lost admin token', 1).replace('9f86d081884c7d65', idOfSecret(lost)));
  expect([await read(secretIn('admin.token')), await read(lost)]).toEqual([404, 401]);
});

test('every procedure of the sections has run', () => {
  expect(page.unused()).toEqual([]);
});
