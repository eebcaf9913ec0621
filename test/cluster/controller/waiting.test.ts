/** A change that is getting nowhere is listed with its cause and a remedy. */
import { expect, test, vi } from 'vitest';
import { describeWaiting } from '../../../src/api/texts/waiting-text.ts';
import { ControllerWorld, dropReplicas, fourNodes, receiving, unresponsive } from './controller-world.ts';
import { Joiner } from '../metadata/metadata-world.ts';
import { id, nodeRecord } from '../metadata/samples.ts';

function listed(world: ControllerWorld): string[] {
  const { waiting = [] } = world.controller.operations();
  return waiting.map((change) => `${change.type} ${change.cause}: ${describeWaiting(change)}. ${change.remedy}`);
}

async function after(world: ControllerWorld, ms: number): Promise<string[]> {
  world.placement.stepMs = 400;
  await world.rest(ms);
  return listed(world);
}

const matching = (...patterns: RegExp[]): unknown[] =>
  patterns.map((pattern): unknown => expect.stringMatching(pattern));

test('a drain whose only destination is down, until that node returns', async () => {
  const world = await fourNodes();
  world.up.delete('n4');
  await world.remove('n2');
  expect(await after(world, 10_000)).toEqual(
    matching(
      /^drain node_down: the drain of n2 waits in .*: n4 is down or unreachable, and no other node can take a replica\. Add a node, or start n4\. To keep the node, run "flotilla node drain n2 --cancel"\.$/,
    ),
  );
  world.up.add('n4');
  expect([await after(world, 10_000), world.standing('n2')]).toEqual([[], 'removed']);
});

test('a repair without a node to go to, but not while that node may be restarting', async () => {
  const world = new ControllerWorld(2);
  world.placement.replaceDownAfterMs = 10_000;
  world.up.delete('n3');
  world.controller.wake();
  expect(await after(world, 5000)).toEqual([]);
  expect(await after(world, 10_000)).toEqual([
    'repair node_down: a repair waits in partitions 1, 2 and the metadata group: n3 is down or unreachable, and no ' +
      'other node can take a replica. Add a node, or start n3.',
  ]);
});

test('a change of the replication factor whose destination is low on disk space', async () => {
  const world = new ControllerWorld(1, 5);
  const spare = ['n5', 'n4', 'n3', 'n2'].find((name) => !world.group(1).hosts().includes(name)) ?? '';
  const others = ['n1', 'n2', 'n3', 'n4', 'n5'].filter((name) => !world.group(1).hosts().includes(name));
  for (const name of others) world.low.add(name);
  await world.ask({ type: 'set_replicas', factor: 5 });
  expect((await after(world, 5000)).join('\n')).toMatch(
    new RegExp(
      `^replicas disk_space: the change to replication factor 5 waits in partition 1.*Free disk space on .*${spare}`,
      'm',
    ),
  );
});

test('a repair of zones that does not fit on a disk', async () => {
  const world = await fourNodes();
  for (const name of world.up) world.capacities.set(name, 1e6);
  const zones = { n1: 'a', n2: 'a', n3: 'b', n4: 'c' };
  const records = Object.entries(zones).map(([name, zone]) => nodeRecord(name, { standing: 'up', labels: { zone } }));
  await world.record(...records.map((record) => ({ type: 'node', record }) as const));
  expect((await after(world, 3000))[0]).toMatch(
    /^repair disk_space: a repair waits in .* needs 304 MiB more free disk space\. Free/,
  );
});

test.each<[string, (world: ControllerWorld) => unknown, RegExp]>([
  ['is cut off', (world) => (world.group(1).hinder = () => unresponsive), /no_link: .*n3 does not respond to n\d, the/],
  [
    'is down',
    (world) => [(world.group(1).hinder = () => unresponsive), world.up.delete('n3')],
    /node_down: .*Start n3/,
  ],
  ['is low on disk space', (world) => world.low.add('n3'), /disk_space: .*Free disk space on n3/],
  ['is outrun', (world) => (world.group(1).hinder = () => receiving(1, 9)), /too_slow: .*one snapshot after another/],
  ['gets no more bytes', () => undefined, /snapshot: .*the copy from n\d to n3 has come no further/],
  ['has no leader', (world) => world.silent.add(id(1)), /no_leader: .*no leader responds/],
])('a move whose new replica %s, after 30 s', async (_, hinder, pattern) => {
  const world = new ControllerWorld(1);
  world.group(1).hinder = () => receiving(5);
  await dropReplicas(world, 'n3', [1]);
  await world.rest(1000);
  hinder(world);
  expect(await after(world, 25_000)).toEqual([]);
  expect(await after(world, 10_000)).toEqual(matching(new RegExp(`^repair ${pattern.source}`)));
});

test('the removal of a node that keeps a replica', async () => {
  const world = await fourNodes();
  world.clinging.add('n3');
  await world.remove('n3');
  expect(await after(world, 20_000)).toEqual([]);
  expect(await after(world, 20_000)).toEqual(matching(/^removal other: the removal of n3 waits: n3 has not deleted/));
});

test('the join of a wiped node while a group has no leader', async () => {
  const world = await fourNodes();
  const [without] =
    [...world.groups].find(([partition, group]) => partition > 0 && !group.hosts().includes('n4')) ?? [];
  world.silent.add(without ?? id(1));
  world.join('n4', new Joiner('emptied'));
  await world.add('n4');
  expect(await after(world, 45_000)).toContainEqual(
    expect.stringMatching(`^join no_leader: the join of n4 waits: in partition ${without}, no leader responds`),
  );
});

test('a stalled split, and one that cannot begin', async () => {
  const world = new ControllerWorld(1);
  vi.spyOn(world.levels, 'active').mockReturnValue(6);
  world.low.add('n2');
  await world.ask({ type: 'set_partitions', count: 2 });
  expect(await after(world, 2000)).toEqual(matching(/^split disk_space: the next split waits: n2 .*partition cancel"/));
  world.low.clear();
  expect(await after(world, 20_000)).toEqual([]);
  expect(await after(world, 15_000)).toEqual(matching(/^split other: a split waits in partition 1: .*cancel 1"/));
});
