import { expect, test } from 'vitest';
import { Paths, pathCount, type Path } from '../tools/chaos/paths.ts';
import type { TestNode } from '../../src/testing/cluster.ts';

const nodes = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId }) as TestNode);

function words({ node, route }: Path): string {
  return `${node.nodeId} ${route}`;
}

test('concurrent writes take different paths while any is free', () => {
  const ways = new Paths(Math.random);
  const taken = Array.from({ length: pathCount(nodes.length) }, () => words(ways.take(1, nodes)));
  expect(new Set(taken).size).toBe(6);
});

test('a released path is reused while the others are still taken', () => {
  const ways = new Paths(Math.random);
  const taken = Array.from({ length: pathCount(nodes.length) }, () => ways.take(1, nodes));
  const given = taken[3] as Path;
  for (let turn = 0; turn < 20; turn += 1) {
    ways.release(1, given);
    expect(words(ways.take(1, nodes))).toBe(words(given));
  }
});

test('each partition has its own paths, and excess writes share them evenly', () => {
  const ways = new Paths(() => 0);
  expect(words(ways.take(1, nodes))).toBe(words(ways.take(2, nodes)));
  const counts = new Map<string, number>();
  for (let turn = 0; turn < 18; turn += 1) {
    const way = words(ways.take(3, nodes));
    counts.set(way, (counts.get(way) ?? 0) + 1);
  }
  expect([...counts.values()]).toEqual([3, 3, 3, 3, 3, 3]);
});
