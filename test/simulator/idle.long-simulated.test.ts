/** Idle traffic does not grow with the partition count. */
import { expect, test } from 'vitest';
import { totalOf, type LoadByKind } from '../tools/simulator/traffic/meter.ts';
import { TrafficWorld } from '../tools/simulator/traffic/world.ts';

const nodes = 12;
const few = 16;
const many = 512;
/** Long enough for a few rounds of the periodic requests. */
const seconds = 20;
/** Revisions take a byte or two more as they grow. */
const growthMax = 1.1;

async function measureIdle(partitions: number): Promise<readonly LoadByKind[]> {
  const world = new TrafficWorld({ nodes, partitions });
  await world.start();
  await world.recordAll();
  await world.awaitQuiescence();
  return world.measure(seconds);
}

/** The sum and the maximum over the nodes, of messages and of bytes. */
function loadsOf(traffic: readonly LoadByKind[]): readonly number[] {
  return (['messages', 'bytes'] as const).flatMap((unit) => {
    const rates = traffic.map((kinds) => totalOf(kinds)[unit]);
    return [rates.reduce((sum, rate) => sum + rate), Math.max(...rates)];
  });
}

test('the traffic of an idle node does not grow with the number of partitions', async () => {
  const before = await measureIdle(few);
  const after = await measureIdle(many);
  process.stdout.write(`idle traffic of a node: ${JSON.stringify([before, after].map(loadsOf))}\n`);
  for (const [i, load] of loadsOf(after).entries()) {
    expect(load).toBeLessThanOrEqual(growthMax * (loadsOf(before)[i] ?? 0));
  }
  // The groups quiesce, but each node still polls for a newer map.
  expect(new Set(after.flatMap((kinds) => Object.keys(kinds)))).toEqual(new Set(['map.since']));
  for (const kinds of after) expect(totalOf(kinds).bytes).toBeLessThan(1000);
});
