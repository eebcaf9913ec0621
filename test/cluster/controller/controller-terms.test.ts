/** The controller decides only as leader, in a term in which it has read its group, and only on what it read. */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { ReplicaId } from '../../../src/core/raft/types.ts';
import { hint } from '../routing/router-world.ts';
import type { ControllerWorld } from './controller-world.ts';
import { fourNodes } from './controller-world.ts';
import { id, moveRecord, nodeRecord } from '../metadata/samples.ts';

describe('a controller that does not lead', () => {
  /** A drain, a move and a join are pending, and the controller was deposed before its first pass. */
  async function busy(): Promise<ControllerWorld> {
    const world = await fourNodes();
    world.join('n5');
    await world.record(
      { type: 'node', record: nodeRecord('n5', { standing: 'joining', nonce: 'nonce of n5' }) },
      { type: 'node', record: nodeRecord('n3', { standing: 'draining' }) },
      { type: 'move', record: moveRecord(1, ['n1', 'n2', 'n4']) },
    );
    world.leader = hint('n2', 2);
    return world;
  }

  test('neither responds nor acts, and catches up once it leads again', async () => {
    const world = await busy();
    const before = world.loads();
    expect(await world.remove('n2')).toBeUndefined();
    world.controller.wake();
    await world.rest();
    expect([world.written, world.lost, world.loads()]).toEqual([[], [], before]);
    world.controller.wake();
    expect(world.clock.pendingTimers(), 'it does not even look').toBe(0);
    world.leader = hint('n1', 3);
    world.controller.wake();
    await world.rest();
    expect([world.standing('n3'), world.standing('n5'), world.astray()]).toEqual(['removed', 'up', []]);
  });

  test('writes nothing more and changes no group after being deposed during a step', async () => {
    const world = await busy();
    world.leader = hint('n1', 3);
    const before = world.loads();
    world.onWrite = () => (world.leader = hint('n2', 4));
    world.controller.wake();
    await world.rest();
    expect([world.written, world.loads()]).toEqual([[], before]);
    expect([...world.groups.values()].every(({ learners }) => learners.size === 0)).toBe(true);
  });

  test('it decides nothing in a term in which it has not read its group', async () => {
    const world = await fourNodes();
    world.leader = hint('n1', 5);
    // It is deposed before its leadership is confirmed, and learns that only later.
    let reads = 0;
    world.onConfirm = () => {
      reads += 1;
      world.leader = hint('n2', 6);
    };
    expect(await world.remove('n3')).toBeUndefined();
    await world.rest();
    expect([reads, world.written]).toEqual([1, []]);
    world.onConfirm = () => undefined;
    world.leader = hint('n1', 7);
    expect(await world.remove('n3')).toMatchObject({ type: 'accepted' });
  });

  test('it takes no request and no step while that read fails, although it believes that it leads', async () => {
    const world = await busy();
    const { controller, replicas } = world;
    const execute = replicas.execute.bind(replicas);
    replicas.execute = (partition, request, ...rest) =>
      request.type === 'read'
        ? Promise.resolve({ type: 'not_leader', partition, hint: undefined })
        : execute(partition, request, ...rest);
    world.leader = hint('n1', 3);
    const leaving = { partition: id(2), nodeId: 'n1' as NodeId, replicaId: 1 as ReplicaId };
    expect(await world.remove('n2')).toBeUndefined();
    expect(await controller.removeReplica(leaving, Infinity)).toBeUndefined();
    expect(await controller.raiseLevel(2, Infinity)).toBe(false);
    controller.wake();
    await world.rest(2000);
    expect(world.written).toEqual([]);
  });

  test('a write that conflicts with a successor’s has an unknown outcome, and leaves the successor’s record', async () => {
    const world = await fourNodes();
    world.onWrite = () => {
      world.onWrite = () => undefined;
      const record = { type: 'node', record: nodeRecord('n3', { weight: 3 }) } as const;
      void world.writer.write([{ type: 'put', record, revision: world.revisionOf(record) }], Infinity);
    };
    expect(await world.remove('n3')).toMatchObject({ type: 'unknown' });
    expect(world.map.node('n3' as NodeId)).toMatchObject({ standing: 'up', weight: 3 });
  });

  test('it does nothing after it is stopped', async () => {
    const world = await busy();
    world.leader = hint('n1', 3);
    world.controller.wake();
    world.controller.stop();
    world.controller.wake();
    await world.rest();
    expect([world.written, world.clock.pendingTimers()]).toEqual([[], 0]);
  });
});

test('a failed step is reported, and the next one is taken', async () => {
  const world = await fourNodes();
  const { replicas } = world;
  const execute = replicas.execute.bind(replicas);
  replicas.execute = () => {
    replicas.execute = execute;
    return Promise.reject(new Error('a bug'));
  };
  world.leader = hint('n1', 2);
  world.controller.wake();
  await world.clock.advance(0);
  expect(world.failures).toEqual([new Error('a bug')]);
  expect(await world.remove('n3')).toMatchObject({ type: 'accepted' });
  await world.rest();
  expect(world.standing('n3')).toBe('removed');
});
