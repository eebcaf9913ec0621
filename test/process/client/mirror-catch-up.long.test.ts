/** Mirrors that have missed writes to twelve partitions on real nodes. */
import { once } from 'node:events';
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect, type Mirror, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

const MiB = 1024 * 1024;
let cluster: TestCluster;
let store: Store;
beforeAll(async () => {
  cluster = await startCluster({ partitions: 12 });
  store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});

/** A store that reaches one node over a link which the test controls. */
async function overLink() {
  const port = Number(new URL(cluster.nodes[0]!.url).port);
  const upstreams = new Set<Socket>();
  let isCut = false;
  const server = createServer((socket) => {
    if (isCut) return void socket.destroy();
    const upstream = dial(port, '127.0.0.1');
    upstreams.add(upstream);
    socket.pipe(upstream).pipe(socket);
    socket.on('error', () => undefined).on('close', () => upstream.destroy());
    upstream.on('error', () => undefined).on('close', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const linked = connect(`127.0.0.1:${(server.address() as AddressInfo).port}`, {
    discovery: false,
    timeoutMs: 60_000,
  });
  onTestFinished(async () => {
    await linked.close();
    server.close();
  });
  return {
    linked,
    cut: () => {
      isCut = true;
      for (const upstream of upstreams) upstream.destroy();
    },
    stall: () => upstreams.forEach((upstream) => upstream.pause()),
    heal: () => {
      isCut = false;
      for (const upstream of upstreams) upstream.resume();
    },
  };
}

const settings = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Changes the settings one after another. The store therefore only has states such as `221111`. */
async function changeSettings(prefix: string, value: string): Promise<void> {
  for (const name of settings) await store.set(prefix + name, value);
}

/** Collects the states of the settings that the mirror's listeners see. */
function statesOf(mirror: Mirror, prefix: string): Set<string> {
  const states = new Set<string>();
  mirror.on('change', () => states.add(settings.map((name) => mirror.get(prefix + name)?.text()).join('')));
  return states;
}

test('after an outage, a mirror takes one step to the present', async () => {
  const { linked, cut, heal } = await overLink();
  await changeSettings('outage/', '1');
  const mirror = await linked.mirror('outage/');
  const states = statesOf(mirror, 'outage/');
  const steps: number[] = [];
  mirror.on('transaction', ({ changes }) => steps.push(changes.length));
  cut();
  await changeSettings('outage/', '2');
  heal();
  await expect.poll(() => states).toContain('222222');
  expect([[...states], steps]).toEqual([['222222'], [6]]);
});

test('so does a mirror that has read too slowly, although its connection has stayed open', async () => {
  const { linked, stall, heal } = await overLink();
  await changeSettings('slow/', '1');
  const mirror = await linked.mirror('slow/');
  const states = statesOf(mirror, 'slow/');
  stall();
  // This fills the sockets and the node's buffer for the watch.
  for (let count = 0; count < 32; count += 1) await store.set('slow/ballast', 'x'.repeat(MiB / 2));
  for (const value of ['2', '3']) await changeSettings('slow/', value);
  heal();
  await expect.poll(() => states).toContain('333333');
  expect([...states]).toEqual(['111111', '333333']);
});

test('sixty mirrors catch up with 24 MB of transactions', async () => {
  const { linked, cut, heal } = await overLink();
  const mirrors = await Promise.all(Array.from({ length: 60 }, () => linked.mirror('crowd/')));
  cut();
  const value = 'x'.repeat(50_000);
  for (let count = 0; count < 240; count += 1) {
    // The unwatched key makes the node hold the transaction until it has read the whole backlog.
    const keys = [`crowd/a${count % 10}`, `crowd/b${count % 10}`, `audit/${count % 10}`];
    await store.txn({ then: keys.map((key) => ({ op: 'put', key, value: key.startsWith('audit') ? '' : value })) });
  }
  await store.set('crowd/last', '');
  heal();
  await expect.poll(() => mirrors.filter(({ size }) => size === 21).length, { timeout: 120_000 }).toBe(60);
}, 300_000);
