/** Every heavy load beside a neighbour. `test/seeded/scheduler.ts` adds two runs, and shows that the checks can fail. */
import { expect, test } from 'vitest';
import type { LoadName } from '../tools/simulator/neighbours/loads.ts';
import { simulate } from '../tools/simulator/simulation.ts';
import { runTool } from '../cli/program.ts';
import { besideNeighbour } from './kept-seeds.ts';

const seeds: Record<LoadName, readonly number[]> = {
  revoke: [4],
  large: [1, 13],
  small: [11],
  batch: [9],
  scan: [5, 13],
  count: [9, 16],
  start: [19],
  delete: [6],
  hot: [13],
  expiry: [3],
  flood: [8],
};

for (const [load, ofLoad] of Object.entries(seeds) as [LoadName, readonly number[]][]) {
  test.each(ofLoad)(`sim --neighbours ${load} --seed %i`, async (seed) => {
    const { violation, neighbours } = await simulate({ seed, swarm: { ...besideNeighbour, neighbours: load } });
    expect(violation).toBeUndefined();
    if (load === 'flood') expect(neighbours.failed).toBeGreaterThan(0);
  });
}

test('the command reports that a prefix delete does not hurt the neighbour', async () => {
  const { code, stdout, stderr } = await runTool(['sim', '--seed', '2', '--neighbours', 'delete', '--partitions', '1']);
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toMatch(/^seed 2: delete by \w+, 1 partitions, .*; [1-9]\d+ calls .*\nno violations found\n$/);
});

test('a seed produces the same run twice', async () => {
  const once = () => simulate({ seed: 2, swarm: { ...besideNeighbour, neighbours: 'delete', partitions: 1 } });
  expect((await once()).traceHash).toBe((await once()).traceHash);
});
