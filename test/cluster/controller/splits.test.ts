/** The controller beside splits whose parents stall, do not respond, or decide against it. */
import { expect, test, vi } from 'vitest';
import { PartitioningGoal } from '../../../src/cluster/controller/splits/partitioning-goal.ts';
import type { PlacementTarget } from '../../../src/cluster/controller/moves/placements.ts';
import { DiskBudget } from '../../../src/cluster/controller/space/disk-budget.ts';
import { DiskSurvey } from '../../../src/cluster/controller/space/disk-survey.ts';
import { emptyNodeSpace } from '../../../src/cluster/snapshot/node-space.ts';
import { defaults } from '../../../src/config/config.ts';
import { SplitSurvey } from '../../../src/cluster/controller/splits/split-survey.ts';
import { Splits } from '../../../src/cluster/controller/splits/splits.ts';
import type { MetadataRecord } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { upper } from '../../core/kv/split-partition.ts';
import { JoinsWorld } from './joins-world.ts';
import { ControllerWorld } from './controller-world.ts';
import { FakeGroup } from './move-world.ts';
import { id, moveRecord, nodeRecord, partitionRecord } from '../metadata/samples.ts';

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

test('a split is not recorded as abandoned if its parent does not respond to the cancel', async () => {
  const world = await splitting(1);
  world.splitStatus = () => Promise.resolve({ type: 'unanswered', asked: true });
  const outcome = await world.ask({ type: 'cancel_splits' });
  await world.rest(1000);
  expect(world.map.abandoned).toEqual([]);
  expect(outcome).toMatchObject({ type: 'unknown' });
});

test('a cancel pauses the splits before it asks every parent', async () => {
  const world = await splitting(2);
  await world.ask({ type: 'split_partition', partition: id(2) });
  world.controller.stop();
  const pauses: unknown[] = [];
  world.splitStatus = () => {
    pauses.push(world.state.partitioning?.record.pause);
    return Promise.resolve({ phase: 'abandoned', progress: 0, blockedBy: null });
  };
  expect(await world.ask({ type: 'cancel_splits' })).toMatchObject({ type: 'accepted' });
  expect(pauses).toMatchObject([{ cause: 'cancelled' }, { cause: 'cancelled' }]);
});

test('a cancel whose write is lost asks no parent', async () => {
  const world = await splitting(1);
  world.controller.stop();
  vi.spyOn(world.writer, 'write').mockResolvedValueOnce('lost');
  const asked = vi.spyOn(world, 'splitStatus');
  expect(await world.ask({ type: 'cancel_splits' })).toMatchObject({ type: 'unknown' });
  expect(asked).not.toHaveBeenCalled();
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

test('a cancel includes a split that is recorded just before it', async () => {
  const world = new ControllerWorld(1);
  vi.spyOn(world.levels, 'active').mockReturnValue(6);
  const { replicas, preferredLeader } = world.map.partition(id(1))!;
  const child = { child: id(2), parent: id(1), ...upper, incarnation: 1, replicas, preferredLeader };
  world.onWrite = () => {
    world.onWrite = () => undefined;
    void world.record({ type: 'split', record: { ...child, phase: 'copy', sinceMs: 0 } });
  };
  const detail = expect.stringContaining('partition 1 did not confirm the cancellation') as string;
  expect(await world.ask({ type: 'cancel_splits' })).toEqual({ type: 'unknown', detail });
});

test.each<[string, MetadataRecord]>([
  ...members.map((name): [string, MetadataRecord] => [
    `its node ${name} is drained`,
    { type: 'node', record: nodeRecord(name, { standing: 'draining' }) },
  ]),
  ['one of its nodes rejoins', { type: 'node', record: nodeRecord('n3', { standing: 'joining', stay: 1 }) }],
  ['its parent starts to move', { type: 'move', record: moveRecord(1, ['n1', 'n2']) }],
  ['its parent has moved', { type: 'partition', record: partitionRecord(1, 2, ['n1', 'n2']) }],
])('a split is not recorded if %s right after the checks', async (_, record) => {
  const world = await JoinsWorld.start();
  const ports = world.ports();
  const splits = new Splits({ ...ports, goal: new PartitioningGoal(ports) } as never);
  const cluster = { map: world.map, moves: world.state.moves, isUp: () => true, isLow: () => false };
  const survey = { shortage: () => undefined, leaderOf: () => undefined, bytesOf: () => 0 };
  world.writeMs = 10;
  const begun = splits.begin(id(1), cluster as never, survey as never, { dryRun: false, deadlineAt: Infinity });
  world.writeMs = 0;
  await world.record(record);
  await world.clock.until(begun, 100);
  expect([world.lost, world.map.forming]).toEqual([['put split/3'], []]);
});

test('the id of an abandoned child is not used again', async () => {
  const world = await splitting(1);
  world.splitStatus = () => Promise.resolve({ phase: 'abandoned', cause: 'disk', progress: 0, blockedBy: null });
  await world.rest(1000);
  world.controller.stop();
  await world.ask({ type: 'split_partition', partition: id(1) });
  expect(world.map.forming.map((child) => child.id)).toEqual([3]);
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
  const portsWith = (availableBytes: number) => ({
    ...world.ports(),
    spaceOf: () => Promise.resolve(emptyNodeSpace(defaults.storage, availableBytes)),
    reports: () => Promise.resolve(new Map([['n1', sizes.map((size) => ({ ...size, nodeId: 'n1' }))]]) as never),
  });
  const shortNodes = async (availableBytes: number, target: PlacementTarget) => {
    const cluster = { map: world.map, moves: world.state.moves, isLow: () => false };
    return new DiskBudget(cluster, await DiskSurvey.take(portsWith(availableBytes))).shortNodes(target);
  };
  const move = { partition: id(2), target: members, reason: 'balance', sinceMs: 0 } as const;
  const third = world.map.partition(id(3))!;
  expect(await shortNodes(1.5e11, move)).toEqual(['n3']);
  // A repair comes first, and the split is abandoned if the disk then runs short.
  expect(await shortNodes(1.5e11, { ...move, reason: 'repair' })).toEqual([]);
  const forTwo = await SplitSurvey.take(portsWith(2.5e11));
  expect([await shortNodes(2.5e11, move), forTwo.shortage(third, 'now')]).toEqual([[], undefined]);
  const forNone = await SplitSurvey.take(portsWith(0));
  expect(forNone.shortage(third, 'alone')).toMatch(/^n\d needs \d+ MiB .*, and n\d needs \d+ MiB more, and n\d needs/);
  await world.record({ type: 'move', record: move });
  expect([forTwo.shortage(third, 'alone'), forTwo.shortage(third, 'now')]).toEqual([
    undefined,
    expect.stringMatching(/^n3 needs/),
  ]);
});
