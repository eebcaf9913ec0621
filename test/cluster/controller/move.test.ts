/** The next step of a move, given the group's state and the target nodes. */
import * as fc from 'fast-check';
import { afterEach, describe, expect, test } from 'vitest';
import { nextStep, transfereeOf, type NextStep } from '../../../src/cluster/controller/moves/move.ts';
import type { LogIndex } from '../../../src/core/raft/types.ts';
import { FakeGroup, promotionLagMax, viewOf, type ViewParts } from './move-world.ts';
import { names } from '../metadata/samples.ts';

const three = { 1: 'n1', 2: 'n2', 3: 'n3' };

const low = new Set<string>();
afterEach(() => low.clear());

function step(parts: ViewParts, ...target: readonly string[]): NextStep {
  return nextStep(viewOf(parts), names(...target), {
    promotionLagMax,
    isLow: (nodeId) => low.has(nodeId),
    isUp: () => true,
  });
}

function adds(host: string): NextStep {
  return { type: 'change', step: 'learner', change: { type: 'addLearner', host } };
}

function drops(replicaId: number): unknown {
  return { type: 'change', step: 'leave', change: { type: 'removeLearner', replicaId } };
}

function votes(...voters: readonly number[]): unknown {
  return { type: 'change', step: 'voters', change: { type: 'changeVoters', voters } };
}

function waits(why: string, lag: number, progress: number): NextStep {
  return { type: 'wait', step: 'catch_up', why, lag, progress };
}

function match(matchIndex: number): { readonly matchIndex: LogIndex } {
  return { matchIndex: matchIndex as LogIndex };
}

describe('the steps of a move', () => {
  test('it is done when the group has its target members, in any order', () => {
    expect(step({ voters: three }, 'n3', 'n1', 'n2')).toEqual({ type: 'done' });
  });

  test('adding a replica: first a learner, then a voter', () => {
    expect(step({ voters: three }, 'n1', 'n2', 'n3', 'n4')).toEqual(adds('n4'));
    expect(step({ voters: three, learners: { 4: 'n4' } }, 'n1', 'n2', 'n3', 'n4')).toEqual(votes(1, 2, 3, 4));
  });

  test('replacing a replica: one change of voters, once the learner has caught up', () => {
    expect(step({ voters: three }, 'n1', 'n2', 'n4')).toEqual(adds('n4'));
    expect(step({ voters: three, learners: { 4: 'n4' } }, 'n1', 'n2', 'n4')).toEqual(votes(1, 2, 4));
    expect(step({ voters: { 1: 'n1', 2: 'n2', 4: 'n4' } }, 'n1', 'n2', 'n4')).toEqual({ type: 'done' });
  });

  test('replacing several: all new replicas are learners before any voter is removed', () => {
    const target = ['n4', 'n5', 'n1'];
    expect(step({ voters: three }, ...target)).toEqual(adds('n4'));
    expect(step({ voters: three, learners: { 4: 'n4' } }, ...target)).toEqual(adds('n5'));
    expect(step({ voters: three, learners: { 4: 'n4', 5: 'n5' } }, ...target)).toEqual(votes(1, 4, 5));
  });

  test('removing a replica: only the voters change', () => {
    expect(step({ voters: three }, 'n1', 'n3')).toEqual(votes(1, 3));
  });

  test('a replica that returns to a former node starts as a new learner', () => {
    expect(step({ voters: { 2: 'n2', 3: 'n3', 4: 'n4' } }, 'n1', 'n2', 'n3')).toEqual(adds('n1'));
    expect(step({ voters: { 2: 'n2', 3: 'n3', 4: 'n4' }, learners: { 5: 'n1' } }, 'n1', 'n2', 'n3')).toEqual(
      votes(2, 3, 5),
    );
  });
});

describe('a node that is low on disk space', () => {
  test('gets no learner: the others are added first, and then the move waits', () => {
    low.add('n4');
    const waiting = { type: 'wait', step: 'learner', why: 'n4 is low on disk space' };
    expect(step({ voters: three }, 'n1', 'n4', 'n5')).toEqual(adds('n5'));
    expect(step({ voters: three, learners: { 4: 'n5' } }, 'n1', 'n4', 'n5')).toMatchObject(waiting);
    low.clear();
    expect(step({ voters: three, learners: { 4: 'n5' } }, 'n1', 'n4', 'n5')).toEqual(adds('n4'));
  });

  test('loses its learner, however far that has caught up', () => {
    low.add('n4');
    expect(step({ voters: three, learners: { 4: 'n4' } }, 'n1', 'n2', 'n4')).toEqual(drops(4));
  });

  test('keeps its voter, which may still be removed', () => {
    low.add('n3');
    expect(step({ voters: three }, 'n1', 'n2', 'n3')).toEqual({ type: 'done' });
    expect(step({ voters: three }, 'n1', 'n2')).toEqual(votes(1, 2));
    expect(step({ voters: three, learners: { 4: 'n4' } }, 'n1', 'n2', 'n4')).toEqual(votes(1, 2, 4));
  });
});

