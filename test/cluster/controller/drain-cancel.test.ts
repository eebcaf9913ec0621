/** Cancelling a drain, before, during and after its moves. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { fourNodes, receiving, type ControllerWorld } from './controller-world.ts';
import { partitionRecord } from '../metadata/samples.ts';

const cancel = (world: ControllerWorld, name = 'n3', dryRun = false) =>
  world.ask({ type: 'cancel_drain', nodeId: name as NodeId }, dryRun);

const refused = (detail: RegExp) => ({ type: 'refused', detail: expect.stringMatching(detail) as string });

/** The moves of n3's drain have begun, and their copies do not end. */
async function draining(): Promise<ControllerWorld> {
  const world = await fourNodes();
  for (const group of world.groups.values()) group.hinder = () => receiving(5);
  await world.remove('n3');
  await world.rest(1000);
  world.written.length = 0;
  return world;
}

test('the node stays with its replicas, and the copies in flight are dropped', async () => {
  const world = await draining();
  const before = world.loads();
  expect(await cancel(world, 'n3', true)).toMatchObject({ type: 'accepted', plan: { replicas: 0 } });
  expect([world.standing('n3'), world.state.moves.size, world.written]).toEqual(['draining', 2, []]);
  expect(await cancel(world)).toMatchObject({ type: 'accepted', plan: { replicas: 0 } });
  await world.rest(3000);
  expect([world.standing('n3'), world.loads(), world.state.moves.size, world.astray()]).toEqual(['up', before, 0, []]);
});

test('the node gets back the share that it has given up', async () => {
  const world = await fourNodes();
  world.up.delete('n4');
  await world.remove('n3');
  await world.rest(5000);
  expect(world.loads()['n3']).toBeLessThan(3);
  await cancel(world);
  world.up.add('n4');
  await world.rest(5000);
  expect([Object.values(world.loads()).toSorted(), world.failures]).toEqual([[3, 4, 4, 4], []]);
});

test('a repeated cancel writes nothing, and an unknown node is not found', async () => {
  const world = await draining();
  await cancel(world);
  await world.rest(3000);
  world.written.length = 0;
  for (const name of ['n3', 'n1']) expect(await cancel(world, name)).toMatchObject({ type: 'accepted' });
  expect(await cancel(world, 'n9')).toMatchObject({ type: 'not_found' });
  expect(world.written).toEqual([]);
});

test('a node that is empty or removed gains nothing', async () => {
  const world = await fourNodes();
  world.clinging.add('n3');
  await world.remove('n3');
  await world.rest(5000);
  expect(await cancel(world)).toEqual(refused(/given up all its replicas.*node readmit n3/));
  world.clinging.clear();
  await world.rest(1000);
  expect(await cancel(world)).toEqual(refused(/removed already.*node readmit n3/));
  expect(world.standing('n3')).toBe('removed');
});

test('a cancel that loses against the removal is refused', async () => {
  const world = await draining();
  world.controller.stop();
  world.onWrite = () => {
    world.onWrite = () => undefined;
    const { record } = world.state.nodes.get('n3' as NodeId)!;
    void world.record({ type: 'node', record: { ...record, standing: 'removed' } });
  };
  expect(await cancel(world)).toEqual(refused(/removed already/));
  expect([world.standing('n3'), world.lost]).toEqual(['removed', ['put node/n3']]);
});

test('a removal that loses against a cancel leaves the node a member', async () => {
  const world = await fourNodes();
  world.clinging.add('n3');
  await world.remove('n3');
  await world.rest(5000);
  world.clinging.clear();
  world.onReports = () => {
    world.onReports = () => undefined;
    const { record } = world.state.nodes.get('n3' as NodeId)!;
    void world.record({ type: 'node', record: { ...record, standing: 'up' } });
  };
  await world.rest(1000);
  expect([world.standing('n3'), world.lost]).toEqual(['up', ['put node/n3']]);
});

test('a node is not removed if a move lists it while the reports are collected', async () => {
  const world = await fourNodes();
  world.clinging.add('n3');
  await world.remove('n3');
  await world.rest(5000);
  world.clinging.clear();
  world.onReports = () => {
    world.controller.stop();
    void world.record({ type: 'partition', record: partitionRecord(1, 9, ['n1', 'n2', 'n3']) });
  };
  await world.rest(1000);
  expect(world.standing('n3')).toBe('draining');
});

test('a drain whose outcome was unknown cannot take effect after a cancel', async () => {
  const world = await fourNodes();
  const write = world.writer.write.bind(world.writer);
  let commitLate = (): Promise<unknown> => Promise.resolve();
  world.writer.write = (...call) => {
    world.writer.write = write;
    commitLate = () => write(...call);
    return Promise.resolve('lost');
  };
  expect(await world.remove('n3')).toMatchObject({ type: 'unknown' });
  expect(await cancel(world)).toMatchObject({ type: 'accepted' });
  expect([await commitLate(), world.standing('n3')]).toEqual(['lost', 'up']);
});
