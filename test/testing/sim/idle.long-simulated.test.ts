/** Idle traffic does not grow with the partition count. */
import { expect, test } from 'vitest';
import { measureIdle, type IdleFigures } from '../../../src/testing/sim/idle-world.ts';

const nodes = 12;
const few = 16;
const many = 512;
/** Long enough for a few rounds of the periodic requests. */
const seconds = 20;
/** Revisions take a byte or two more as they grow. */
const growthMax = 1.1;

function loadsOf({ mean, most }: IdleFigures): readonly number[] {
  return [mean.messages, mean.bytes, most.messages, most.bytes];
}

test('the traffic of an idle node does not grow with the number of partitions', async () => {
  const before = await measureIdle({ nodes, partitions: few, seconds });
  const after = await measureIdle({ nodes, partitions: many, seconds });
  process.stdout.write(`idle traffic of a node: ${JSON.stringify([before, after])}\n`);
  for (const [i, load] of loadsOf(after).entries()) {
    expect(load).toBeLessThanOrEqual(growthMax * (loadsOf(before)[i] ?? 0));
  }
  // The groups quiesce, but each node still polls for a newer map.
  expect(Object.keys(after.kinds)).toEqual(['map.since']);
  expect(after.most.bytes).toBeLessThan(1000);
});