describe('a group or target that has changed', () => {
  test('after a new target, unwanted learners are removed before missing ones are added', () => {
    const midway = { voters: three, learners: { 4: 'n4', 5: 'n5' } };
    expect(step(midway, 'n1', 'n2', 'n5')).toEqual(drops(4));
    expect(step({ voters: three, learners: { 5: 'n5' } }, 'n1', 'n2', 'n6')).toEqual(drops(5));
    expect(step({ voters: three }, 'n1', 'n2', 'n6')).toEqual(adds('n6'));
  });

  test('a canceled move only removes its learner', () => {
    expect(step({ voters: three, learners: { 4: 'n4' } }, 'n1', 'n2', 'n3')).toEqual(drops(4));
    expect(step({ voters: three }, 'n1', 'n2', 'n3')).toEqual({ type: 'done' });
  });

  test('a joint change in flight is always waited for', () => {
    const joint = { voters: { 1: 'n1', 2: 'n2', 4: 'n4' }, outgoing: three, learners: { 5: 'n5' } };
    for (const committed of [true, false]) {
      expect(step({ ...joint, committed }, 'n1', 'n2', 'n6')).toEqual({
        type: 'wait',
        step: 'leave',
        why: 'the change of voters is being committed',
        lag: 0,
        progress: 1,
      });
    }
  });

  test('an uncommitted configuration allows no further step, and does not count as done', () => {
    for (const target of [
      ['n1', 'n2', 'n3'],
      ['n1', 'n2'],
      ['n1', 'n2', 'n3', 'n4'],
    ]) {
      expect(step({ voters: three, committed: false }, ...target)).toMatchObject({ type: 'wait', step: 'leave' });
    }
    const withLearner = { voters: three, learners: { 4: 'n4' }, committed: false };
    expect(step(withLearner, 'n1')).toMatchObject({ type: 'wait', step: 'learner' });
  });
});

describe('a learner is waited for', () => {
  const newcomer = { voters: three, learners: { 4: 'n4' }, lastIndex: 1000 };
  const target = ['n1', 'n2', 'n4'];

  test('until its lag is within the promotion limit', () => {
    expect(step({ ...newcomer, progress: { 4: match(989) } }, ...target)).toEqual(
      waits('the new replica is 11 entries behind', 11, 0.989),
    );
    expect(step({ ...newcomer, progress: { 4: match(990) } }, ...target)).toEqual(votes(1, 2, 4));
  });

  test.each([
    ['is silent', { recentlyActive: false }, waits('the new replica is not responding', 0, 1)],
    [
      'is sent the state',
      { ...match(0), state: 'snapshot' as const },
      waits('the new replica is receiving a snapshot', 1000, 0),
    ],
    [
      'has received a quarter of the state',
      { ...match(0), state: 'snapshot' as const, snapshot: { index: 900 as LogIndex, sentBytes: 25, totalBytes: 100 } },
      waits('the new replica is receiving a snapshot', 1000, 0.25),
    ],
    ['lacks few but large entries', { lagBytes: 9_000_000 }, waits('the new replica is 0 entries behind', 0, 1)],
    ['is being probed', { state: 'probe' as const }, waits('the new replica is 0 entries behind', 0, 1)],
    [
      'is sent the state and silent',
      { ...match(400), state: 'snapshot' as const, recentlyActive: false },
      waits('the new replica is not responding', 600, 0.4),
    ],
  ])('as long as it %s', (_, progress, expected) => {
    expect(step({ ...newcomer, progress: { 4: progress } }, ...target)).toEqual(expected);
  });

  test('as long as the leader has no progress for it', () => {
    expect(step({ ...newcomer, unknown: [4] }, ...target)).toEqual(waits('the new replica is not responding', 1000, 0));
  });

  test('only until it responds, if the log is empty', () => {
    expect(step({ ...newcomer, lastIndex: 0, unknown: [4] }, ...target)).toEqual(
      waits('the new replica is not responding', 0, 1),
    );
  });

  test('before any other is promoted, and the largest lag is reported', () => {
    const two = { voters: three, learners: { 4: 'n4', 5: 'n5' } };
    const both = { ...two, progress: { 4: match(500), 5: match(200) } };
    expect(step(both, 'n1', 'n4', 'n5')).toEqual(waits('the new replica is 800 entries behind', 800, 0.2));
    expect(step({ ...two, progress: { 4: match(500) } }, 'n1', 'n4', 'n5')).toEqual(
      waits('the new replica is 500 entries behind', 500, 0.5),
    );
  });

  test('unless it is not in the target, in which case it is removed immediately', () => {
    expect(step({ ...newcomer, progress: { 4: match(0) } }, 'n1', 'n2', 'n3')).toEqual(drops(4));
  });

  test('but a lagging voter is not', () => {
    expect(step({ voters: three, progress: { 3: { ...match(0), recentlyActive: false } } }, 'n1', 'n2')).toEqual(
      votes(1, 2),
    );
  });
});

