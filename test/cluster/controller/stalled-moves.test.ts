/** A move that is getting nowhere holds up no other work, and is redirected or given up where that helps. */
import { describe, expect, test, vi } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { ControllerWorld, dropReplicas, fourNodes, receiving, unresponsive } from './controller-world.ts';
import { Joiner } from '../metadata/metadata-world.ts';
import { FakeGroup } from './move-world.ts';
import { id, moveRecord, nodeRecord } from '../metadata/samples.ts';

type Hindrance = (world: ControllerWorld, partition: number) => void;

const moving = (world: ControllerWorld): number[] => [...world.state.moves.keys()].toSorted((a, b) => a - b);

/** Fewer passes make the minutes of these tests cheap. */
function unhurried(world: ControllerWorld): ControllerWorld {
  world.placement.stepMs = 400;
  return world;
}

/** Four partitions need a replica on n3, and the repairs of the first two start. */
async function repairing(hinder: Hindrance): Promise<ControllerWorld> {
  const world = unhurried(new ControllerWorld());
  for (const partition of [1, 2]) hinder(world, partition);
  await dropReplicas(world, 'n3', [1, 2, 3, 4]);
  return world;
}

/** The learners of a partition receive what `progress` returns for the seconds since now. */
function copying(progress: (seconds: number, partition: number) => ReturnType<typeof receiving>): Hindrance {
  return (world, partition) => {
    const startMs = world.clock.monotonicMs();
    world.group(partition).hinder = () => progress((world.clock.monotonicMs() - startMs) / 1000, partition);
  };
}

const cutOff: Hindrance = (world, partition) => (world.group(partition).hinder = () => unresponsive);
const leaderless: Hindrance = (world, partition) => world.silent.add(id(partition));

test('small partitions are repaired before large ones take the slots', async () => {
  const world = unhurried(new ControllerWorld());
  for (const partition of [1, 2]) {
    world.sizes.set(partition, 1e9);
    copying((seconds) => receiving(Math.floor(seconds)))(world, partition);
  }
  // The controller measures the partitions for every request, such as that of a wiped node to rejoin.
  await world.ask({ type: 'rebalance' }, true);
  await dropReplicas(world, 'n3', [1, 2, 3, 4]);
  await world.rest(8000);
  expect([moving(world), world.group(3).voters.size, world.group(4).voters.size]).toEqual([[1, 2], 3, 3]);
});

describe('the slot of a move', () => {
  test.each<[string, Hindrance]>([
    ['its destination is cut off from the leader', cutOff],
    ['its group has no leader', leaderless],
    ['its snapshot stops', copying(() => receiving(5))],
    ['its snapshot keeps starting over', copying((seconds) => receiving(Math.floor(seconds) % 3))],
    ['one snapshot follows another', copying((seconds) => receiving(Math.floor(seconds), 500))],
  ])('is freed after 30 s if %s', async (_, hinder) => {
    const world = await repairing(hinder);
    await world.rest(28_000);
    expect([moving(world), world.group(3).voters.size]).toEqual([[1, 2], 2]);
    await world.rest(8000);
    expect([moving(world), world.group(3).voters.size, world.group(4).voters.size]).toEqual([[1, 2], 3, 3]);
    world.silent.clear();
    for (const group of world.groups.values()) group.hinder = () => undefined;
    await world.rest(5000);
    expect([world.loads(), world.astray(), world.failures]).toEqual([{ n1: 5, n2: 5, n3: 5 }, [], []]);
  });

  test.each<[string, Hindrance]>([
    ['its snapshot advances', copying((seconds) => receiving(Math.floor(seconds)))],
    ['its lag shrinks', copying((seconds) => ({ ...receiving(undefined, 1 + Math.floor(seconds)), state: 'probe' }))],
    [
      'its snapshot is queued behind one that advances',
      copying((seconds, partition) => receiving(partition === 1 ? Math.floor(seconds) : undefined)),
    ],
  ])('is kept while %s', async (_, hinder) => {
    const world = await repairing(hinder);
    await world.rest(70_000);
    expect([moving(world), world.group(3).voters.size]).toEqual([[1, 2], 2]);
  });
});

