/** A cluster of the newest release is upgraded and rolled back node by node, while the clients of both use it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { version } from '../../src/base/version.ts';
import { connect, type Content, type Store } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { loadResumed } from '../process/support/load-pause.ts';
import { newestVersion, workingTree } from './support/builds.js';
import { replacer, startReleased, startWriter, useRelease } from './support/upgrade.ts';

const release = useRelease();
const userRestMs = 200;
const accounts = ['bank/a', 'bank/b', 'bank/c', 'bank/d'];
const numberIn = (entry: Content | undefined) => Number(entry?.text() ?? 0);

/** Adds a key for each that the range holds, so a range comparison that passes wrongly leaves a gap or a duplicate. */
async function useRanges(store: Store, leasedKey: string) {
  await store.set(leasedKey, 'still leased', { keepLease: true });
  await store.transaction(async (tx) => {
    let length = 0;
    for await (const _ of tx.scan('queue/', { keysOnly: true, pageSize: 10_000 })) length += 1;
    tx.set(`queue/${length}`, '');
  });
  const { entries } = await store.page({ prefix: 'bank/', consistency: 'snapshot', metadata: true });
  expect(entries.reduce((total, entry) => total + numberIn(entry), 0)).toBe(0);
}

/** Each round makes a transfer, checks the total, counts under a lock, and lists and revokes a lease's keys. */
function startUser(store: Store, name: string) {
  const user = { rounds: 0, stopped: false, errors: [] as unknown[] };
  const transfer = async () => {
    const [from, to] = [accounts[user.rounds % 4]!, accounts[(user.rounds + 1) % 4]!];
    await store.transaction(async (tx) => {
      tx.set(from, String(numberIn(await tx.get(from)) - user.rounds));
      tx.set(to, String(numberIn(await tx.get(to)) + user.rounds));
    });
    const balances = await store.getMany(accounts, { atomic: true });
    expect(balances.reduce((total, entry) => total + numberIn(entry), 0)).toBe(0);
  };
  const countUnderLock = () =>
    store.withLock('count', async (lock) => lock.set('count', String(numberIn(await store.get('count')) + 1)), {
      ttl: '1m',
    });
  const useLease = async () => {
    const lease = await store.lease({ ttl: '1m' });
    const keys = [0, 1, 2].map((index) => `leased/${name}/${user.rounds}/${index}`);
    await Promise.all(keys.map((key) => store.set(key, name, { lease })));
    const listed = [];
    for await (const { key } of store.scan(`leased/${name}/${user.rounds}/`)) listed.push(key);
    expect(listed).toEqual(keys);
    expect(await store.count(`leased/${name}/${user.rounds}/`)).toBe(keys.length);
    await useRanges(store, keys[0]!);
    await lease.revoke();
  };
  const run = async () => {
    for (; !user.stopped; user.rounds += 1) {
      await sleep(userRestMs);
      await loadResumed();
      await Promise.all([transfer(), countUnderLock(), useLease()]);
    }
  };
  return Object.assign(user, { done: run().catch((error: unknown) => user.errors.push(error)) });
}

/** The second round from now is the first that has not begun. */
async function nextRounds(workers: readonly { rounds: number; errors: unknown[] }[]) {
  const goals = workers.map((worker) => ({ worker, goal: worker.rounds + 2 }));
  for (const { worker, goal } of goals) {
    await expect.poll(() => worker.rounds >= goal || worker.errors.length > 0, { timeout: 60_000 }).toBe(true);
    expect(worker.errors).toEqual([]);
  }
}

