/** With default settings, a wiped node with 320 MiB in one partition is rebuilt under 5 MiB/s of writes. */
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { GiB, KiB, MiB } from '../../../src/config/declaration.ts';
import { parseExposition, valueOf } from '../../server/metrics/exposition.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const value = randomBytes(256 * KiB);
const keys = (320 * MiB) / value.length;
const writers = 8;
const writeEveryMs = (1000 * writers * value.length) / (5 * MiB);
const rebuiltWithinMs = 600_000;

test.each([1, 'auto'] as const)('partitions: %s', { timeout: 2 * rebuiltWithinMs }, async (partitions) => {
  const cluster = await startCluster({ partitions, failover: true });
  onTestFinished(() => cluster.close());
  const put = async (key: number, node: TestNode): Promise<number> =>
    (await cluster.request('PUT', `/v1/kv/k${key % keys}?route=forward`, { node, body: value })).status;
  const fill = async (first: number): Promise<void> => {
    for (let key = first; key < keys; key += writers) {
      await vi.waitUntil(async () => (await put(key, cluster.nodes[0]!)) < 300, { timeout: 60_000 });
    }
  };
  await Promise.all(Array.from({ length: writers }, (_, writer) => fill(writer)));
  const leader = await vi.waitUntil(() => cluster.leaderOf(1), { timeout: 60_000 });
  const victim = cluster.nodes.findLast((node) => node !== leader)!;
  await victim.kill();
  rmSync(victim.dataDir, { recursive: true });

  const failures: number[] = [];
  let writes = 0;
  let isWriting = true;
  const write = async (): Promise<void> => {
    for (let dueAt = performance.now(); isWriting; dueAt += writeEveryMs) {
      await sleep(Math.max(0, dueAt - performance.now()));
      const status = await put((writes += 1), leader);
      if (status >= 300) failures.push(status);
    }
  };
  const startedAt = performance.now();
  const writing = Promise.all(Array.from({ length: writers }, write));
  let diskBytesMax = 0;
  try {
    await victim.restart();
    await vi.waitUntil(
      async () => {
        diskBytesMax = Math.max(diskBytesMax, directoryBytes(leader));
        return isRebuilt(cluster, victim, leader);
      },
      { timeout: rebuiltWithinMs, interval: 1000 },
    );
  } catch (error) {
    const operations = await cluster.request('GET', '/v1/cluster/operations', { node: leader });
    throw new Error(`not rebuilt, with ${failures.length} of ${writes} writes failed: ${operations.text()}`, {
      cause: error,
    });
  } finally {
    isWriting = false;
    await writing;
  }
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  const figures = { seconds, writtenMiB: (writes * value.length) / MiB, leaderDiskMiB: Math.round(diskBytesMax / MiB) };
  process.stdout.write(`${JSON.stringify(figures)}
`);
  expect(failures).toEqual([]);
  expect(diskBytesMax).toBeLessThan(4 * GiB);
  const metrics = parseExposition((await cluster.request('GET', '/metrics', { node: victim })).text());
  expect(valueOf(metrics, 'flotilla_snapshots_installed_total'), 'at most one for each group').toBeLessThanOrEqual(2);
});

interface ReplicaStatus {
  readonly nodeId: string;
  readonly role: string;
  readonly state: string;
  readonly matchIndex: number;
}

async function isRebuilt(cluster: TestCluster, victim: TestNode, node: TestNode): Promise<boolean> {
  const status = await cluster.request('GET', '/v1/cluster/partitions/1', { node });
  const { replicas } = status.json() as { replicas?: ReplicaStatus[] };
  const replica = replicas?.find(({ nodeId }) => nodeId === victim.nodeId);
  const votes = replica?.state === 'ok' && replica.role !== 'learner' && replica.matchIndex > 0;
  const answer = await cluster.request('GET', '/v1/cluster/operations', { node });
  return votes && (answer.json() as { operations?: unknown[] }).operations?.length === 0;
}

/** A file may be deleted while it is counted. */
function directoryBytes({ dataDir }: TestNode): number {
  const paths = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  return paths.reduce((sum, path) => sum + (statSync(join(dataDir, path), { throwIfNoEntry: false })?.size ?? 0), 0);
}
