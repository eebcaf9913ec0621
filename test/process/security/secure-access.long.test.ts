/** The client, the commands, joining nodes and certificates on a real cluster that requires TLS and tokens. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls, createServer, type SecureContextOptions } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { createCa, type PemCredentials } from '../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { startCluster, type SecureTestCluster, type TestNode } from '../../start-cluster.ts';
import { run, said, type Finished } from '../../cli/program.ts';
import { issue, temporaryDirectory, writePem } from '../../network/sockets/pki.ts';
import { RawPeer } from '../../network/transport/raw-peer.ts';
import { helloFrom } from '../../network/transport/world.ts';
import { RequestsSeen } from '../../client/support/requests-seen.ts';

let cluster: SecureTestCluster;
let admin: Store;
let ca: PemCredentials;
let n1: TestNode, n3: TestNode;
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

const portOf = (address: string): number => Number(address.split(':').at(-1));

function storedIdentity({ dataDir }: TestNode): {
  readonly formation: { readonly clusterId: string };
  readonly peers: readonly { readonly nodeId: string; readonly incarnation: number }[];
} {
  return (JSON.parse(readFileSync(join(dataDir, 'identity.json'), 'utf8')) as { content: never }).content;
}

beforeAll(async () => {
  cluster = await startCluster({ secure: true, partitions: 3, settings: { tls: { reloadIntervalMs: 250 } } });
  ca = { cert: cluster.ca, key: readFileSync(join(cluster.dataRoot, 'ca.key'), 'utf8') };
  [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode];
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
    const role = await flotilla('role', 'put', 'shop', '--read-all', '--write', 'shop/', '--write', 'a b');
    expect(role.stdout).toMatch(/^shop +all +"(shop\/","a\\u0020b|a\\u0020b","shop\/)"$/m);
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

describe('a node', () => {
  it('exits with one line, before it creates its data directory, if its certificate is unusable', async () => {
    const paths = writePem(await issue(ca, 'n2'));
    const dataDir = join(temporaryDirectory(), 'data');
    const settings = Object.entries(paths).flatMap(([name, path]) => ['--set', `tls.${name}=${path}`]);
    const { code, stderr } = await run(['start', '--data', dataDir, ...settings]);
    expect(said(stderr)).toEqual([
      expect.stringMatching(/^flotilla: tls.certFile \S+: the certificate is not for node n1/),
    ]);
    expect(code).toBe(1);
    expect(existsSync(dataDir)).toBe(false);
  });

  it('presents a renewed certificate on both ports without a restart', async () => {
    const { cert, key } = await issue(ca, 'n1');
    const serialAt = async (address: string): Promise<string> => {
      const socket = connectTls({ host: '127.0.0.1', port: portOf(address), ca: ca.cert });
      await once(socket, 'secureConnect');
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const before = await serialAt(n1.url);
    writeFileSync(join(cluster.dataRoot, 'n1.pem'), cert);
    await expect.poll(() => n1.stderr()).toContain('the key does not match');
    expect(await serialAt(n1.url)).toBe(before);
    writeFileSync(join(cluster.dataRoot, 'n1.key'), key);
    const { serialNumber } = new X509Certificate(cert);
    await expect.poll(() => Promise.all([serialAt(n1.url), serialAt(n1.peer)])).toEqual([serialNumber, serialNumber]);
  });

  // Last, because n1 refuses the real n3 afterwards.
  it("records no start of a node that does not hold that node's certificate", async () => {
    await n3.kill('SIGTERM');
    const { formation } = storedIdentity(n1);
    const recordOfN3 = () => storedIdentity(n1).peers.find(({ nodeId }) => nodeId === 'n3');
    const before = recordOfN3();
    // If this were recorded, n1 would refuse the real n3 as a stale copy.
    const hello = helloFrom('n3' as NodeId, 'n1' as NodeId, {
      clusterId: formation.clusterId,
      featureLevel: 99,
      startCount: 1000,
    });
    const greet = async (peer: RawPeer): Promise<string | undefined> => {
      peer.sendHello(hello);
      await expect.poll(() => peer.frames.length).toBeGreaterThan(0);
      peer.socket.destroy();
      return peer.frames[0]?.type;
    };
    const dialWith = (credentials: SecureContextOptions): RawPeer =>
      new RawPeer(connectTls({ host: '127.0.0.1', port: portOf(n1.peer), ...credentials, ca: ca.cert }));
    const wrong = [await issue(await createCa(), 'n3'), await issue(ca, 'n2')];

    expect(await greet(await RawPeer.dial(portOf(n1.peer)))).toBe('refusal');
    for (const credentials of [{}, ...wrong]) expect(await greet(dialWith(credentials))).toBe('refusal');

    for (const [index, credentials] of wrong.entries()) {
      const logged = n1.stderr().length;
      const server = createServer(credentials, (socket) => new RawPeer(socket).sendHello(hello));
      await once(server.listen(portOf(n3.peer), '127.0.0.1'), 'listening');
      const reason = ['SELF_SIGNED_CERT_IN_CHAIN', 'the certificate is not for node n3'][index];
      await expect.poll(() => n1.stderr().slice(logged)).toContain(reason);
      await new Promise((resolve) => server.close(resolve));
    }

    expect(recordOfN3()).toEqual(before);
    await n3.restart();
    await cluster.waitReady();

    // The same hello is recorded with the right certificate, so nothing else about it caused the refusals.
    expect(await greet(dialWith(await issue(ca, 'n3')))).toBe('hello');
    expect(recordOfN3()?.incarnation).toBe(1000);
  });
});
