/** Members restart with their data at new addresses. The tests of a cluster build on each other. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { HttpClient } from '../../../src/testing/http.ts';
import { NodeProcess } from '../../../src/testing/node-process.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const patiently = { timeout: 60_000, interval: 100 };
const keys = Array.from({ length: 20 }, (_, index) => `key-${index}`);

describe.each([false, true])('with TLS and tokens: %s', (secure) => {
  // These cases do not depend on TLS, so they run once.
  const plaintextTest = (name: string, run: () => Promise<void>): void => (secure ? undefined : test(name, run));
  let cluster: TestCluster;
  let client: HttpClient;
  let store: Store;
  /** The current addresses, by node id. */
  const at = new Map<string, { readonly http: string; readonly peer: string }>();
  const urlOf = ({ nodeId }: TestNode): string => at.get(nodeId)?.http ?? '';
  const nodes = (): [TestNode, TestNode, TestNode] => cluster.nodes as [TestNode, TestNode, TestNode];
  const open = (node: TestNode): Store =>
    connect(urlOf(node), { timeoutMs: 60_000, token: cluster.token, ...(secure && { tls: { ca: cluster.ca ?? '' } }) });

  function configOf({ nodeId }: TestNode): { readonly peer: object } {
    return JSON.parse(readFileSync(join(cluster.dataRoot, `${nodeId}.json`), 'utf8')) as { peer: object };
  }

  function configure(node: TestNode, changes: object): void {
    writeFileSync(join(cluster.dataRoot, `${node.nodeId}.json`), JSON.stringify({ ...configOf(node), ...changes }));
  }

  /** Changes only the ports. The bootstrap list keeps the original ones. */
  async function move(node: TestNode): Promise<void> {
    const [http, peer] = await freePorts(2);
    configure(node, { http: { port: http }, peer: { port: peer } });
    at.set(node.nodeId, { http: `${secure ? 'https' : 'http'}://127.0.0.1:${http}`, peer: `127.0.0.1:${peer}` });
  }

  async function expectListed(asked: readonly TestNode[]): Promise<void> {
    const expected = [...at].map(([nodeId, addresses]) => ({ nodeId, ...addresses }));
    for (const node of asked) {
      await vi.waitFor(async () => {
        expect((await client.request('GET', `${urlOf(node)}/v1/cluster`)).json()).toMatchObject({ nodes: expected });
      }, patiently);
    }
  }

  async function expectData(through: Store): Promise<void> {
    for (const key of keys) expect((await through.get(key))?.text()).toBe(key);
    await Promise.all(keys.map((key) => through.set(key, key)));
  }

  beforeAll(async () => {
    cluster = await startCluster({ partitions: 3, secure, failover: true });
    client = new HttpClient({ ca: cluster.ca, token: cluster.token });
    for (const { nodeId, url, peer } of cluster.nodes) at.set(nodeId, { http: url, peer });
    store = open(nodes()[0]);
    await Promise.all(keys.map((key) => store.set(key, key)));
  });

  afterAll(async () => {
    await store.close();
    client.close();
    await cluster.close();
  });

  test('a moved node restores a quorum, and status, redirects and a running client use its new URL', async () => {
    const [n1, n2, n3] = nodes();
    await Promise.all([n2.kill(), n3.kill()]);
    await move(n2);
    await n2.restart();
    await expectListed([n1, n2]);
    const { partition } = (await client.request('GET', `${urlOf(n1)}/v1/locate/key-0`)).json() as { partition: number };
    await vi.waitFor(async () => {
      await store.cluster.moveLeader(partition, 'n2');
      const { headers } = await client.request('GET', `${urlOf(n1)}/v1/kv/key-0?route=redirect`);
      // A request with a token is forwarded instead.
      expect(headers.location).toBe(secure ? undefined : `${urlOf(n2)}/v1/kv/key-0?route=redirect`);
    }, patiently);
    await expectData(store);
    await vi.waitUntil(() => (n1.stderr() + n2.stderr()).includes('recorded the new address'), patiently);
  });

  plaintextTest('a node that was down during the move learns the new address', async () => {
    const [, , n3] = nodes();
    await n3.restart();
    await expectListed([n3]);
  });

  plaintextTest('an old copy of a data directory, started at another address, diverts nothing', async () => {
    const [n1, n2] = nodes();
    const [dataDir, configFile, logFile] = ['', '.json', '.log'].map((end) => join(cluster.dataRoot, `copy${end}`));
    if (dataDir === undefined || configFile === undefined || logFile === undefined) return expect.unreachable();
    await n2.kill('SIGTERM');
    cpSync(n2.dataDir, dataDir, { recursive: true });
    await n2.restart();
    const [http, peer] = await freePorts(2);
    const changes = { dataDir, http: { port: http }, peer: { port: peer }, limits: { oldCopyWaitMs: 30_000 } };
    writeFileSync(configFile, JSON.stringify({ ...configOf(n2), ...changes }));
    await expect(new NodeProcess({ nodeId: 'n2', configFile, logFile }).start()).rejects.toThrow('already used');
    expect(n1.stderr()).not.toContain(`127.0.0.1:${http}`);
    await expectListed(nodes());
    await expectData(store);
  });

  plaintextTest('nodes that have all moved name their unreachable peers, and one list reconnects them', async () => {
    const [n1, n2, n3] = nodes();
    await Promise.all(nodes().map((node) => node.kill('SIGTERM')));
    const before = at.get('n3')?.peer ?? '';
    for (const node of nodes()) await move(node);
    const waiting = n1.restart().catch(() => 'never ready');
    const reason = `cannot reach n3 at ${before}`;
    await vi.waitFor(async () => {
      const readyz = await client.request('GET', `${urlOf(n1)}/readyz`);
      expect([readyz.status, readyz.text()]).toEqual([503, expect.stringContaining(reason)]);
      expect(n1.stderr()).toContain(reason);
    }, patiently);
    await n1.kill();
    expect(await waiting).toBe('never ready');

    const addresses = Object.fromEntries([...at].map(([nodeId, { peer }]) => [nodeId, peer]));
    for (const node of nodes()) configure(node, { peer: { ...configOf(node).peer, addresses } });
    await Promise.all(nodes().map((node) => node.restart()));
    await expectListed([n1, n2, n3]);
    await store.close();
    store = open(n3);
    await expectData(store);
  });

  plaintextTest('the new addresses are durable, so the list can be removed', async () => {
    const storesAll = ({ dataDir }: TestNode): boolean =>
      [...at.values()].every(({ peer }) => readFileSync(join(dataDir, 'map.json'), 'utf8').includes(peer));
    await vi.waitUntil(() => nodes().every(storesAll), patiently);
    await Promise.all(nodes().map((node) => node.kill()));
    for (const node of nodes()) configure(node, { peer: { ...configOf(node).peer, addresses: undefined } });
    await Promise.all(nodes().map((node) => node.restart()));
    await expectData(store);
  });

  plaintextTest('a node that still advertises its old peer address is not ready, and says why', async () => {
    const [, n2] = nodes();
    await n2.kill();
    const advertise = at.get('n2')?.peer ?? '';
    await move(n2);
    configure(n2, { peer: { ...configOf(n2).peer, advertise } });
    const waiting = n2.restart().catch(() => 'never ready');
    await vi.waitFor(async () => {
      const readyz = await client.request('GET', `${urlOf(n2)}/readyz`);
      expect(readyz.text()).toContain(`n1, n3 can be reached, but no connection comes back to ${advertise}`);
    }, patiently);
    expect(n2.stderr()).toContain(`but peer.advertise is still ${advertise}`);
    await n2.kill();
    expect(await waiting).toBe('never ready');
  });
});
