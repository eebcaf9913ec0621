/** The failures that one group survives, compared with a search through all sets of nodes. */
import { expect, test } from 'vitest';
import { lossesTolerated, spareVoters, survives, type Voters } from '../../src/topology/group-survival.ts';
import { Random } from '../tools/simulator/random.ts';

const three = ['a', 'b', 'c'];
const five = ['a', 'b', 'c', 'd', 'e'];

test('a leader whose two followers cannot reach each other must not fail, although either of them may', () => {
  const group = { voters: three, cuts: [['a', 'c']] };
  expect(spareVoters(group)).toBe(0);
  expect(three.map((nodeId) => survives(group, new Set([nodeId])))).toEqual([true, false, true]);
});

test('a leader with links to a majority has a quorum, even if no majority is fully linked', () => {
  expect(spareVoters({ voters: five, healthy: three, cuts: [['a', 'c']] })).toBe(0);
});

test('while the voters change, both the old and the new ones need a majority', () => {
  const joint = { voters: ['a', 'b', 'd'], outgoing: three };
  expect(spareVoters(joint)).toBe(1);
  expect(spareVoters({ ...joint, healthy: ['a', 'b', 'd'] })).toBe(0);
});

test('without a leader no voter may fail, but the quorum is not lost while one can be elected', () => {
  expect(spareVoters({ voters: three, isLeaderless: true })).toBe(0);
  expect(spareVoters({ voters: three, healthy: ['a', 'c'], cuts: [['a', 'c']], isLeaderless: true })).toBe(-1);
});

test('nodes that fail together count once', () => {
  expect(lossesTolerated({ voters: five }, [['a', 'b'], ['c', 'd'], ['e']])).toBe(1);
  expect(lossesTolerated({ voters: five, cuts: [['a', 'e']] }, [['a', 'b'], ['c', 'd'], ['e']])).toBe(0);
});

function subsetsOf(nodes: readonly string[]): string[][] {
  return Array.from({ length: 2 ** nodes.length }, (_, bits) => nodes.filter((_node, at) => (bits >> at) & 1));
}

function canElect({ voters, outgoing = [], cuts = [] }: Voters, remaining: readonly string[]): boolean {
  return subsetsOf(remaining).some((electors) => {
    const isMajority = (set: readonly string[]): boolean =>
      2 * set.filter((nodeId) => electors.includes(nodeId)).length > set.length;
    const isLinked = !cuts.some(([one = '', other = '']) => electors.includes(one) && electors.includes(other));
    return isLinked && isMajority(voters) && (outgoing.length === 0 || isMajority(outgoing));
  });
}

test('the spare voters are the most that can fail, whichever they are, and leave a majority that is fully linked', () => {
  const random = new Random(1, 'groups');
  const nodes = [...five, 'f'];
  const seen = new Set<number>();
  for (let round = 0; round < 400; round += 1) {
    const draw = (): string[] => random.shuffle(nodes).slice(0, random.pick([1, 2, 3, 3, 4, 5, 5]));
    const voters = draw();
    const outgoing = random.chance(0.3) ? draw() : [];
    const healthy = [...new Set([...voters, ...outgoing])].filter(() => random.chance(0.9));
    const cuts = subsetsOf(healthy).filter((ends) => ends.length === 2 && random.chance(0.15));
    const group = { voters, outgoing, healthy, ...(cuts.length > 0 && { cuts }) };
    const stopping = subsetsOf(healthy).filter((lost) => {
      const remaining = healthy.filter((nodeId) => !lost.includes(nodeId));
      const expected = canElect(lost.length === 0 ? { voters, outgoing } : group, remaining);
      expect(survives(group, new Set(lost)), JSON.stringify({ group, lost })).toBe(expected);
      return !expected;
    });
    const spare = Math.min(...stopping.map((lost) => lost.length)) - 1;
    expect(Math.max(-1, spareVoters(group)), JSON.stringify(group)).toBe(spare);
    seen.add(spare);
  }
  expect(seen).toEqual(new Set([-1, 0, 1, 2]));
});
