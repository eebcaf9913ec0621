/**
 * The working tree opens a cluster that a release has split, and finishes a split from each step in which the release
 * was killed (see `support/record-splits.js`).
 */
import { execFileSync } from 'node:child_process';
import { createReadStream, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { startCluster } from '../../src/testing/cluster.ts';
import { all } from '../client/intercepted.ts';
import { launch, recordedFile, workingTree } from './support/builds.js';
import { sendInSession } from './support/record-level-2.js';
import { describeItem } from './support/record-level-3.js';
import { stops } from './support/record-splits.js';
import { bytes, corruption, hex, type Recording } from './support/recorded-cluster.ts';

interface RecordedSplits extends Pick<Recording, 'configs' | 'batch'> {
  /** The hashes of each parent, by the step before which its split stopped. */
  ranges: Record<string, [number, number]>;
  entries: { key: string; value: string; etag: string }[];
  lease: { id: string; keys: string[] };
  lock: { name: string; token: number };
  session: { id: string; key: string; latest: object };
  /** From before the unfinished splits. `changes` are the events since then. */
  cursor: string;
  changes: string[];
}

const patience = { timeout: 100_000, interval: 200 };
const entriesOf = async (store: Store) => (await all(store.scan({ metadata: true }))).map(describeItem);

describe.each(['11f499e6'])('%s', (commit) => {
  let directory: string;
  let recorded: RecordedSplits;
  let launched: Awaited<ReturnType<typeof launch>>[];
  let urls: string[];
  let store: Store;
  const logs = () => launched.map(({ node }) => node.stderr()).join('');
  const withoutLease = () => recorded.entries.filter(({ key }) => !recorded.lease.keys.includes(String(bytes(key))));

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
    execFileSync('tar', ['-xzf', recordedFile(commit, 'splits.tar.gz'), '-C', directory]);
    recorded = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as RecordedSplits;
    urls = recorded.configs.map(({ http }) => `http://127.0.0.1:${http.port}`);
    store = connect(urls, { timeoutMs: 60_000 });
    const scrub = { everyMs: 2000, retryMs: 500 };
    launched = await Promise.all(
      recorded.configs.map((config) => launch(workingTree, directory, { ...config, scrub })),
    );
    await Promise.all(launched.map(({ ready }) => ready));
  });

  afterAll(async () => {
    await store.close();
    await Promise.all(launched.map(({ node }) => node.kill()));
    rmSync(directory, { recursive: true });
  });

  test('every key is served from the start', async () => {
    expect(await entriesOf(store)).toEqual(recorded.entries);
  });

  test.each(stops)('a split that stopped before "%s" finishes', async (stop) => {
    const [from, to] = recorded.ranges[stop]!;
    const settledHalves = async () => {
      const { splits } = await store.cluster.partitioning();
      const halves = (await store.status()).partitions.filter(({ range }) => range[0] >= from && range[1] <= to);
      return halves.filter(({ id }) => splits.every(({ partition }) => partition !== id));
    };
    await expect.poll(settledHalves, patience).toHaveLength(2);
  });

  test('every key is then stored once, with its value, ETag, content type and TTL', async () => {
    expect(await entriesOf(store)).toEqual(recorded.entries);
    const entries = await store.getMany(recorded.entries.map(({ key }) => bytes(key)));
    expect(entries.map((entry) => entry?.etag)).toEqual(recorded.entries.map(({ etag }) => etag));
    const hoursLeft = entries
      .flatMap((entry) => entry!.expiresAt ?? [])
      .map((at) => (at.getTime() - Date.now()) / 3_600_000);
    expect(new Set(hoursLeft.map(Math.round))).toEqual(new Set([24]));
    const storedKeys = async () => (await store.status()).partitions.reduce((sum, { keys = 0 }) => sum + keys, 0);
    await expect.poll(storedKeys).toBe(recorded.entries.length);
  });

  test('the scrub finds the three replicas of every partition equal', async () => {
    const { partitions } = await store.status();
    const unchecked = () => {
      const passed = [...logs().matchAll(/"partition":(\d+),"index":(\d+),.*"replicas":3,.*consistency check passed/g)];
      return partitions.filter(({ id, commitIndex }) =>
        passed.every(([, partition, index]) => Number(partition) !== id || Number(index) < commitIndex),
      );
    };
    await expect.poll(unchecked, patience).toEqual([]);
  });

  test('retries get their first results, and change nothing', async () => {
    const { batch, session } = recorded;
    const replayed = await store.batch(batch.operations, { idempotencyKey: batch.idempotencyKey });
    expect(replayed).toMatchObject(batch.etags.map((etag) => ({ etag })));
    expect(await sendInSession(urls[0], undefined, session, 2)).toEqual(session.latest);
    expect(await entriesOf(store)).toEqual(recorded.entries);
  });

  test('the lease takes exactly its keys with it, and a released watch cursor gets every event once', async () => {
    const { lease, cursor, changes } = recorded;
    expect((await store.leases.get(lease.id, { keys: true }))?.keys?.toSorted()).toEqual(lease.keys);
    await store.leases.revoke(lease.id);
    expect(await entriesOf(store)).toEqual(withoutLease());

    const revoked = lease.keys.filter((key) => key.startsWith('key/'));
    const expected = [...changes, ...revoked.map((key) => `delete ${key}`)];
    const events = [];
    for await (const { type, keyText } of store.watch({ prefix: 'key/', from: cursor })) {
      if (events.push(`${type} ${keyText}`) === expected.length) break;
    }
    expect(events.toSorted()).toEqual(expected.toSorted());
  });

  test('the lock passes to its waiter with a higher token', async () => {
    const { name, token } = recorded.lock;
    const { holder } = await store.locks.get(name);
    expect(holder).toMatchObject({ token, value: 'holder' });
    await store.leases.revoke(holder!.lease);
    const next = (await store.locks.get(name)).holder;
    expect(next?.value).toBe('waiter');
    expect(next?.token).toBeGreaterThan(token);
  });

  test('no node reported corruption or was rebuilt from its peers', () => expect(logs()).not.toMatch(corruption));

  test('a backup that was taken during the splits restores every key without a lease', async () => {
    const cluster = await startCluster({ nodes: 1, partitions: 2, timeoutMs: 60_000 });
    onTestFinished(() => cluster.close());
    const target = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
    onTestFinished(() => target.close());
    await target.restore(createReadStream(join(directory, 'backup.ndjson.gz')));
    const expected = withoutLease().filter(({ key }) => !key.startsWith(hex('locks/')));
    expect(await entriesOf(target)).toEqual(
      expected.map((entry) => ({ ...entry, etag: expect.any(String) as string })),
    );
  });
});
