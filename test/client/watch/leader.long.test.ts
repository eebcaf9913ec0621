/** Watches go to the leader of their keys, follow it, and spread when they are many. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Store, type WatchOptions } from '../../../src/client/connect.ts';
import { Leaders } from '../../../src/client/routing/leaders.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { fixDistances } from '../support/fixed-distances.ts';

/** Leaves CPU time for the moves, and is short enough that writes overlap them. */
const writePauseMs = 10;

let cluster: TestCluster;
beforeAll(async () => {
  const settings = { watch: { bookmarkMs: 200 } };
  cluster = await startCluster({ nodes: 3, partitions: 1, settings });
});
afterAll(() => cluster.close());

function storeOf(nodes = cluster.nodes): Store {
  const store = connect(
    nodes.map(({ url }) => url),
    { timeoutMs: 30_000 },
  );
  onTestFinished(() => store.close());
  return store;
}

/** The number of watches on each node that has any. */
async function watchers(): Promise<Record<string, number>> {
  const counts = cluster.nodes.map(async (node) => {
    const metrics = await cluster.request('GET', '/metrics', { node }).catch(() => undefined);
    return [node.nodeId, Number(/^flotilla_watchers (\d+)$/m.exec(metrics?.text() ?? '')?.[1] ?? 0)] as const;
  });
  return Object.fromEntries((await Promise.all(counts)).filter(([, count]) => count > 0));
}

async function start(store: Store, options: WatchOptions): Promise<void> {
  await store
    .watch({ ...options, bookmarks: true })
    [Symbol.asyncIterator]()
    .next();
}

const leader = () => vi.waitUntil(() => cluster.leaderOf(1), 60_000);

/** A store that has fetched the partition map. It does so in the background, after a watch has started. */
async function warmStore(): Promise<Store> {
  const setMap = vi.spyOn(Leaders.prototype, 'setMap');
  onTestFinished(() => setMap.mockRestore());
  const store = storeOf();
  await expect.poll(() => store.watchCursor().then(() => setMap.mock.calls.length)).toBeGreaterThan(0);
  await expect.poll(watchers).toEqual({});
  return store;
}

it('new watches of a key, a tag and a prefix start at the leader', async () => {
  const store = await warmStore();
  // These watches are not read any further, so none of them moves.
  for (const options of [{ key: 'k' }, { prefix: '{tag}/' }, { prefix: 'p/' }]) await start(store, options);
  expect(await watchers()).toEqual({ [(await leader()).nodeId]: 3 });
});

// A burst of watches delays the probes of the followers, which then seem farther than the leader.
it.each([1, 9])('many watches spread over the nodes, with followers at %d ms', async (followerMs) => {
  const { url: leaderUrl } = await leader();
  fixDistances((url) => (url === leaderUrl ? 1 : followerMs));
  const store = await warmStore();
  await Promise.all(Array.from({ length: 200 }, (_, n) => start(store, { key: `k${n}` })));
  const total = async () => Object.values(await watchers()).reduce((sum, count) => sum + count);
  await expect.poll(total).toBe(200);
  const counts = await watchers();
  expect(Object.keys(counts)).toHaveLength(3);
  expect(Math.max(...Object.values(counts))).toBeLessThan(150);
});

it('a watch follows a transfer and a failover, and misses and repeats no event', async () => {
  await expect.poll(watchers).toEqual({});
  const first = await leader();
  const followers = cluster.nodes.filter((node) => node !== first);
  // It knows only a follower, and makes no calls from which it could learn the leader.
  const reader = storeOf(followers.slice(0, 1));
  const writer = storeOf();
  const from = await writer.watchCursor({ prefix: 'n/' });
  const seen: string[] = [];
  const written: string[] = [];
  const stop = new AbortController();
  const reading = (async () => {
    for await (const { keyText } of reader.watch({ prefix: 'n/', from, signal: stop.signal })) seen.push(keyText);
  })();
  const state = { isWriting: true };
  const writing = (async () => {
    while (state.isWriting) {
      // A move must also be exact between the events of one log entry and the next.
      const keys = [0, 1, 2].map((n) => `n/${written.length + n}`);
      await writer.txn({ then: keys.map((key) => ({ op: 'put', key, value: '' })) });
      written.push(...keys);
      await sleep(writePauseMs);
    }
  })();
  const isAtLeader = async () => JSON.stringify(await watchers()) === JSON.stringify({ [(await leader()).nodeId]: 1 });

  await expect.poll(isAtLeader, { interval: 250 }).toBe(true);
  await writer.cluster.moveLeader(1, followers[1]!.nodeId);
  await expect.poll(isAtLeader, { interval: 250 }).toBe(true);
  await (await leader()).kill('SIGKILL');
  await expect.poll(isAtLeader, { interval: 250 }).toBe(true);
  state.isWriting = false;
  await writing;
  await expect.poll(() => seen.at(-1)).toBe(written.at(-1));
  stop.abort();
  await reading;
  expect(seen).toEqual(written);
});
