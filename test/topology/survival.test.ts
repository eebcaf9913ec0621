import { describe, expect, it } from 'vitest';
import type { Voters } from '../../src/topology/group-survival.ts';
import { describeSurvival, survivalOf, type SurvivalLayout } from '../../src/topology/survival.ts';

/** A node's zone is the letter of its name, and `n` stands for none. The first group is the metadata group. */
function layout(groups: readonly string[], down: readonly string[] = []): SurvivalLayout {
  const [metadata, ...partitions] = groups.map((group): Voters => {
    const voters = group.split(' ');
    return { voters, healthy: voters.filter((nodeId) => !down.includes(nodeId)) };
  });
  const nodes = [...new Set([...groups.join(' ').split(' '), ...down])].map((nodeId) => ({
    nodeId,
    labels: nodeId.startsWith('n') ? {} : { zone: nodeId.slice(0, -1) },
    isDown: down.includes(nodeId),
  }));
  return { nodes, partitions, metadata };
}

describe('what a cluster survives', () => {
  it('lists each zone with what its loss would stop', () => {
    expect(survivalOf(layout(['b1 b2 a1', 'a1 a2 b1', 'a1 a2 b2'], ['c1']))).toEqual({
      nodes: 1,
      zones: [
        { zone: 'a', down: false, mayFail: false, stops: { partitions: 2, metadata: false } },
        { zone: 'b', down: false, mayFail: false, stops: { partitions: 0, metadata: true } },
        { zone: 'c', down: true, mayFail: true, stops: { partitions: 0, metadata: false } },
      ],
    });
  });

  it.each<[string, string[], string[]?]>([
    ['no node may fail', ['n1', 'n1']],
    ['2 nodes may fail', ['n1 n2 n3 n4 n5', 'n1 n2 n3 n4 n5']],
    ['1 node may fail', ['n1 n2 n3', 'n1 n2 n3 n4 n5']],
    ['no node may fail: a quorum is already lost', ['a1 b1 c1', 'a2 b2 c1'], ['a1', 'b1']],
    ['1 node may fail, or any one of zones a, b and c', ['a1 b1 c1', 'a2 b2 c1']],
    ['1 node may fail, or zone b; losing zone a would stop the metadata group', ['a1 a2 b1', 'a1 b1 n1']],
    ['1 node may fail; losing zone a or b would stop the only partition', ['a1 b1 n1', 'a1 a2 b1 b2']],
    ['no node may fail; losing zone a or b would stop the metadata group', ['a1 b1 c1', 'a1 b1 n1'], ['c1']],
    [
      'zone a may fail, but some nodes outside it must not; losing zone b or c would stop the only partition',
      ['a1 b1 c1', 'a2 b1 c1'],
      ['a2'],
    ],
    ['1 node may fail, or any one of zones "", "x,\\n" and zürich', ['1 x,\n1 zürich1', '1 x,\n1 zürich1']],
  ])('says: %s', (sentence, groups, down) => {
    expect(describeSurvival(survivalOf(layout(groups, down)), groups.length - 1)).toBe(sentence);
  });
});
