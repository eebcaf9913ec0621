/** The controller beside splits whose parents stall, do not respond, or decide against it. */
import { expect, test, vi } from 'vitest';
import { SplitSurvey } from '../../../src/cluster/controller/splits/split-survey.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { ControllerWorld } from './controller-world.ts';
import { FakeGroup } from './move-world.ts';
import { id } from '../metadata/samples.ts';

const members = ['n1', 'n2', 'n3'] as NodeId[];

/** Partition 1 is being copied to a child. */
async function splitting(partitions: number): Promise<ControllerWorld> {
  const world = new ControllerWorld(partitions);
  await world.ask({ type: 'split_partition', partition: id(1) });
  const child = world.map.forming[0]!;
  world.groups.set(child.id, Object.assign(new FakeGroup(child.replicas.map(({ nodeId }) => nodeId)), { quick: true }));
  return world;
}

test('a new node gets its share although a split has stalled', async () => {
  const world = await splitting(1);
  world.join('n4');
  await world.add('n4');
  await world.rest(35_000);
  expect([world.loads()['n4'], world.astray(), world.failures]).toEqual([2, [], []]);
});

test('a parent that does not respond delays no drain', async () => {
  const world = await splitting(2);
  world.splitStatus = () => new Promise(() => undefined);
  world.join('n4');
  await world.add('n4');
  await world.rest(1000);
  await world.remove('n3');
  await world.rest(3000);
  expect([world.standing('n3'), world.failures]).toEqual(['removed', []]);
});

test('a move that is recorded after its child was abandoned is dropped', async () => {
  const world = await splitting(1);
  world.splitStatus = () => Promise.resolve({ phase: 'abandoned', cause: 'disk', progress: 0, blockedBy: null });
  await world.rest(1000);
  await world.record({ type: 'move', record: { partition: id(2), target: members, reason: 'purge', sinceMs: 0 } });
  await world.rest(1000);
  expect([world.written, world.failures]).toEqual([['delete move/2'], []]);
});

test('a cancel that loses against the hand-over changes nothing, and an unconfirmed one has lowered the count', async () => {
  const lost = await splitting(1);
  const unconfirmed = await splitting(1);
  for (const world of [lost, unconfirmed]) await world.ask({ type: 'set_partitions', count: 4 });
  lost.onWrite = () => (lost.splitStatus = () => Promise.resolve({ phase: 'prune', progress: 0, blockedBy: null }));
  expect(await lost.ask({ type: 'cancel_splits', partition: id(1) })).toMatchObject({ type: 'refused' });
  expect(lost.state.partitioning?.record).toEqual({ count: 4, auto: false });
  expect(await unconfirmed.ask({ type: 'cancel_splits' })).toMatchObject({ type: 'unknown' });
  expect(unconfirmed.state.partitioning?.record).toMatchObject({ count: 1 });
  expect([lost.map.abandoned, unconfirmed.map.abandoned]).toEqual([[], []]);
});

test('a split that is decided while a cancel commits is not recorded', async () => {
  const world = new ControllerWorld(1);
  vi.spyOn(world.levels, 'active').mockReturnValue(6);
  world.low.add('n2');
  await world.ask({ type: 'set_partitions', count: 2 });
  await world.rest(1000);
  world.writeMs = 1500;
  world.low.clear();
  expect(await world.ask({ type: 'cancel_splits' })).toMatchObject({ type: 'accepted' });
  await world.rest(5000);
  expect([world.lost, world.map.forming]).toEqual([['put split/2'], []]);
});

test('splits and moves do not count on the same space', async () => {
  const world = await splitting(3);
  world.controller.stop();
  const replicas = world.map.partition(id(2))!.replicas.filter(({ nodeId }) => nodeId !== 'n3');
  await world.record({
    type: 'partition',
    record: { id: id(2), epoch: 2, incarnation: 1, replicas, preferredLeader: members[0]! },
  });
  const sizes = [1, 2, 3].map((partition) => ({ partition, appliedIndex: 1, keys: 0, bytes: 1e11 }));
  const surveyWith = (spareBytes: number) =>
    SplitSurvey.take({
      ...world.ports(),
      splitHost: { spareBytes: () => Promise.resolve(spareBytes) },
      reports: () => Promise.resolve(new Map([['n1', sizes]]) as never),
    });
  const move = { partition: id(2), target: members, reason: 'balance', sinceMs: 0 } as const;
  const third = world.map.partition(id(3))!;
  expect((await surveyWith(1.5e11)).crowdsSplit(move)).toBe(true);
  const forTwo = await surveyWith(2.5e11);
  expect([forTwo.crowdsSplit(move), forTwo.shortage(third, 'now')]).toEqual([false, undefined]);
  await world.record({ type: 'move', record: move });
  expect([forTwo.shortage(third, 'alone'), forTwo.shortage(third, 'now')]).toEqual([
    undefined,
    expect.stringMatching(/^n3 needs/),
  ]);
});