test('a rolling upgrade and a rollback disturb no write, scan, watch, transaction, lease or lock', async () => {
  const { cluster, client, urls } = await startReleased(release);
  const stores = Object.entries({
    released: client.connect(urls, { timeoutMs: 30_000 }),
    current: connect(urls, { timeoutMs: 30_000 }),
  });
  for (const [, store] of stores) onTestFinished(() => store.close());
  const writers = stores.map(([name, store]) => startWriter(store, name));
  const users = stores.map(([name, store]) => startUser(store, name));
  const mirrors = await Promise.all(stores.map(([, store]) => store.mirror('bank/')));
  const leases = await Promise.all(stores.map(([, store]) => store.lease({ ttl: '30s' })));
  for (const [index, [name, store]] of stores.entries()) await store.set(`kept/${name}`, '', { lease: leases[index]! });

  const keepWriting = () => nextRounds([...writers, ...users]);
  const replaceNode = replacer(cluster, keepWriting);
  const fixed = Array.from({ length: 12 }, (_, index) => `fixed/${10 + index}`);
  await stores[1]![1].batch(fixed.map((key) => ({ op: 'put', key, value: '' })));
  /** A scan of each client has read its first page before the node is replaced, and reads the others afterwards. */
  const replace: typeof replaceNode = async (...given) => {
    const scans = stores.map(([, store]) => store.scan('fixed/', { pageSize: 2 }));
    for (const scan of scans) await scan[Symbol.asyncIterator]().next();
    await replaceNode(...given);
    for (const scan of scans) expect(await Array.fromAsync(scan, ({ key }) => key)).toEqual(fixed.slice(1));
  };
  const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
  const { store } = writers[1]!;
  const versions = async () => (await store.cluster.stats()).map((node) => node.version);
  await store.set('leased-counter', '0', { lease: leases[1]! });
  const increment = async (node: TestNode) => {
    const body = JSON.stringify({ ops: [{ op: 'increment', key: 'leased-counter', keepLease: true }] });
    const headers = { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': '30000' };
    return (await cluster.request('POST', '/v1/batch', { node, body, headers, timeoutMs: 60_000 })).json();
  };

  await replace(first, workingTree);
  await replace(second, workingTree);
  expect(version()).not.toBe(newestVersion);
  await expect.poll(versions).toEqual([version(), version(), newestVersion]);
  await expect.poll(() => store.cluster.history(), { timeout: 60_000 }).toMatchObject({ missing: [] });
  await replace(third, workingTree);
  await expect.poll(versions).toEqual(Array(3).fill(version()));
  // A version that adds a feature level must finalize here, and then see the release refuse the directory.
  expect(await store.cluster.upgradeStatus()).toMatchObject({ state: 'finalized', activeLevel: supportedLevel });
  for (const [index, node] of cluster.nodes.entries()) {
    expect(await increment(node)).toMatchObject({ results: [{ value: String(index + 1) }] });
  }
  expect((await store.leases.get(leases[1]!.id, { keys: true }))?.keys).toContain('leased-counter');

  for (const member of cluster.nodes) await replace(member, release);
  await expect.poll(versions).toEqual(Array(3).fill(newestVersion));

  for (const worker of [...writers, ...users]) worker.stopped = true;
  await Promise.all([...writers, ...users].map(({ done }) => done));
  expect([...writers, ...users].flatMap(({ errors }) => errors)).toEqual([]);
  for (const { name, rounds, watched } of writers) {
    await expect.poll(() => watched.at(-1)).toBe(rounds);
    expect(watched).toEqual(watched.map((_, index) => watched[0]! + index));
    expect(await store.get(`kept/${name}`)).toBeDefined();
  }
  expect(numberIn(await store.get('count'))).toBe(users[0]!.rounds + users[1]!.rounds);
  expect(await store.count('queue/')).toBe(users[0]!.rounds + users[1]!.rounds);
  expect(await store.scan('leased/')[Symbol.asyncIterator]().next()).toMatchObject({ done: true });
  const etags = (await store.getMany(accounts)).map((entry) => entry?.etag);
  for (const mirror of mirrors) await expect.poll(() => accounts.map((key) => mirror.get(key)?.etag)).toEqual(etags);
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
}, 600_000);
