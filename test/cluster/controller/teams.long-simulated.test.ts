/** When the controller forms teams, and that it copies no more than it has announced. */
import { expect, test } from 'vitest';
import { destinationsOf } from '../../../src/cluster/controller/moves/placements.ts';
import { defaults } from '../../../src/config/config.ts';
import { mostPeers } from '../planner/planner-world.ts';
import { ControllerWorld } from './controller-world.ts';

async function peersAtRest(world: ControllerWorld, ms = 60_000): Promise<number> {
  world.controller.wake();
  await world.rest(ms);
  expect([world.state.moves.size, world.state.balance, world.failures]).toEqual([0, undefined, []]);
  return mostPeers([...world.groups.values()].map((group) => ({ replicas: group.hosts() })));
}

test('a new cluster forms teams, and restores them after a restart of the controller and an outage', async () => {
  const world = new ControllerWorld(36, 9);
  world.hasBootstrapped = true;
  expect(await peersAtRest(world)).toBe(2);
  world.hasBootstrapped = false;
  world.up.delete('n5');
  await peersAtRest(world, defaults.placement.replaceDownAfterMs + 60_000);
  expect(world.loads()).not.toHaveProperty('n5');
  world.up.add('n5');
  expect(await peersAtRest(world)).toBe(2);
  await world.remove('n5');
  expect(await peersAtRest(world)).toBe(4);
});

test('a cluster that grows from three nodes forms teams', async () => {
  const world = new ControllerWorld(24);
  const peers = [];
  for (const name of ['n4', 'n5', 'n6', 'n7', 'n8', 'n9']) {
    world.join(name);
    await world.add(name);
    peers.push(await peersAtRest(world));
  }
  expect(peers).toEqual([3, 4, 2, 3, 4, 2]);
});

test('an upgraded cluster forms teams only on request, with exactly the moves of the dry run', async () => {
  const world = new ControllerWorld(36, 10);
  expect([await peersAtRest(world), world.written]).toEqual([9, []]);
  world.join('n11');
  await world.add('n11');
  await peersAtRest(world);
  const outcome = await world.ask({ type: 'rebalance' }, true);
  expect(await peersAtRest(world)).toBe(10);

  world.written.length = 0;
  await world.ask({ type: 'rebalance' });
  expect(await peersAtRest(world)).toBe(4);
  const announced =
    outcome?.type === 'accepted' ? outcome.plan.moves.map(({ partition }) => `put move/${partition}`) : [];
  expect(world.written.filter((line) => line.startsWith('put move'))).toEqual([...new Set(announced)].toReversed());
});

test('a group that changes all its nodes keeps one in every move, and is copied no more for that', async () => {
  const world = new ControllerWorld(54, 27);
  const outcome = await world.ask({ type: 'rebalance' }, true);
  const announced = outcome?.type === 'accepted' ? outcome.plan.moves.map(({ partition }) => partition) : [];
  expect(announced.some((id) => announced.filter((other) => other === id).length === 3)).toBe(true);
  const copiesByMove = new Map<number, number>();
  world.state.onApplied(() => {
    for (const { record, revision } of world.state.moves.values()) {
      if (!copiesByMove.has(revision)) copiesByMove.set(revision, destinationsOf(world, record).length);
    }
  });
  await world.ask({ type: 'rebalance' });
  expect(await peersAtRest(world)).toBe(2);
  expect(Math.max(...copiesByMove.values())).toBe(2);
  expect([...copiesByMove.values()].reduce((sum, copies) => sum + copies)).toBe(announced.length);
});
