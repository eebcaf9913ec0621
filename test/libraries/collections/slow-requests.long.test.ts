/** Writes and builds finish although every request outlasts the time for which a list of indexes may be trusted. */
import { once } from 'node:events';
import { connect as connectSocket, createServer, type AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { announcementMs } from '../../../src/libraries/collections/index-list.ts';
import { connect, type CallOptions, type Store, type Tx } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { intercepted } from '../../client/support/intercepted.ts';

const schema = z.object({ email: z.string() });
const indexes = { email: { fields: ['email'], unique: true } } as const;
const latencyMs = announcementMs + 20;

/** Returns the address of a relay that delays everything that is sent to the node. */
async function startDistantRelay(url: string): Promise<string> {
  const { hostname, port } = new URL(url);
  const relay = createServer((client) => {
    const node = connectSocket(Number(port), hostname);
    client.on('data', (chunk) => setTimeout(() => node.write(chunk), latencyMs));
    node.pipe(client);
    client.on('error', () => undefined).on('close', () => node.destroy());
    node.on('error', () => client.destroy());
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void relay.close());
  return `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
}

/** Counts the runs of transactions' functions, and the reads of the list of indexes. */
function counting(store: Store): { store: Store; counts: { runs: number; lists: number } } {
  const counts = { runs: 0, lists: 0 };
  const transaction = (_: unknown, run: (tx: Tx) => Promise<unknown>, options: CallOptions) =>
    store.transaction((tx) => {
      counts.runs += 1;
      return run(tx);
    }, options);
  const get = (send: () => unknown, key: string) => {
    if (key === 'users/builds/catalog') counts.lists += 1;
    return send();
  };
  return { store: intercepted(store, { transaction, get }), counts };
}

it('reruns a write at most once for a new index, beside two builds', { timeout: 120_000 }, async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 4 });
  onTestFinished(() => cluster.close());
  const { url } = cluster.nodes[0]!;
  const distantUrl = await startDistantRelay(url);
  function clientOf(address: string): Store {
    const client = connect(address, { timeoutMs: 60_000, discovery: false });
    onTestFinished(() => client.close());
    return client;
  }
  const users = collection(clientOf(url), 'users', { schema, indexes });
  const old = Array.from({ length: 100 }, (_, n) => ({ id: `old${n}`, value: { email: `old${n}` } }));
  await collection(clientOf(url), 'users', { schema }).insertMany(old);

  let isBuilt = false;
  const builds = [0, 1].map(() => collection(clientOf(distantUrl), 'users', { schema, indexes }).buildIndexes());
  const writers = [0, 1, 2].map(async (at) => {
    const { store, counts } = counting(clientOf(distantUrl));
    const plain = collection(store, 'users', { schema });
    let writes = 0;
    for (let isLast = false; !isLast; writes += 1) {
      isLast = isBuilt;
      await plain.set(`new${at}-${writes}`, { email: `new${at}-${writes}` });
    }
    return { ...counts, writes };
  });
  await Promise.all(builds).finally(() => (isBuilt = true));

  const results = await Promise.all(writers);
  for (const { runs, lists, writes } of results) {
    // The one extra run is a rerun before the commit, or else the transaction that adds the entry after it.
    expect(runs).toBeLessThanOrEqual(writes + 1);
    // The list is read at the start, before the commit and after it.
    expect(lists).toBeLessThanOrEqual(3 * runs);
    // Fewer reads would mean that the requests have bypassed the relay.
    expect(lists).toBeGreaterThanOrEqual(3 * writes);
  }
  expect(await users.by('email').count()).toBe(await users.count());
});