describe('beside a stalled repair', () => {
  /** Partition 1 lacks a replica, and no node can receive one. */
  async function stalled(): Promise<ControllerWorld> {
    const world = await fourNodes();
    cutOff(world, 1);
    await dropReplicas(world, world.group(1).hosts().at(-1) ?? '', [1]);
    await world.rest(1000);
    return world;
  }

  test('a drained node is removed', async () => {
    const world = await stalled();
    const target = world.state.moves.get(id(1))?.record.target ?? [];
    const spare = ['n1', 'n2', 'n3', 'n4'].find((name) => !target.includes(name as NodeId)) ?? '';
    await world.remove(spare);
    await world.rest(5000);
    expect([world.standing(spare), moving(world)]).toEqual(['removed', [1]]);
  });

  test('a wiped node rejoins', async () => {
    const world = await stalled();
    const target = world.state.moves.get(id(1))?.record.target ?? [];
    const spare = ['n2', 'n3', 'n4'].find((name) => !target.includes(name as NodeId)) ?? '';
    world.join(spare, new Joiner('emptied'));
    await world.add(spare);
    await world.rest(5000);
    expect([world.standing(spare), moving(world)]).toEqual(['up', [1]]);
  });

  test('the other partitions are split as far as the count needs', async () => {
    const world = unhurried(new ControllerWorld(2));
    vi.spyOn(world.levels, 'active').mockReturnValue(6);
    world.splitStatus = () => Promise.resolve({ phase: 'done', progress: 1, blockedBy: null });
    world.map.onChange(() => {
      for (const { id: child } of world.map.forming) world.groups.set(child, new FakeGroup(['n1', 'n2', 'n3']));
    });
    cutOff(world, 1);
    await dropReplicas(world, 'n3', [1]);
    await world.ask({ type: 'set_partitions', count: 8 });
    await world.rest(45_000);
    expect([world.map.partitions.length, world.failures]).toEqual([5, []]);
  });

  test('leaders are balanced, except that of the moving partition', async () => {
    const world = unhurried(new ControllerWorld(6));
    world.group(1).hinder = () => receiving(5);
    await dropReplicas(world, 'n3', [1]);
    for (const group of world.groups.values()) {
      group.leader = [...group.voters].find(([, host]) => host === 'n1')?.[0] ?? 0;
    }
    await world.ask({ type: 'rebalance' });
    await world.rest(45_000);
    expect(world.transferred).toHaveLength(4);
    expect(world.transferred.filter((transfer) => transfer.startsWith('1>'))).toEqual([]);
    expect(world.written, 'the rebalance stays open').toEqual(['put balance/wanted', 'put move/1']);
  });
});

describe('a group without a leader slows no other move', () => {
  test('through its own move', async () => {
    const world = new ControllerWorld(8);
    leaderless(world, 1);
    await dropReplicas(world, 'n3', [1, 2, 3, 4, 5, 6, 7, 8]);
    await world.rest(4000);
    expect([moving(world), world.loads()['n3']]).toEqual([[1], 8]);
  });

  test('through the rejoin of a wiped node', async () => {
    const world = new ControllerWorld(8);
    await world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2', 'n3'], { reason: 'repair' }) });
    leaderless(world, 1);
    world.join('n3', new Joiner('emptied'));
    await world.add('n3');
    await world.rest(20_000);
    expect([moving(world), world.loads()['n3']]).toEqual([[1], 1]);
  });
});

test('a dead, draining node is not removed while a stalled move has left it a voter', async () => {
  const world = unhurried(new ControllerWorld(1));
  const group = world.group(1);
  group.voters.set(4, 'n4');
  group.committed = false;
  await world.record(
    { type: 'node', record: nodeRecord('n4', { standing: 'draining' }) },
    { type: 'move', record: moveRecord(1, ['n1', 'n2', 'n3']) },
  );
  await world.rest(45_000);
  expect(world.standing('n4')).toBe('draining');
  group.committed = true;
  await world.rest(15_000);
  expect(world.standing('n4')).toBe('removed');
});

test('a stalled split frees its slot for other splits', async () => {
  const world = unhurried(new ControllerWorld(4));
  vi.spyOn(world.levels, 'active').mockReturnValue(6);
  await world.ask({ type: 'set_partitions', count: 8 });
  await world.rest(25_000);
  expect(world.map.forming).toHaveLength(2);
  await world.rest(10_000);
  expect(world.map.forming).toHaveLength(4);
});

