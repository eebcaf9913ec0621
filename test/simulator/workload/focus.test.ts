/** Tests the periods in which simulated clients use only some keys and nodes. */
import { expect, test } from 'vitest';
import { Random } from '../../tools/simulator/random.ts';
import { drawFocus, focusesForIsolatedLeader } from '../../tools/simulator/workload/focus.ts';

const all = { keys: ['a', 'b', 'c', 'd'], nodes: ['n1', 'n2', 'n3'], now: 100 };

test('with a duration of 0, clients always use all keys and nodes', () => {
  expect(drawFocus(new Random(1), 0, all)).toEqual({
    keys: all.keys,
    nodes: all.nodes,
    reads: false,
    endsAt: Infinity,
  });
});

test('a period omits some keys and nodes, but never all', () => {
  const random = new Random(1);
  const spells = Array.from({ length: 200 }, () => drawFocus(random, 500, all));
  const sizes = (of: 'keys' | 'nodes') => [...new Set(spells.map((spell) => new Set(spell[of]).size))].toSorted();
  expect([sizes('keys'), sizes('nodes')]).toEqual([
    [2, 3, 4],
    [1, 2, 3],
  ]);
  for (const { endsAt } of spells) expect(endsAt).toBeGreaterThan(all.now);
});

test('after a leader is cut off, clients first use the other nodes and then read from it', () => {
  const [away, back] = focusesForIsolatedLeader(new Random(1), 'n2', all);
  expect(away).toMatchObject({ keys: all.keys, nodes: ['n1', 'n3'], reads: false });
  expect(back).toMatchObject({ keys: all.keys, nodes: ['n2'], reads: true });
  expect(away.endsAt).toBeGreaterThan(all.now);
  expect(back.endsAt).toBeGreaterThan(away.endsAt);
});
