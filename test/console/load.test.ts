/** Which partitions the console calls hot, and which lag it trusts. */
import { describe, expect, it } from 'vitest';
import type { Partition, Replica } from '../../src/console/api/types.ts';
import { knownLag } from '../../src/console/cluster/health.ts';
import { spreadOf } from '../../src/console/cluster/load.ts';

function partition(id: number, leader: string | null): Partition {
  const counters = { epoch: 1, incarnation: 1, term: 1, commitIndex: 1, appliedIndex: 1 };
  return { id, range: [0, 1], leader, ...counters, replicas: [] };
}

describe('a partition is hot', () => {
  /** Partition `n` is led by node `n`, and half of its operations are reads. */
  function spread(rates: number[], withoutHistory: string[] = []) {
    const partitions = rates.map((_, n) => partition(n + 1, `n${n + 1}`));
    const busy = rates.flatMap((rate, n) =>
      rate === 0 ? [] : [{ id: n + 1, readsPerSecond: rate / 2, writesPerSecond: rate / 2 }],
    );
    return spreadOf({ partitions, load: new Map(busy.map((one) => [one.id, one])), withoutHistory });
  }

  it('at three times the mean of the others, the hottest first', () => {
    expect(spread([100, 300, 100])).toMatchObject({ hot: [2], total: 500, peak: 300 });
    expect(spread([100, 299, 100]).hot).toEqual([]);
    expect(spread([500, ...Array<number>(254).fill(20), 900]).hot).toEqual([256, 1]);
  });

  it('but not on a nearly idle cluster, or if it is the only one', () => {
    expect([spread([9, 0, 0]).hot, spread([10, 0, 0]).hot, spread([5000]).hot]).toEqual([[], [1], []]);
  });

  it('but not by comparison with partitions whose load is unknown', () => {
    const { hot, rates } = spread([100, 100, 0, 0, 0, 0], ['n3', 'n4', 'n5', 'n6']);
    expect({ hot, known: [...rates.keys()] }).toEqual({ hot: [], known: [1, 2] });
  });
});

it('lag is known only for a running replica that has answered the current leader', () => {
  const lag = (changes: Partial<Replica>, leader: string | null = 'n1') =>
    knownLag(partition(1, leader), { nodeId: 'n2', role: 'follower', state: 'ok', matchIndex: 5, lag: 4, ...changes });
  expect([lag({}), lag({ lag: 0 })]).toEqual([4, 0]);
  for (const state of ['unreachable', 'stopped', 'in_doubt', 'snapshot'] as const)
    expect(lag({ state })).toBeUndefined();
  expect(lag({ matchIndex: 0, lag: 9 })).toBeUndefined();
  expect(lag({}, null)).toBeUndefined();
});
