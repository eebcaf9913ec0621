/**
 * Thousands of short random histories with lost, duplicated and reordered messages, slow disks, partitions, crashes,
 * compaction, snapshots, leadership transfers, membership changes, quiescence and false death hints. The safety
 * properties must hold at every step, and a confirmed read must include every entry committed before it began. Once the
 * faults end, the group must elect a leader, all members must apply the same entries, and removed replicas must know of
 * their removal. Histories have consecutive seeds, starting with that of the test run.
 */
import { expect, test } from 'vitest';
import type { Configuration } from '../../../src/core/raft/types.ts';
import { seed as firstSeed } from '../../seed.ts';
import { History, noCounts } from './history.ts';
import { configurationOf, replica } from './member.ts';

const configurations: readonly { name: string; seeds: number; configuration: Configuration }[] = [
  { name: 'three voters', seeds: 1500, configuration: configurationOf([1, 2, 3]) },
  { name: 'five voters', seeds: 600, configuration: configurationOf([1, 2, 3, 4, 5]) },
  { name: 'one voter, who may be joined', seeds: 600, configuration: configurationOf([1]) },
  {
    name: 'a change from three voters to three others, watched by a learner',
    seeds: 500,
    configuration: configurationOf([1, 2, 3], { votersOutgoing: [3, 4, 5].map(replica), learners: [replica(6)] }),
  },
];

const totals = { ...noCounts, leaders: 0, applied: 0 };

test.each(configurations)('$name: all invariants hold', ({ seeds: seedCount, configuration }) => {
  for (let seed = firstSeed; seed < firstSeed + seedCount; seed += 1) {
    const history = new History(seed, configuration);
    try {
      history.run();
      history.recover();
    } catch (cause) {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause });
    }
    for (const name of Object.keys(noCounts) as (keyof typeof noCounts)[]) totals[name] += history.counts[name];
    totals.leaders += history.network.judge.leaderCount;
    totals.applied += history.network.judge.appliedCount;
  }
});

test('the histories cover enough events to be meaningful', () => {
  const count = configurations.reduce((sum, { seeds }) => sum + seeds, 0);
  const least = { leaders: 1.5, applied: 10, crashes: 2, reads: 0.5, changes: 0.5, transfers: 0.5, silences: 0.1 };
  const rare = { truncations: 0.05, installs: 0.03, removals: 0.05 };
  for (const [name, perHistory] of Object.entries({ ...least, ...rare })) {
    expect([name, totals[name as keyof typeof totals] / count > perHistory]).toEqual([name, true]);
  }
});
