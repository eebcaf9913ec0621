/** The controller ends a zone's majority by itself. */
import { expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { fourNodes, type ControllerWorld } from './controller-world.ts';
import { nodeRecord } from '../metadata/samples.ts';

/** Gives n1, n2, … the zones named by the letters. */
async function label(world: ControllerWorld, zones: string): Promise<void> {
  const records = zones.split('').map((zone, i) => ({ ...nodeRecord(`n${i + 1}`), labels: { zone } }));
  await world.record(...records.map((record) => ({ type: 'node' as const, record })));
  await world.rest();
}

test('after a change of labels and after an outage, every group is in all three zones', async () => {
  const world = await fourNodes();
  await label(world, 'aabc');
  expect(world.loads()).toMatchObject({ n3: 5, n4: 5 });
  world.up.delete('n4');
  await world.rest(defaults.placement.replaceDownAfterMs + 20_000);
  expect(world.loads()).toEqual({ n1: 5, n2: 5, n3: 5 });
  world.up.add('n4');
  await world.rest();
  expect(world.loads()).toMatchObject({ n3: 5, n4: 5 });

  world.written.length = 0;
  for (const flapping of ['n2', 'n4', 'n2', 'n4']) {
    world.up.delete(flapping);
    await world.rest();
    world.up.add(flapping);
    await world.rest();
  }
  expect([world.written, world.failures]).toEqual([[], []]);
});

test('the repair waits for disk space, and a rebalance can end meanwhile', async () => {
  const world = await fourNodes();
  for (const name of world.up) world.capacities.set(name, 1e6);
  await label(world, 'aabc');
  await world.ask({ type: 'rebalance' });
  await world.rest();
  world.written.length = 0;
  await world.rest(60_000);
  expect(world.loads()).toMatchObject({ n3: 4, n4: 3 });
  expect([world.state.balance, world.written]).toEqual([undefined, []]);
  world.capacities.clear();
  await world.rest(60_000);
  expect(world.loads()).toMatchObject({ n3: 5, n4: 5 });
});