describe('a stalled move', () => {
  test.each(['cut off', 'low on disk space', 'down'])('goes to another node if its destination is %s', async (how) => {
    const world = unhurried(await fourNodes());
    const group = world.group(1);
    group.hinder = () => receiving(5);
    await dropReplicas(world, group.hosts().at(-1) ?? '', [1]);
    await world.rest(1000);
    const [first = ''] = group.learners.values();
    group.hinder = (host) => (host === first ? unresponsive : undefined);
    if (how === 'down') world.up.delete(first);
    if (how === 'low on disk space') world.low.add(first);
    await world.rest(70_000);
    expect([group.voters.size, group.hosts().includes(first), world.astray()]).toEqual([3, false, []]);
  });

  test('for balance is given up, so that its partition can be split, and is tried again later', async () => {
    const world = unhurried(new ControllerWorld(1));
    for (const partition of [0, 1]) cutOff(world, partition);
    await world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4'], { reason: 'balance' }) });
    world.join('n4');
    await world.add('n4');
    await world.rest(50_000);
    const split = { type: 'split_partition', partition: id(1) } as const;
    expect(await world.ask(split, true)).toMatchObject({ type: 'refused' });
    await world.rest(20_000);
    expect(await world.ask(split, true)).toMatchObject({ type: 'accepted' });
    expect([world.group(1).hosts(), world.group(1).learners.size]).toEqual([['n1', 'n2', 'n3'], 0]);
    for (const group of world.groups.values()) group.hinder = () => undefined;
    await world.rest(400_000);
    expect([world.loads()['n4'], world.state.balance, world.failures]).toEqual([1, undefined, []]);
  });

  test.each(['its destination is up again', 'an operator asks for a rebalance'])(
    'for balance that was given up is tried again as soon as %s',
    async (when) => {
      const world = unhurried(new ControllerWorld(1));
      const isDown = when === 'its destination is up again';
      for (const partition of [0, 1]) cutOff(world, partition);
      world.join('n4');
      await world.add('n4');
      await world.rest(5000);
      if (isDown) world.up.delete('n4');
      await world.rest(150_000);
      expect(world.loads()['n4'] ?? 0).toBe(0);
      world.up.add('n4');
      for (const group of world.groups.values()) group.hinder = () => undefined;
      if (!isDown) await world.ask({ type: 'rebalance' });
      await world.rest(10_000);
      expect(world.loads()['n4']).toBe(1);
    },
  );

  test.each([
    ['source', 'n3'],
    ['destination', 'n4'],
  ])('stays while both its ends are lost and no other node is left, and ends when its %s returns', async (_, back) => {
    const world = unhurried(new ControllerWorld(1));
    world.placement.replaceDownAfterMs = 10_000;
    const group = world.group(1);
    const lost = new Set(['n3', 'n4']);
    for (const one of world.groups.values()) one.hinder = (host) => (lost.has(host) ? unresponsive : undefined);
    await world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4'], { reason: 'balance' }) });
    world.join('n4');
    await world.add('n4');
    await world.rest(5000);
    for (const name of lost) world.up.delete(name);
    await world.rest(150_000);
    const { operations, waiting } = world.controller.operations();
    expect(operations).toMatchObject([{ partition: 1, from: ['n1', 'n2', 'n3'], to: ['n1', 'n2', 'n4'] }]);
    expect(waiting).toContainEqual(expect.objectContaining({ type: 'repair', cause: 'node_down', partitions: [1] }));

    lost.delete(back);
    world.up.add(back);
    await world.rest(30_000);
    expect([moving(world), group.hosts(), group.learners.size]).toEqual([[], ['n1', 'n2', back], 0]);
    expect([group.fewestVoters, world.astray(), world.failures]).toEqual([3, [], []]);
  });

  test('no longer keeps a wiped node in its group for the sake of its destination', async () => {
    const world = unhurried(await fourNodes());
    const group = world.group(1);
    const spare = ['n2', 'n3', 'n4'].find((name) => !group.hosts().includes(name)) ?? 'n1';
    const [kept = '', leaving = '', wiped = ''] = group.hosts();
    group.hinder = (host) => (host === spare ? unresponsive : undefined);
    await world.record({ type: 'move', record: moveRecord(1, [kept, wiped, spare], { reason: 'balance' }) });
    world.join(wiped, new Joiner('emptied'));
    await world.add(wiped);
    await world.rest(80_000);
    expect([world.standing(wiped), group.hosts().includes(leaving), group.fewestVoters]).toEqual(['up', true, 2]);
  });
});
