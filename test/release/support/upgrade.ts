/** What the tests beside the newest release share. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, expect, onTestFinished } from 'vitest';
import type { connect, Store } from '../../../src/client/connect.ts';
import type { ClusterOptions, startCluster, TestCluster, TestNode } from '../../../src/testing/cluster.ts';
import type { NodeProcess } from '../../../src/testing/node-process.ts';
import { loadResumed, pauseLoadUntilListening } from '../../process/support/load-pause.ts';
import { startTimeoutMs } from '../../start-cluster.ts';
import { buildOnce, cachedBuild, launch, load, newestRelease, workingTree } from './builds.js';

/** At full speed, the writers would take the CPU time of the restart or the split for which a test waits. */
const writerRestMs = 100;

/** Builds the newest release for the calling suite, and returns its directory, which the tests must not change. */
export function useRelease() {
  beforeAll(() => buildOnce(newestRelease), 600_000);
  return cachedBuild(newestRelease);
}

/** The builds whose nodes must serve the clients of both, by their names in test titles. */
export const bothBuilds = [
  { name: 'released', build: cachedBuild(newestRelease) },
  { name: 'current', build: workingTree },
];

/**
 * Every write is conditional, so one that is lost or applied twice fails. A watch collects the counter's values.
 */
export function startWriter(store: Store, name: string) {
  const writer = {
    store,
    name,
    rounds: 0,
    watched: [] as number[],
    stopped: false,
    errors: [] as unknown[],
  };
  const write = async () => {
    let { etag } = await store.set(name, '0');
    for (; !writer.stopped; writer.rounds += 1) {
      await sleep(writerRestMs);
      await loadResumed();
      ({ etag } = await store.set(name, String(writer.rounds + 1), { ifMatch: etag }));
      const put = { op: 'put', value: name, ifNoneMatch: '*', ttl: '1h' } as const;
      const results = await store.batch(
        [0, 1, 2].map((index) => ({ ...put, key: `${name}/${writer.rounds}/${index}` })),
      );
      for (const result of results) if (result.type === 'failed') throw result.error;
      expect(results).toMatchObject(Array(3).fill({ type: 'put', created: true }));
    }
  };
  const watch = async () => {
    for await (const change of store.watch({ key: name })) {
      if (change.type === 'put') writer.watched.push(Number(change.text()));
    }
  };
  void watch().catch((error: unknown) => writer.errors.push(error));
  return Object.assign(writer, { done: write().catch((error: unknown) => writer.errors.push(error)) });
}

/** By default each node leads one partition. More make every transaction, restart and split slower. */
export async function startReleased(release: string, partitions = 3, options: ClusterOptions = {}) {
  const testing = (await load(release, 'testing/cluster.js')) as { startCluster: typeof startCluster };
  const client = (await load(release, 'client/connect.js')) as { connect: typeof connect };
  const cluster = await testing.startCluster({ timeoutMs: startTimeoutMs, ...options, partitions });
  onTestFinished(() => cluster.close());
  return { cluster, client, urls: cluster.nodes.map(({ url }) => url) };
}

/** Returns a function that restarts a member on another build. It awaits `keepWriting` after the stop and the start. */
export function replacer(
  cluster: TestCluster,
  keepWriting: () => Promise<unknown>,
  environment?: ClusterOptions['environment'],
) {
  const running = new Map<TestNode, NodeProcess>();
  const readiness = async (node: TestNode) => {
    const response = await cluster.request('GET', '/readyz', { node });
    return response.status === 200 ? 'ready' : response.text();
  };
  return async (member: TestNode, build: string) => {
    await (running.get(member) ?? member).kill('SIGTERM');
    await keepWriting();
    const config = JSON.parse(readFileSync(`${member.dataDir}.json`, 'utf8')) as object;
    const { node, ready } = await launch(build, cluster.dataRoot, config, environment?.(member.nodeId));
    running.set(member, node);
    onTestFinished(() => node.kill());
    await pauseLoadUntilListening(member, ready);
    await expect.poll(() => readiness(member)).toBe('ready');
    await keepWriting();
  };
}

/** Splits a partition with `node` as its leader. A split is refused while a restarted node still counts as down. */
export async function splitAt(store: Store, partition: number, { nodeId }: TestNode) {
  const patience = { timeout: 120_000 };
  const { count } = await store.cluster.partitioning();
  const begin = async () => {
    expect(await store.cluster.moveLeader(partition, nodeId)).toMatchObject({ leader: nodeId });
    return store.cluster.splitPartition(partition);
  };
  await expect.poll(begin, patience).toBeDefined();
  await expect.poll(() => store.cluster.partitioning(), patience).toMatchObject({ count: count + 1, splits: [] });
}
