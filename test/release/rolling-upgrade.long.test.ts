/** A cluster of the newest release is upgraded one node at a time, while its client and the current one use it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { supportedLevel } from '../../src/core/feature-levels.ts';
import { version } from '../../src/base/version.ts';
import { connect, type Content, type Store } from '../../src/client/connect.ts';
import { readChecked, writeChecked } from '../../src/storage/directory/checked-file.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { ClientWorkload } from '../process/support/client-workload.ts';
import { loadResumed } from '../process/support/load-pause.ts';
import { launch, newestVersion, workingTree } from './support/builds.js';
import { replacer, splitAll, splitAt, startReleased, startWriter, useRelease } from './support/upgrade.ts';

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

test('a rolling upgrade, a rollback and splits disturb no write, watch, transaction, lease or lock', async () => {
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
  const replace = replacer(cluster, keepWriting);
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
  // Each version leads one split, and follows in the other.
  await splitAt(store, 1, first);
  await splitAt(store, 2, third);
  await replace(third, workingTree);
  await replace(second, release);
  await replace(second, workingTree);
  // A version that adds a feature level must finalize here, and then see the release refuse the directory.
  expect(await store.cluster.upgradeStatus()).toMatchObject({ state: 'finalized', activeLevel: supportedLevel });
  for (const [index, node] of cluster.nodes.entries()) {
    expect(await increment(node)).toMatchObject({ results: [{ value: String(index + 1) }] });
  }
  expect((await store.leases.get(leases[1]!.id, { keys: true }))?.keys).toContain('leased-counter');

  await splitAll(store, keepWriting);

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

test('a cluster at level 3 with a member down reaches level 6 as it rolls, and loses nothing', async () => {
  const { cluster, client, urls } = await startReleased(release);
  const [first, second, absent] = cluster.nodes as [TestNode, TestNode, TestNode];
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  // Nothing was written yet, so this is a cluster that nodes of level 3 have formed.
  for (const { dataDir } of cluster.nodes) {
    const file = join(dataDir, 'identity.json');
    writeChecked(file, { ...(readChecked(file) as object), featureLevel: 3, activeLevel: 3 });
  }
  await Promise.all([first.restart(), second.restart()]);
  await using store = client.connect(urls, { timeoutMs: 60_000 });
  const levels = async () => (await store.cluster.upgradeStatus()).nodes.map(({ activeLevel }) => activeLevel);
  await expect.poll(levels).toEqual([3, 3, null]);
  const writer = startWriter(store, 'writer');
  const user = startUser(store, 'user');
  const workers = [writer, user];
  // No quorum is left during a restart, so calls wait until it has ended.
  const replace = replacer(cluster, () => Promise.resolve());

  await nextRounds(workers);
  await replace(first, workingTree);
  await expect.poll(levels).toEqual([6, 6, null]);
  await store.increment('counter', { keepLease: true });
  await nextRounds(workers);
  await replace(second, workingTree);
  await nextRounds(workers);
  // It returns on the release, and applies the commands of a level that it has not promised.
  await replace(absent, release);
  await expect.poll(levels).toEqual([6, 6, 6]);
  for (const partition of [1, 2, 3]) {
    await expect.poll(() => store.cluster.moveLeader(partition, absent.nodeId)).toMatchObject({ leader: 'n3' });
  }
  await nextRounds(workers);
  await replace(absent, workingTree);
  await nextRounds(workers);

  for (const worker of workers) worker.stopped = true;
  await Promise.all(workers.map(({ done }) => done));
  expect(workers.flatMap(({ errors }) => errors)).toEqual([]);
  const counters = await store.getMany(['writer', 'count', 'counter']);
  expect(counters.map(numberIn)).toEqual([writer.rounds, user.rounds, 1]);
  expect([await store.count('writer/'), await store.count('queue/')]).toEqual([3 * writer.rounds, user.rounds]);
  for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
}, 600_000);

test('concurrent calls of both clients are linearizable on a released, mixed and upgraded cluster', async () => {
  const { cluster, client, urls } = await startReleased(release);
  // Each client also retries the other's writes with their idempotency keys.
  const workloads = [
    new ClientWorkload({ callers: 24, prefix: 'old/', store: client.connect(urls), otherStore: connect(urls) }),
    new ClientWorkload({ callers: 24, prefix: 'new/', store: connect(urls), otherStore: client.connect(urls) }),
  ];
  for (const workload of workloads) onTestFinished(() => workload.stop());
  const keepWriting = () => Promise.all(workloads.map((workload) => workload.progress(300)));
  const replace = replacer(cluster, keepWriting);

  await keepWriting();
  for (const member of cluster.nodes) await replace(member, workingTree);
  for (const workload of workloads) {
    await workload.finish();
    expect(workload.seen.retriedElsewhere).toBeGreaterThan(0);
  }
}, 600_000);

test.each([
  ['coordinates', 'n1'],
  ['is another member', 'n3'],
])('a bootstrap in which a released node %s gives a cluster that serves', async (_role, old) => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-mixed-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ports = await freePorts(6);
  const members = ['n1', 'n2', 'n3'].map((nodeId, index) => ({ nodeId, http: ports[index]!, peer: ports[index + 3]! }));
  const nodes = members.map(({ nodeId, http, peer }) => ({
    nodeId,
    http: `http://127.0.0.1:${http}`,
    peer: `127.0.0.1:${peer}`,
  }));
  const launched = await Promise.all(
    members.map(({ nodeId, http, peer }) =>
      launch(nodeId === old ? release : workingTree, directory, {
        nodeId,
        http: { host: '127.0.0.1', port: http },
        peer: { host: '127.0.0.1', port: peer },
        bootstrap: { partitions: 2, replicationFactor: 3, nodes },
      }),
    ),
  );
  for (const { node } of launched) onTestFinished(() => node.kill());
  await Promise.all(launched.map(({ ready }) => ready));

  const store = connect(nodes.find(({ nodeId }) => nodeId === old)!.http, { timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  await expect
    .poll(() => store.cluster.upgradeStatus())
    .toMatchObject({ nodes: members.map(() => ({ activeLevel: supportedLevel })) });
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
  for (const key of keys) await store.set(key, key, { contentType: 'text/plain' });
  const mirror = await store.mirror('');
  expect([...mirror.values()]).toMatchObject(keys.map((key) => ({ key, contentType: 'text/plain' })));
});
