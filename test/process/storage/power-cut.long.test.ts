/**
 * All three nodes lose power during writes, which discards everything not yet fsynced. Every acknowledged write must
 * survive. The same test must detect losses with nodes that do not fsync, or that respond before it completes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { FaultyDisks } from '../../tools/chaos/disk.ts';
import type { History } from '../../tools/chaos/versions.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { violations } from '../../chaos/violations.ts';
import { startLoad, type Load } from '../../tools/chaos/load.ts';
import { logStores } from '../../storage/directories.ts';
import { answersBeforeFsync, programWith } from '../support/patched-program.ts';

/** Writes acknowledged before the power cut, which takes a second or two on the slow disk. */
const acknowledgedMin = 600;

/** A slow disk, so that writes are always waiting for a sync. */
const syncDelayMs = 40;

const partitions = 3;

let directory: string;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'flotilla-power-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

let disks: FaultyDisks;
const environment = (nodeId: string): Readonly<Record<string, string>> => {
  const variables = disks.environment(nodeId);
  disks.set(nodeId, { syncDelayMs });
  return variables;
};

beforeEach((context) => {
  const prepared = FaultyDisks.prepare(directory);
  if (typeof prepared === 'string') return context.skip(`${prepared}: surviving a power cut was NOT checked`);
  disks = prepared;
  return undefined;
});

test.each(logStores)(
  'every acknowledged write survives a power cut of all nodes, with the log in %s',
  async (logStore) => {
    const settings = { storage: { logStore } };
    const cluster = await startCluster({ partitions, environment, settings, failover: true });
    try {
      const { history, kept } = await writeAndCutPower(cluster);
      // The syncs were recorded, so each node kept its written data.
      for (const bytes of kept) expect(bytes).toBeGreaterThan(acknowledgedMin * 20);
      expect(violations(history)).toEqual([]);
    } finally {
      await cluster.close();
    }
  },
);

// Each log store gets one of the two faults. `fsync.long.test.ts` pairs them the other way round.
test('the test finds the loss when nodes do not fsync', async () => {
  await expectLoss(
    await startCluster({
      partitions,
      environment,
      settings: { storage: { logStore: 'leveldb', sync: false } },
      failover: true,
    }),
  );
});

test('the test finds the loss when nodes respond before their fsync completes', async () => {
  const program = await programWith(answersBeforeFsync);
  try {
    await expectLoss(
      await program.startCluster({ partitions, environment, settings: { storage: { logStore: 'wal' } } }),
    );
  } finally {
    program.remove();
  }
});

async function expectLoss(cluster: TestCluster): Promise<void> {
  try {
    const outcome = await writeAndCutPower(cluster).catch((error: unknown) => error);
    // A node stops, now or later, if it detects the loss or breaks an invariant. Otherwise it serves without the data.
    const stopped = /exited with code (1|70|74) before it was ready|exited unexpectedly|is damaged/;
    if (outcome instanceof Error) expect(outcome.message).toMatch(stopped);
    else expect(violations((outcome as PowerCut).history).length).toBeGreaterThan(0);
  } finally {
    await cluster.close();
  }
}

/** Rejects when a node detects missing data. If all do, each waits for the others to let it rejoin. */
async function damageFound(cluster: TestCluster, ended: Promise<unknown>): Promise<void> {
  const state = { ended: false };
  void ended.catch(() => undefined).then(() => (state.ended = true));
  while (!state.ended) {
    const found = cluster.nodes.find((node) => node.stderr().includes('quarantined the corrupt data directory'));
    if (found !== undefined) throw new Error(`the directory of ${found.nodeId} is damaged`);
    await delay(50);
  }
}

interface PowerCut {
  readonly history: History;
  /** Bytes of each node that survived. */
  readonly kept: readonly number[];
}

/** Waits for the outcome of a write that starts from now on. With stalled disks, a correct cluster times it out. */
async function nextWrite(load: Load): Promise<void> {
  const since = performance.now();
  await vi.waitUntil(() => load.writes.some(({ startedAt }) => startedAt > since), { timeout: 60_000, interval: 10 });
}

async function writeAndCutPower(cluster: TestCluster): Promise<PowerCut> {
  const load = await startLoad({
    cluster,
    writersPerPartition: 16,
    writesPerSecond: 100_000,
    readsPerSecond: 0,
    timeoutMs: 5000,
  });
  while (load.writes.filter(({ outcome }) => outcome === 'acknowledged').length < acknowledgedMin) {
    await load.writesInFlight(10);
  }
  // However late the kill comes, whatever is acknowledged too early from here on is still unsynced then.
  for (const { nodeId } of cluster.nodes) disks.set(nodeId, { stalled: true });
  await nextWrite(load);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await load.stop();
  const kept = cluster.nodes.map((node) => disks.cutPower(node.dataDir).kept);
  for (const { nodeId } of cluster.nodes) disks.set(nodeId, {});
  // Restarts them together, because a node cannot become ready alone.
  const restarts = Promise.all(cluster.nodes.map((node) => node.restart()));
  await Promise.race([restarts, damageFound(cluster, restarts)]);
  return { history: await load.readBack(), kept };
}
