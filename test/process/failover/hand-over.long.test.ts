/**
 * A node is stopped while clients use all three. It transfers its leaderships before it exits, every request gets a
 * definite outcome, and nothing is lost.
 */
import { expect, test, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { violations } from '../../chaos/violations.ts';
import { startLoad, type Load } from '../../tools/chaos/load.ts';
import { steadyLeaders } from '../support/steady-settings.ts';

const partitions = 6;
/**
 * Long enough that each of the load's connections is used once more and told to close. If one were closed while idle, a
 * client could reuse it before noticing, which no server can prevent.
 */
const drainIdleMs = 2000;
const idleConnectionsMax = 8;
/** Required both before and after the stop. */
const writesMin = 150;

test('a node stops under load with no unknown outcome and no lost write', async () => {
  // An election, or a transfer that is given up, could leave an outcome unknown.
  const raft = { ...steadyLeaders, handOverTimeoutMs: 30_000 };
  const settings = { logLevel: 'debug', raft, limits: { drainIdleMs } } as const;
  const cluster = await startCluster({ partitions, settings });
  try {
    const load = await startLoad({
      cluster,
      writersPerPartition: 3,
      writesPerSecond: 200,
      readsPerSecond: 100,
      timeoutMs: 30_000,
      idleConnectionsMax,
    });
    await acknowledged(load, writesMin);
    const victim = await cluster.mostLeading();
    const led = await ledBy(cluster, victim);
    expect(led.length).toBeGreaterThan(0);

    await victim.kill('SIGTERM');
    // A shutdown that exceeds its time limit exits with 1.
    expect(await victim.exited()).toEqual({ code: 0, signal: null });
    expect(handedOver(victim, led)).toEqual(led);

    await acknowledged(load, load.writes.length + writesMin);
    await load.stop();
    for (const partition of led) expect((await cluster.leaderOf(partition))?.nodeId).not.toBe(victim.nodeId);
    await victim.restart();
    const history = await load.readBack();
    expect(load.writes.filter(({ outcome }) => outcome === 'unknown')).toEqual([]);
    expect(load.unexpected).toEqual([]);
    expect(violations(history)).toEqual([]);
  } finally {
    await cluster.close();
  }
});

async function acknowledged(load: Load, count: number): Promise<void> {
  await vi.waitUntil(() => load.writes.filter(({ outcome }) => outcome === 'acknowledged').length >= count, {
    timeout: 60_000,
    interval: 10,
  });
}

async function ledBy(cluster: TestCluster, node: TestNode): Promise<number[]> {
  const all = (await cluster.request('GET', '/v1/cluster/partitions')).json() as readonly PartitionStatus[];
  return all.filter(({ leader }) => leader === node.nodeId).map(({ id }) => id);
}

interface PartitionStatus {
  readonly id: number;
  readonly leader: string | null;
}

/** The partitions in `led` for which the node saw a new leader between the stop signal and its exit. */
function handedOver(node: TestNode, led: readonly number[]): number[] {
  const lines = node.stderr().trimEnd().split('\n');
  const notes = lines.map((line) => JSON.parse(line) as LogNote);
  const stopping = notes.findIndex(({ msg }) => msg === 'stopping');
  const moved = notes.slice(stopping).flatMap(({ msg, partition, leader }) => {
    const another = leader !== undefined && leader !== node.nodeId;
    return msg === 'leadership changed' && another ? [partition] : [];
  });
  return led.filter((partition) => stopping >= 0 && moved.includes(partition));
}

interface LogNote {
  readonly msg: string;
  readonly partition?: number;
  readonly leader?: string;
}
