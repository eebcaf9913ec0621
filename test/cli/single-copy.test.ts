/** What `status`, `replicas` and `doctor` advise while the replication factor is 1. */
import { expect, it } from 'vitest';
import { singleCopyWarning } from '../../src/cli/cluster/status-lines.ts';
import { redundancy } from '../../src/cli/doctor/cluster-checks.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';
import { zones } from '../../src/cli/doctor/zone-check.ts';
import { statusOf } from './zone-status.ts';

type States = Parameters<typeof statusOf>[1];

function observe(auto: boolean, states: States): Observation {
  const status = statusOf(['a1', 'a1'], { b1: 'up', ...states });
  const replication = { ...status.replication, ...(auto && { auto }) };
  return { status: { ...status, replication }, stats: [], probes: new Map() } as unknown as Observation;
}

it.each<[boolean, States, string]>([
  [false, {}, 'Add a third node, then run: flotilla replicas 3'],
  [false, { c1: 'removed' }, 'Add a third node, then run: flotilla replicas 3'],
  [false, { c1: 'down' }, 'Once three nodes are up, run: flotilla replicas 3'],
  [false, { c1: 'up' }, 'To keep three copies, run: flotilla replicas 3'],
  [true, {}, 'Add a third node, and the replication factor rises to 3 by itself.'],
  [true, { c1: 'down' }, 'Once three nodes are up, the replication factor rises to 3 by itself.'],
  [true, { c1: 'up' }, 'If it does not, see why with: flotilla replicas 3 --dry-run'],
])('auto: %s, two nodes and %j: %s', (auto, states, advice) => {
  const observed = observe(auto, states);
  expect(singleCopyWarning(observed.status)).toEqual([expect.stringContaining(advice)]);
  expect(redundancy(observed)).toMatchObject([{ advice: expect.stringContaining(advice) as string }]);
});

it('the advice on zones asks for no command if the factor is automatic', () => {
  expect(zones(observe(true, {}))).toMatchObject([{ advice: expect.stringMatching(/by itself\.$/) as string }]);
});
