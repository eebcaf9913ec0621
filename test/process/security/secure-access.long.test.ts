/** The client, the commands and joining nodes against a real cluster that requires TLS and tokens. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type SecureTestCluster } from '../../start-cluster.ts';
import { run, type Finished } from '../../cli/program.ts';
import { RequestsSeen } from '../../client/support/requests-seen.ts';

let cluster: SecureTestCluster;
let admin: Store;
const stores: Store[] = [];

function storeWith(token: string | undefined): Store {
  const store = connect(cluster.nodes[0]!.url, { token, tls: { ca: cluster.ca }, timeoutMs: 30_000 });
  stores.push(store);
  return store;
}

function flotilla(...words: string[]): Promise<Finished> {
  const environment = {
    FLOTILLA_SERVER: new URL(cluster.nodes[0]!.url).host,
    FLOTILLA_CA: join(cluster.dataRoot, 'ca.pem'),
    FLOTILLA_TOKEN_FILE: join(cluster.dataRoot, 'admin.token'),
  };
  return run([...words, '--timeout', '30s'], { environment });
}

beforeAll(async () => {
  cluster = await startCluster({ secure: true, partitions: 3 });
  admin = storeWith(cluster.token);
});
afterAll(async () => {
  await Promise.all(stores.map((store) => store.close()));
  await cluster.close();
});

describe('the client', () => {
  it('manages roles, including prefixes that are not text', async () => {
    const binary = Buffer.from([0xff, 0]);
    const role = { name: 'mixed', builtIn: false, read: ['a/', binary], write: [] };
    expect(await admin.auth.putRole('mixed', { read: ['a/', binary] })).toEqual(role);
    expect(await admin.auth.getRole('mixed')).toEqual(role);
    expect(await admin.auth.listRoles()).toContainEqual(role);
    expect(await admin.auth.deleteRole('mixed')).toEqual({ deleted: true });
    expect(await admin.auth.deleteRole('mixed')).toEqual({ deleted: false });
    expect(await admin.auth.getRole('mixed')).toBeUndefined();
  });

  it('reaches every leader with a narrow token, until that is revoked', async () => {
    await admin.auth.putRole('app', { read: ['app/'], write: ['app/'] });
    const { token, ...info } = await admin.auth.createToken({ name: 'app', roles: ['app'], ttl: 3600 });
    expect(info.expiresAt?.getTime()).toBe(info.createdAt.getTime() + 3_600_000);
    expect(await admin.auth.listTokens()).toContainEqual(info);
    const store = storeWith(token);
    expect(await store.auth.whoami()).toMatchObject({ id: info.id, roles: ['app'], read: ['app/'], required: true });

    const seen = new RequestsSeen();
    const leaders = async () => new Set((await admin.status()).partitions.map(({ leader }) => leader));
    const served = () => seen.all.filter(({ path, status }) => path.startsWith('/v1/kv/') && status === 404);
    for (let n = 0; new Set(served().map(({ node }) => node)).size < (await leaders()).size; n += 1)
      await store.get(`app/${n}`);
    seen.stop();
    await expect(store.set('other', 'v')).rejects.toMatchObject({ code: 'forbidden', outcome: 'not_applied' });

    const from = await store.watchCursor({ prefix: 'app/' });
    const events = store.watch({ prefix: 'app/', from })[Symbol.asyncIterator]();
    await store.set('app/watched', 'v');
    expect((await events.next()).value).toMatchObject({ key: 'app/watched' });
    expect(await admin.auth.revokeToken(token)).toEqual({ id: info.id, deleted: true });
    await expect(events.next()).rejects.toMatchObject({ code: 'unauthenticated' });
    expect(await admin.auth.getToken(info.id)).toBeUndefined();
  });

  it('says what is missing', async () => {
    await expect(storeWith(undefined).set('k', 'v')).rejects.toMatchObject({ status: 401, outcome: 'not_applied' });
    const plain = connect(new URL(cluster.nodes[0]!.url).host, { token: cluster.token });
    stores.push(plain);
    await expect(plain.get('k')).rejects.toThrow('it requires TLS');
  });
});

describe('the commands', () => {
  it('take a token from its creation to its revocation', async () => {
    const role = await flotilla('role', 'put', 'shop', '--read', '', '--write', 'shop/', '--write', 'a b');
    expect(role.stdout).toMatch(/^shop +all keys +"(shop\/", "a b|a b", "shop\/)"$/m);
    const created = await flotilla('token', 'create', 'till', '--role', 'shop', '--ttl', '1d');
    expect(created.stdout).toMatch(/^flt_[\w-]{43}\n$/);
    const file = join(cluster.dataRoot, 'till.token');
    writeFileSync(file, created.stdout);
    const asTill = (...words: string[]) => flotilla(...words, '--token-file', file);

    const { id } = JSON.parse((await asTill('auth', 'whoami', '--json')).stdout) as { id: string };
    expect(created.stderr).toContain(id);
    expect((await flotilla('token', 'ls')).stdout).toMatch(new RegExp(`^${id} +till +shop `, 'm'));
    expect(await asTill('put', 'shop/1', 'v')).toMatchObject({ code: 0 });
    expect(await asTill('role', 'ls')).toMatchObject({ code: 6, stdout: '' });
    expect(await flotilla('token', 'revoke', id)).toMatchObject({ code: 0, stdout: 'revoked\n' });
    expect(await flotilla('token', 'revoke', id)).toMatchObject({ code: 3 });
    await expect.poll(async () => (await asTill('get', 'shop/1')).code).toBe(6);
  });

  it('report the state of authentication', async () => {
    expect((await flotilla('auth', 'status')).stdout).toMatch(/^authentication is enabled\n.*\nn1 +required\n/);
    expect(JSON.parse((await flotilla('auth', 'enable', '--json')).stdout)).toMatchObject({ state: 'enabled' });
  });
});

describe('a node with a join token', () => {
  const stateOf = async (id: string) => (await admin.status()).nodes.find(({ nodeId }) => nodeId === id)?.state;

  it('joins', async () => {
    const node = await cluster.addNode();
    await expect.poll(() => stateOf(node.nodeId)).toBe('up');
  });
});
