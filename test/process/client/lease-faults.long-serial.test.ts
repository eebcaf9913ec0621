/** Leases while leaders fail and move. A 5 s lease needs a responsive machine, so this file runs alone. */
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

const patience = { timeout: 60_000, interval: 100 };
const partitions = [1, 2, 3];
const ttlMs = 5000;
let cluster: TestCluster;
let admin: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, partitions: partitions.length, failover: true });
  admin = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 30_000 },
  );
});
afterAll(async () => {
  await admin.close();
  await cluster.close();
});

test.each([
  ['are transferred', transferLeaders],
  ['are killed', restartMostLeading],
])('an abandoned lease expires, and not early, while leaders %s without a pause', async (_, changeLeaders) => {
  const sentAtMs = performance.now();
  const { id } = await admin.leases.grant({ ttl: `${ttlMs}ms` });
  const keys = await attachKeys(id);
  for (let left = keys.length; left > 0;) {
    await changeLeaders();
    left = (await admin.getMany(keys)).filter((entry) => entry !== undefined).length;
    if (left < keys.length) expect(performance.now() - sentAtMs).toBeGreaterThanOrEqual(ttlMs);
  }
  await expect(admin.leases.keepAlive(id)).rejects.toMatchObject({ code: 'lease_not_found' });
});

test('renewed 5 s leases and a lock survive kills, a freeze, transfers, a rolling restart and moves', async () => {
  // The holder is given one address, which is the first to fail and is finally removed.
  const founders = [...cluster.nodes];
  const holder = connect(founders[0]!.url);
  onTestFinished(() => holder.close());
  const ttl = `${ttlMs}ms`;
  const leases = await Promise.all(Array.from({ length: 6 }, (_, n) => holder.lease({ ttl, near: `home-${n}` })));
  const keys: string[] = [];
  for (const { id } of leases) keys.push(...(await attachKeys(id)));
  const lock = await holder.lock('survivor', { ttl });
  const expectAlive = async (after: string): Promise<void> => {
    const lost = [...leases, lock].flatMap(({ signal }) => (signal.aborted ? String(signal.reason) : []));
    expect(lost, after).toEqual([]);
    expect((await admin.getMany(keys)).includes(undefined), after).toBe(false);
    expect((await admin.locks.get('survivor')).holder?.token, after).toBe(lock.token);
  };

  for (const node of founders) {
    await leadAll(node.nodeId);
    await node.kill();
    await cluster.waitReady();
    await node.restart();
    await expectAlive(`killing ${node.nodeId}`);
  }

  await leadAll('n1');
  founders[0]!.pause();
  await delay(ttlMs);
  founders[0]!.resume();
  await expectAlive('freezing the leader for a whole TTL');

  for (let round = 0; round < 10; round += 1) await transferLeaders();
  await expectAlive('transfers');

  for (const node of founders) {
    await node.kill('SIGTERM');
    await node.restart();
  }
  await expectAlive('a rolling restart');

  await cluster.addNode();
  await vi.waitFor(() => admin.cluster.removeNode('n1'), patience);
  const hasLeft = async () =>
    (await admin.status()).nodes.every(({ nodeId, state }) => nodeId !== 'n1' || state === 'removed');
  await vi.waitUntil(hasLeft, patience);
  await founders[0]!.kill();
  // Whatever a fault has broken shows within one TTL.
  await delay(ttlMs);
  await expectAlive('moving replicas');
});

/** Attaches enough keys to reach every partition. */
async function attachKeys(lease: string): Promise<string[]> {
  const keys = Array.from({ length: 12 }, (_, n) => `{${n}}/${lease}`);
  const results = await admin.batch(keys.map((key) => ({ op: 'put', key, value: '', lease })));
  expect(results.filter(({ type }) => type !== 'put')).toEqual([]);
  return keys;
}

let transfers = 0;

function transferLeaders(): Promise<void> {
  transfers += 1;
  return leadAll(`n${(transfers % 3) + 1}`);
}

async function leadAll(nodeId: string): Promise<void> {
  await Promise.all(partitions.map((id) => vi.waitFor(() => admin.cluster.moveLeader(id, nodeId), patience)));
}

async function restartMostLeading(): Promise<void> {
  await (await cluster.mostLeading()).restart();
}
