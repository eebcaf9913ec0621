/**
 * A cluster of a release from feature level 2 on is upgraded one node at a time, while its client and the current
 * one use the features of its level.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { supportedLevel } from '../../../src/base/feature-levels.ts';
import { connect, type Content, type Store } from '../../../src/client/connect.ts';
import type { TestNode } from '../../../src/testing/cluster.ts';
import { ClientWorkload } from '../../process/support/client-workload.ts';
import { loadResumed } from '../../process/support/load-pause.ts';
import { workingTree } from './builds.js';
import { replacer, splitAll, splitAt, startReleased, startWriter, useRelease } from './upgrade.ts';

const { version } = JSON.parse(readFileSync(join(workingTree, 'package.json'), 'utf8')) as { version: string };
const userRestMs = 200;
const accounts = ['bank/a', 'bank/b', 'bank/c', 'bank/d'];
const numberIn = (entry: Content | undefined) => Number(entry?.text() ?? 0);

/** Adds a key for each that the range holds, so a range comparison that passes wrongly leaves a gap or a duplicate. */
async function useLevel3(store: Store, leasedKey: string) {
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
function startUser(store: Store, name: string, level: number) {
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
    if (name === 'current') expect(await store.count(`leased/${name}/${user.rounds}/`)).toBe(keys.length);
    if (level >= 3) await useLevel3(store, keys[0]!);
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

const startingPoints: Record<string, { releasedVersion: string; level: number; partitions?: number }> = {
  ead60f5: { releasedVersion: '0.1.0', level: 2 },
  '996b77d4': { releasedVersion: '0.2.0', level: 3 },
  '1d702b92': { releasedVersion: '0.3.0', level: 4, partitions: 12 },
  '11f499e6': { releasedVersion: '0.4.0', level: 5 },
  '2c9f3268': { releasedVersion: '0.5.0', level: 6 },
  bb443d0b: { releasedVersion: '0.6.0', level: 6 },
  b23f8b3b: { releasedVersion: '0.7.0', level: 6 },
};

/** Declares the tests of one release. */
export function testUpgradeFrom(commit: string) {
  const { releasedVersion, level, partitions } = startingPoints[commit]!;
  const release = useRelease(commit);
  const raisesLevel = level < supportedLevel;

  test('a rolling upgrade, a rollback, finalizing and splits disturb no write, watch, transaction, lease or lock', async () => {
    const { cluster, client, urls } = await startReleased(release, partitions);
    const stores = Object.entries({
      released: client.connect(urls, { timeoutMs: 30_000 }),
      current: connect(urls, { timeoutMs: 30_000 }),
    });
    for (const [, store] of stores) onTestFinished(() => store.close());
    const writers = stores.map(([name, store]) => startWriter(store, name));
    const users = stores.map(([name, store]) => startUser(store, name, level));
    const mirrors = await Promise.all(stores.map(([, store]) => store.mirror('bank/')));
    const leases = await Promise.all(stores.map(([, store]) => store.lease({ ttl: '30s' })));
    for (const [index, [name, store]] of stores.entries())
      await store.set(`kept/${name}`, '', { lease: leases[index]! });

    // The second round from now is the first that has not begun.
    const keepWriting = async () => {
      const goals = [...writers, ...users].map((worker) => ({ worker, goal: worker.rounds + 2 }));
      for (const { worker, goal } of goals) {
        await expect.poll(() => worker.rounds >= goal || worker.errors.length > 0, { timeout: 60_000 }).toBe(true);
        expect(worker.errors).toEqual([]);
      }
    };
    const replace = replacer(cluster, keepWriting);
    const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
    const { store } = writers[1]!;
    const versions = async () => (await store.cluster.stats()).map((node) => node.version);
    // Needs level 4. Below it, only an upgraded node knows the option.
    await store.set('leased-counter', '0', { lease: leases[1]! });
    const increment = async (node: TestNode) => {
      const body = JSON.stringify({ ops: [{ op: 'increment', key: 'leased-counter', keepLease: true }] });
      const headers = { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': '30000' };
      return (await cluster.request('POST', '/v1/batch', { node, body, headers, timeoutMs: 60_000 })).json();
    };

    await replace(first, workingTree);
    await replace(second, workingTree);
    expect(version).not.toBe(releasedVersion);
    await expect.poll(versions).toEqual([version, version, releasedVersion]);
    const missing = level < 3 ? ['n3'] : [];
    await expect.poll(() => store.cluster.history(), { timeout: 60_000 }).toMatchObject({ missing });
    if (level < 4) {
      expect(await increment(first)).toMatchObject({ code: 'feature_not_enabled' });
      expect(await increment(third)).toMatchObject({ code: 'invalid_request' });
    }
    if (raisesLevel) {
      const early = await cluster.request('POST', '/v1/cluster/upgrade/finalize', { node: first, timeoutMs: 60_000 });
      expect(early.json()).toMatchObject({ code: 'change_refused' });
    }
    if (level >= 5) {
      // Each version leads one split, and follows in the other.
      await splitAt(store, 1, first);
      await splitAt(store, 2, third);
    }
    await replace(third, workingTree);
    if (level < 4) {
      await expect(store.increment('leased-counter', { keepLease: true })).rejects.toMatchObject({
        code: 'feature_not_enabled',
      });
    }
    await replace(second, release);
    await replace(second, workingTree);
    if (level < 5) await expect(store.cluster.splitPartition(1)).rejects.toMatchObject({ code: 'feature_not_enabled' });
    const state = raisesLevel ? 'pending' : 'finalized';
    expect(await store.cluster.upgradeStatus()).toMatchObject({ state, activeLevel: level });
    const finalize = () => store.cluster.finalizeUpgrade().catch((error: unknown) => error);
    await expect.poll(finalize, { timeout: 60_000 }).toMatchObject({ state: 'finalized', activeLevel: supportedLevel });
    for (const [index, node] of cluster.nodes.entries()) {
      expect(await increment(node)).toMatchObject({ results: [{ value: String(index + 1) }] });
    }
    expect((await store.leases.get(leases[1]!.id, { keys: true }))?.keys).toContain('leased-counter');
    if (raisesLevel) {
      await expect(replace(second, release)).rejects.toThrow();
      expect(second.stderr()).toContain(
        `is at feature level ${supportedLevel}, but this version supports up to ${level}`,
      );
      await replace(second, workingTree);
    }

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
    if (level >= 3) expect(await store.count('queue/')).toBe(users[0]!.rounds + users[1]!.rounds);
    expect(await store.scan('leased/')[Symbol.asyncIterator]().next()).toMatchObject({ done: true });
    const etags = (await store.getMany(accounts)).map((entry) => entry?.etag);
    for (const mirror of mirrors) await expect.poll(() => accounts.map((key) => mirror.get(key)?.etag)).toEqual(etags);
    for (const node of cluster.nodes) expect(node.stderr()).not.toMatch(/"level":60|quarantin|set aside|corrupt/i);
  }, 600_000);

  test('concurrent calls of both clients are linearizable on a released, mixed and upgraded cluster', async () => {
    const { cluster, client, urls } = await startReleased(release);
    // Each client also retries the other's writes with their idempotency keys.
    const shared = { callers: 24, increments: true, aborts: true };
    const workloads = [
      new ClientWorkload({ ...shared, prefix: 'old/', store: client.connect(urls), otherStore: connect(urls) }),
      new ClientWorkload({ ...shared, prefix: 'new/', store: connect(urls), otherStore: client.connect(urls) }),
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
}
