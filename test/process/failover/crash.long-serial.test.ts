/**
 * Kills and restarts the node that leads the most partitions, repeatedly, under a load of single-key requests and
 * batches. No acknowledged write may be lost, no read may be stale, and no write reported as not applied may be seen.
 */
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import type { WriteOutcome } from '../../tools/chaos/versions.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { violations } from '../../chaos/violations.ts';
import { startLoad, type Load } from '../../tools/chaos/load.ts';
import { BatchLoad } from '../support/batch-load.ts';
import { isNodeStarting, pauseLoadUntilListening } from '../support/load-pause.ts';

const roundsMax = 5;
const perSecondMin = 500;
/** The rate of single-key writes, and of reads. A slow machine falls short of it; the batches keep up the total. */
const offeredPerSecond = () => (isNodeStarting() ? 0 : 750);
const writersPerPartition = 12;
const partitionCount = 6;
/** Each kill waits until the minimum rate has held for this long, so that it hits a busy cluster. */
const windowMs = 500;
/** After this wait the node is killed anyway, but the round does not count. */
const fullWorkMsMax = 20_000;
const countingRoundsMin = 3;
const recoveryMsMax = 60_000;

test('no acknowledged write is lost and no read is stale while leaders are killed', async () => {
  const cluster = await startCluster({ partitions: partitionCount, failover: true });
  try {
    const load = await startLoad({
      cluster,
      writersPerPartition,
      get writesPerSecond() {
        return offeredPerSecond();
      },
      get readsPerSecond() {
        return offeredPerSecond();
      },
      // No more than there are writers, or reads would crowd out the writes when CPU time is short.
      readsInFlightMax: writersPerPartition * partitionCount,
      timeoutMs: 1500,
    });
    const batches = new BatchLoad(cluster);
    const table: Round[] = [];
    const busyRounds = () => table.filter(({ perSecond }) => perSecond >= perSecondMin).length;
    const interruptingRounds = () => table.filter(({ unknown }) => unknown > 0).length;
    while (table.length < roundsMax && Math.min(busyRounds(), interruptingRounds()) < countingRoundsMin)
      table.push(await killMostLeading(cluster, load, batches, table.at(-1)?.victim));
    await Promise.all([load.stop(), batches.stop()]);
    const history = await load.readBack();
    await batches.readBack();

    print(table);
    expect(violations(history)).toEqual([]);
    expect(violations(batches)).toEqual([]);
    expect([...load.unexpected, ...batches.unexpected]).toEqual([]);
    expect(busyRounds()).toBeGreaterThanOrEqual(countingRoundsMin);
    expect(interruptingRounds()).toBeGreaterThanOrEqual(countingRoundsMin);
  } finally {
    await cluster.close();
  }
});

/** The counts are of single-key requests. */
interface Round extends Readonly<Record<WriteOutcome, number>> {
  readonly victim: string;
  readonly led: number;
  /** The lower of the rates of acknowledged writes and of reads just before the kill, including batches. */
  readonly perSecond: number;
  readonly reads: number;
  /** From the kill to the first acknowledgement of a write begun after it; of the partitions that the victim led, the worst. */
  readonly gapMs: number;
}

/** One round: kill, wait until all its partitions take writes again, restart. */
async function killMostLeading(
  cluster: TestCluster,
  load: Load,
  batches: BatchLoad,
  previous: string | undefined,
): Promise<Round> {
  const { victim, partitions } = await mostLeading(cluster, previous);
  const before = { writes: load.writes.length, reads: load.reads.length };
  const perSecond = await fullWork(load, batches);
  const killedAt = performance.now();
  await victim.kill();
  const acknowledgedAgain = (partition: number): number | undefined =>
    load.writes.find(
      (write) => write.partition === partition && write.outcome === 'acknowledged' && write.startedAt > killedAt,
    )?.endedAt;
  await vi.waitFor(() => expect(partitions.filter((id) => acknowledgedAgain(id) === undefined)).toEqual([]), {
    timeout: recoveryMsMax,
    interval: 50,
  });
  const gapMs = Math.round(Math.max(...partitions.map((id) => (acknowledgedAgain(id) ?? Infinity) - killedAt)));
  await pauseLoadUntilListening(victim, victim.restart());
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

/** Resolves to the rate once it is met and writes are in flight. The kill must follow in the same turn of the loop. */
async function fullWork(load: Load, batches: BatchLoad): Promise<number> {
  const giveUpAt = performance.now() + fullWorkMsMax;
  for (;;) {
    await load.writesInFlight(6);
    const writes = [load, batches].flatMap(({ writes }) => recent(writes));
    const reads = [load, batches].flatMap(({ reads }) => recent(reads));
    const acknowledged = writes.filter(({ outcome }) => outcome === 'acknowledged');
    const perSecond = (Math.min(acknowledged.length, reads.length) * 1000) / windowMs;
    if (perSecond >= perSecondMin || performance.now() > giveUpAt) return perSecond;
    await setTimeout(20);
  }
}

/** Returns the operations that ended within the window. They are recorded in order of completion. */
function recent<T extends { readonly endedAt: number }>(operations: readonly T[]): T[] {
  const since = performance.now() - windowMs;
  return operations.slice(operations.findLastIndex(({ endedAt }) => endedAt <= since) + 1);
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
