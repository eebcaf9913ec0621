/** A new controller continues the repair of a lost node, without a wait of its own. */
import { expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { hint } from '../routing/router-world.ts';
import { ControllerWorld, unresponsive } from './controller-world.ts';

const replaceDownAfterMs = 100_000;

/** n4 has just become lost. `prepare` keeps its repair from finishing. */
async function withLostNode(prepare: (world: ControllerWorld) => void = () => undefined): Promise<ControllerWorld> {
  const world = new ControllerWorld(4, 4);
  Object.assign(world.placement, { replaceDownAfterMs, stepMs: 500 });
  await world.ask({ type: 'rebalance' });
  await world.rest();
  prepare(world);
  world.up.delete('n4');
  await world.rest(replaceDownAfterMs + 5000);
  return world;
}

/** A controller keeps none of its observations from one term to the next. */
function changeController(world: ControllerWorld): void {
  world.leader = hint('n1', 9);
  world.controller.wake();
}

test('a repair whose destination does not respond for a minute is not given up', async () => {
  const world = await withLostNode(({ groups }) => groups.forEach((group) => (group.hinder = () => unresponsive)));
  const repairs = [...world.state.moves.values()];
  expect(repairs).toMatchObject([{ record: { reason: 'replace' } }, { record: { reason: 'replace' } }]);
  changeController(world);
  await world.rest(70_000);
  expect([...world.state.moves.values()]).toEqual(expect.arrayContaining(repairs));
  for (const group of world.groups.values()) group.hinder = () => undefined;
  await world.rest(10_000);
  expect([world.loads(), world.failures]).toEqual([{ n1: 5, n2: 5, n3: 5 }, []]);
});

test('a repair that waits for disk space is still listed, and starts once there is space', async () => {
  const world = await withLostNode(({ spaces }) => {
    for (const name of ['n1', 'n2', 'n3']) spaces.set(name, { availableBytes: defaults.storage.diskFreeBytesMargin });
  });
  changeController(world);
  await world.rest(2000);
  expect(world.controller.waiting()[0]).toMatchObject({ type: 'repair', cause: 'disk_space' });
  world.spaces.clear();
  await world.rest();
  expect(world.loads()).toEqual({ n1: 5, n2: 5, n3: 5 });
});

test('a drain that would leave too few nodes beside the lost one is still refused', async () => {
  const world = await withLostNode();
  changeController(world);
  const detail: unknown = expect.stringMatching(/^2 nodes would be left/);
  expect(await world.remove('n3')).toMatchObject({ type: 'refused', detail });
});

test('a lost node that has returned gets the whole wait when it goes down again', async () => {
  const world = await withLostNode();
  world.up.add('n4');
  await world.rest();
  const loads = world.loads();
  expect(loads['n4']).toBeGreaterThan(0);
  world.up.delete('n4');
  changeController(world);
  await world.rest(replaceDownAfterMs - 5000);
  expect(world.loads()).toEqual(loads);
});
