/**
 * The working tree opens a cluster that a release has split, with a split in each step in which the release was killed
 * (see `record-splits.js`). It finishes them, cancels them, abandons them, or leaves them to the release again.
 */
import { execFileSync } from 'node:child_process';
import { createReadStream, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import type { SplitRecord } from '../../../src/cluster/map/split-records.ts';
import { startCluster, type ClusterOptions } from '../../start-cluster.ts';
import { all } from '../../client/support/intercepted.ts';
import { MiB, smallDisks } from '../../process/support/small-disks.ts';
import { launch, recordedFile, workingTree } from './builds.js';
import { sendInSession } from './record-level-2.js';
import { describeItem } from './record-level-3.js';
import { stops } from './record-splits.js';
import { bytes, corruption, hex, type Recording } from './recorded-cluster.ts';
import { stoppableSplits } from './stoppable-splits.js';
import { useRelease } from './upgrade.ts';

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

const reversible = stops.slice(0, stops.indexOf('open'));
const irreversible = stops.slice(reversible.length);
const patience = { timeout: 200_000, interval: 500 };
const entriesOf = async (store: Store) => (await all(store.scan({ metadata: true }))).map(describeItem);

/** Returns the bodies of the suites for the recording of a release. */
export function splitSuites(commit: string) {
  let directory: string;
  let recorded: RecordedSplits;
  let parents: Record<string, number>;
  let launched: Awaited<ReturnType<typeof launch>>[] = [];
  let urls: string[];
  let store: Store;
  const logs = () => launched.map(({ node }) => node.stderr()).join('');
  const withoutLease = () => recorded.entries.filter(({ key }) => !recorded.lease.keys.includes(String(bytes(key))));

  const killAll = async () => {
    await Promise.all(launched.map(({ node }) => node.kill()));
  };
  const partitioning = () => store.cluster.partitioning();

  /** Gives the calling suite its own copy of the recording. */
  function useRecording() {
    beforeAll(() => {
      directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
      execFileSync('tar', ['-xzf', recordedFile(commit, 'splits.tar.gz'), '-C', directory]);
      recorded = JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8')) as RecordedSplits;
      parents = readParents(directory, recorded);
      urls = recorded.configs.map(({ http }) => `http://127.0.0.1:${http.port}`);
      store = connect(urls, { timeoutMs: 60_000 });
    });

    afterAll(async () => {
      await store.close();
      await killAll();
      rmSync(directory, { recursive: true });
    });
  }

  async function runOn(build: string, environment?: ClusterOptions['environment']) {
    await killAll();
    const scrub = { everyMs: 8000, retryMs: 500, askEveryMs: 100 };
    launched = await Promise.all(
      recorded.configs.map((config) => launch(build, directory, { ...config, scrub }, environment?.(config.nodeId))),
    );
    await Promise.all(launched.map(({ ready }) => ready));
  }

  /** Runs the working tree until the split of each recorded stop waits before the step that is paired with it. */
  async function runUntil(steps: readonly (readonly [string, string])[]) {
    const splits = stoppableSplits(workingTree, directory);
    await Promise.all([...steps.map(([stop, step]) => splits.runUntil(parents[stop], step)), runOn(splits.build)]);
    return splits;
  }

  /** Waits until the range of the parent belongs to `count` partitions, and none of them is being split. */
  async function expectParts(stop: string, count: number) {
    const [from, to] = recorded.ranges[stop]!;
    const parts = async () => {
      const { splits } = await partitioning();
      const within = (await store.status()).partitions.filter(({ range }) => range[0] >= from && range[1] <= to);
      return within.map(({ id }) => (splits.some(({ partition }) => partition === id) ? 'splitting' : 'settled'));
    };
    await expect.poll(parts, patience).toEqual(Array(count).fill('settled'));
  }

  function upgrade() {
    useRecording();
    beforeAll(() => runOn(workingTree));

    test('every key is served from the start', async () => {
      expect(await entriesOf(store)).toEqual(recorded.entries);
    });

    test.each(stops)('a split that stopped before "%s" finishes', (stop) => expectParts(stop, 2));

    testContents();

    test('a backup that was taken during the splits restores every key without a lease', async () => {
      const cluster = await startCluster({ nodes: 1, partitions: 2 });
      onTestFinished(() => cluster.close());
      const target = connect(cluster.nodes[0]!.url, { timeoutMs: 60_000 });
      onTestFinished(() => target.close());
      await target.restore(createReadStream(join(directory, 'backup.ndjson.gz')), { pauseTtls: true });
      const expected = withoutLease().filter(({ key }) => !key.startsWith(hex('locks/')));
      expect(await entriesOf(target)).toEqual(
        expected.map((entry) => ({ ...entry, etag: expect.any(String) as string })),
      );
    });
  }

  function cancel() {
    let splits: ReturnType<typeof stoppableSplits>;
    useRecording();
    // A copy would start again with `begin`, so every split stays as it was recorded.
    const nextStep = (stop: string) => (reversible.includes(stop) ? 'begin' : stop.replace('second ', ''));
    beforeAll(async () => void (splits = await runUntil(stops.map((stop) => [stop, nextStep(stop)]))));

    test.each(reversible)('ends a split that stopped before "%s"', async (stop) => {
      const partition = parents[stop]!;
      expect(await store.cluster.cancelSplits({ partition })).toMatchObject({ splits: [{ partition }] });
      splits.resume(partition);
      await expectParts(stop, 1);
    });

    test.each(irreversible)('is too late for a split that stopped before "%s", which finishes', async (stop) => {
      const partition = parents[stop]!;
      await expect(store.cluster.cancelSplits({ partition })).rejects.toMatchObject({ code: 'change_refused' });
      splits.resume(partition);
      await expectParts(stop, 2);
    });

    test('leaves a partition that can be split again', async () => {
      await store.cluster.splitPartition(parents['narrow']!);
      await expectParts('narrow', 2);
    });

    testContents();
  }

  function upgradeOnFullDisks() {
    useRecording();

    test('the splits past "narrow" finish, and the others are abandoned', async (context) => {
      const disks = smallDisks(context, 700 * MiB);
      onTestFinished(killAll);
      await runOn(workingTree, disks.environment);
      for (const stop of irreversible) await expectParts(stop, 2);
      for (const stop of reversible) await expectParts(stop, 1);
      expect((await partitioning()).abandoned).toMatchObject(reversible.map(() => ({ cause: 'disk' })));
      expect(await entriesOf(store)).toEqual(recorded.entries);
    });
  }

  function rollback() {
    const release = useRelease();
    useRecording();

    test('the release finishes the splits from the steps in which the working tree was killed', async () => {
      const steps = ['narrow', 'open', 'reset', 'release', 'drop', 'finish'];
      await runUntil(steps.map((step, index) => [stops[index]!, step]));
      await runOn(release);
      for (const stop of stops) await expectParts(stop, 2);
    });

    testContents();
  }

  /** Declares the tests of what the cluster holds once no split is left. */
  function testContents() {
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
        const passed = [
          ...logs().matchAll(/"partition":(\d+),"index":(\d+),.*"replicas":3,.*consistency check passed/g),
        ];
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
  }

  return { upgrade, cancel, upgradeOnFullDisks, rollback };
}

/** The id of each parent, by the step before which its split stopped. */
function readParents(directory: string, { ranges }: RecordedSplits) {
  const text = readFileSync(join(directory, 'n1/map.json'), 'utf8');
  const { splits } = (JSON.parse(text) as { content: { splits: { record: SplitRecord }[] } }).content;
  const unfinished = splits.map(({ record }) => record).filter(({ phase }) => phase !== 'done');
  return Object.fromEntries(stops.map((stop) => [stop, unfinished.find(({ to }) => to === ranges[stop]![1])!.parent]));
}
