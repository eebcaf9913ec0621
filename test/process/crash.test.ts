/**
 * Under load the node that leads most partitions is killed, five times, another one each time, and started again. Nothing
 * acknowledged is lost, no read goes back in time, and what was answered "not applied" is never seen.
 */
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../src/testing/cluster.ts';
import { violations, type WriteOutcome } from '../../src/chaos/versions.ts';
import { startLoad, type Load } from '../../src/chaos/load.ts';
import { logStores } from '../storage/directories.ts';

const rounds = 5;
const perSecondMin = 500;
/** Above the least, because what finds no idle writer is not begun; not far above, or on two slow cores the reads take the writes' time. */
const offeredPerSecond = 750;
/** Each kill waits until so long has seen the least, so that it meets a cluster at work. */
const windowMs = 500;
/** For a machine that others keep busy for a while, too: then the round is not one of those that must count. */
const fullWorkMsMax = 20_000;
const countingRoundsMin = 3;
/** A partition that has no leader again by then has a bug, not bad luck. */
const recoveryMsMax = 10_000;

test.each(logStores)(
  '%s: nothing acknowledged is lost and no read goes back in time while leaders are killed',
  { timeout: 180_000 },
  async (logStore) => {
    const cluster = await startCluster({ partitions: 12, settings: { storage: { logStore } } });
    try {
      const load = await startLoad({
        cluster,
        writersPerPartition: 6,
        writesPerSecond: offeredPerSecond,
        readsPerSecond: offeredPerSecond,
        timeoutMs: 1500,
      });
      const table: Round[] = [];
      for (let round = 0; round < rounds; round += 1)
        table.push(await killMostLeading(cluster, load, table.at(-1)?.victim));
      await load.stop();
      const history = await load.readBack();

      print(table);
      expect(violations(history)).toEqual([]);
      expect(load.unexpected).toEqual([]);
      expect(table.filter(({ perSecond }) => perSecond >= perSecondMin).length).toBeGreaterThanOrEqual(
        countingRoundsMin,
      );
      expect(table.filter(({ unknown }) => unknown > 0).length).toBeGreaterThanOrEqual(countingRoundsMin);
    } finally {
      await cluster.close();
    }
  },
);

interface Round extends Readonly<Record<WriteOutcome, number>> {
  readonly victim: string;
  readonly led: number;
  /** Writes, or reads if they were fewer, in the last moments before the kill. */
  readonly perSecond: number;
  readonly reads: number;
  /** From the kill to the first acknowledgement of a write begun after it; of the partitions that the victim led, the worst. */
  readonly gapMs: number;
}

/** One round: kill, wait until all its partitions take writes again, restart. */
async function killMostLeading(cluster: TestCluster, load: Load, previous: string | undefined): Promise<Round> {
  const { victim, partitions } = await mostLeading(cluster, previous);
  const before = { writes: load.writes.length, reads: load.reads.length };
  const perSecond = await fullWork(load);
  const killedAt = performance.now();
  await victim.kill();
  const acknowledgedAgain = (partition: number): number | undefined =>
    load.writes.find(
      (write) => write.partition === partition && write.outcome === 'acknowledged' && write.startedAt > killedAt,
    )?.endedAt;
  await vi.waitFor(() => expect(partitions.filter((id) => acknowledgedAgain(id) === undefined)).toEqual([]), {
    timeout: recoveryMsMax,
    interval: 10,
  });
  const gapMs = Math.round(Math.max(...partitions.map((id) => (acknowledgedAgain(id) ?? Infinity) - killedAt)));
  await victim.restart();
  const writes = load.writes.slice(before.writes);
  const count = (wanted: WriteOutcome): number => writes.filter(({ outcome }) => outcome === wanted).length;
  return {
    victim: victim.nodeId,
    led: partitions.length,
    perSecond,
    acknowledged: count('acknowledged'),
    not_applied: count('not_applied'),
    unknown: count('unknown'),
    reads: load.reads.length - before.reads,
    gapMs,
  };
}

/** Resolves in a turn of the loop in which writes are in flight and the rate is met, with that rate: nothing may come between it and the kill. */
async function fullWork(load: Load): Promise<number> {
  const giveUpAt = performance.now() + fullWorkMsMax;
  for (;;) {
    await load.writesInFlight(6);
    const perSecond = Math.min(load.perSecond('writes', windowMs), load.perSecond('reads', windowMs));
    if (perSecond >= perSecondMin || performance.now() > giveUpAt) return perSecond;
    await setTimeout(20);
  }
}

interface PartitionStatus {
  readonly id: number;
  readonly leader: string | null;
}

async function mostLeading(
  cluster: TestCluster,
  previous: string | undefined,
): Promise<{ readonly victim: TestNode; readonly partitions: readonly number[] }> {
  const all = (await cluster.request('GET', '/v1/cluster/partitions')).json() as readonly PartitionStatus[];
  const ledBy = (node: TestNode): number[] => all.filter(({ leader }) => leader === node.nodeId).map(({ id }) => id);
  const [most] = cluster.nodes
    .filter(({ nodeId }) => nodeId !== previous)
    .map((victim) => ({ victim, partitions: ledBy(victim) }))
    .toSorted((one, other) => other.partitions.length - one.partitions.length);
  if (most === undefined) throw new Error('a cluster has more than one node');
  return most;
}

function print(table: readonly Round[]): void {
  const columns = ['victim', 'led', 'perSecond', 'acknowledged', 'not_applied', 'unknown', 'reads', 'gapMs'] as const;
  const row = (cells: readonly (string | number)[]): string => cells.map((cell) => String(cell).padStart(13)).join('');
  const lines = table.map((round, index) => row([index + 1, ...columns.map((column) => round[column])]));
  process.stdout.write(`${[row(['round', ...columns]), ...lines].join('\n')}\n`);
}
