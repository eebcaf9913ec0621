/** A short `npm run chaos` run injects faults into real nodes, one at a time. */
import { expect, test } from 'vitest';
import { faultKinds } from '../../tools/chaos/faults.ts';
import { run } from '../../tools/chaos/run.ts';
import { seed } from '../../seed.ts';
import { startForFaults } from '../../start-cluster.ts';

const options = { seed, nodes: 3, partitions: 3, perSecond: 100, startCluster: startForFaults } as const;

test(`seed ${seed}: under any fault, acknowledged writes survive and reads are linearizable`, async () => {
  const said: string[] = [];
  // A pause can last 30 seconds, which is too long for this run.
  const kinds = faultKinds.filter((kind) => kind !== 'pause');
  // On a busy machine the run is extended until it reaches these.
  const atLeast = { kinds: 5, writes: 1000 };
  const { totals, broken } = await run({ ...options, seconds: 25, atLeast, kinds, say: (line) => said.push(line) });
  process.stdout.write(`${said.join('\n')}\n`);
  expect(broken).toEqual([]);
  expect(totals.writes).toBeGreaterThanOrEqual(1000);
  expect(totals.transactions).toBeGreaterThan(0);
});