describe('the transferee of a leader that is removed', () => {
  function heir(parts: Partial<ViewParts>, ...target: readonly string[]): string | undefined {
    return transfereeOf(viewOf({ voters: three, leader: 1, ...parts }), names(...target));
  }

  test('is undefined if the leader stays', () => {
    expect(heir({}, 'n1', 'n2')).toBeUndefined();
  });

  test('is the remaining voter with the longest log', () => {
    expect(heir({ progress: { 2: match(900), 3: match(950) } }, 'n2', 'n3', 'n4')).toBe('n3');
    expect(heir({ progress: { 2: match(950), 3: match(900) } }, 'n2', 'n3', 'n4')).toBe('n2');
  });

  test('is unfit to lead only if all that remain are', () => {
    const view = viewOf({ voters: three, leader: 1, progress: { 2: match(900), 3: match(950) } });
    const n3 = new Set(names('n3'));
    expect(transfereeOf(view, names('n2', 'n3'), n3, n3)).toBe('n2');
    expect(transfereeOf(view, names('n3', 'n4'), n3, n3)).toBe('n3');
  });

  test('is not a replica that is also leaving, unresponsive or still a learner', () => {
    expect(heir({ progress: { 2: match(10) } }, 'n2', 'n4')).toBe('n2');
    expect(heir({ progress: { 3: { recentlyActive: false }, 2: match(10) } }, 'n2', 'n3')).toBe('n2');
    expect(heir({ learners: { 4: 'n4' } }, 'n4', 'n5')).toBeUndefined();
    expect(heir({ unknown: [2, 3] }, 'n2', 'n3')).toBeUndefined();
  });
});

test('any move, even if redirected, ends with exactly its target and promotes no learner too early', async () => {
  const nodes = fc.uniqueArray(fc.constantFrom('n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7'), {
    minLength: 1,
    maxLength: 5,
  });
  const targets = fc.array(fc.tuple(nodes, fc.nat({ max: 6 })), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(nodes, targets, (start, wishes) => {
      const group = new FakeGroup(start);
      const sizes = [start, ...wishes.map(([target]) => target)].map(({ length }) => length);
      for (const [i, [target, stepsBeforeRetarget]] of wishes.entries()) {
        const isLast = i === wishes.length - 1;
        // Each node is added and removed at most once, and the move waits for each learner.
        let left = isLast ? 40 : stepsBeforeRetarget;
        for (; left > 0; left--) {
          const next = nextStep(group.view(), names(...target), {
            promotionLagMax,
            isLow: () => false,
            isUp: () => true,
          });
          if (next.type === 'done') break;
          if (next.type === 'change') group.apply(next.change);
          else for (const id of group.learners.keys()) group.caughtUp.add(id);
        }
        if (!isLast) continue;
        expect(left, 'it comes to its end').toBeGreaterThan(0);
        expect([group.hosts(), group.learners.size]).toEqual([target.toSorted(), 0]);
      }
      expect(group.fewestVoters).toBeGreaterThanOrEqual(Math.min(...sizes));
    }),
    { numRuns: 1000 },
  );
});

test.each([
  [[], 'change'],
  [['n3'], 'wait'],
  [['n4'], 'change'],
  [['n3', 'n4', 'n5'], 'change'],
])('shrinking from five voters to n1, n2 and n3 while %j are down: %s', (down: string[], type) => {
  const view = viewOf({ voters: { 1: 'n1', 2: 'n2', 3: 'n3', 4: 'n4', 5: 'n5' } });
  const context = { promotionLagMax, isLow: () => false, isUp: (nodeId: string) => !down.includes(nodeId) };
  expect(nextStep(view, names('n1', 'n2', 'n3'), context).type).toBe(type);
});

describe('while the remaining voter n3 does not respond, the surplus copy on n4', () => {
  const silent = { recentlyActive: false, ...match(0) };
  const shrink = (ofN4: object, isPurge: boolean): string => {
    const view = viewOf({ voters: { ...three, 4: 'n4' }, progress: { 3: silent, 4: ofN4 } });
    const context = { promotionLagMax, isLow: () => false, isUp: () => true, isPurge };
    return nextStep(view, names('n1', 'n2', 'n3'), context).type;
  };

  test('is kept although it lags', () => {
    expect([shrink(match(0), false), shrink(match(0), true)]).toEqual(['wait', 'wait']);
  });

  test('is kept although a new leader has not heard from it yet', () => {
    expect(shrink(silent, false)).toBe('wait');
  });

  test('is given up if it is being purged, and so never responds', () => {
    expect(shrink(silent, true)).toBe('change');
  });
});
