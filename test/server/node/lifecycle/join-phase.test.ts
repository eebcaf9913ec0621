/** A joining node makes its approval durable before acknowledging it, and accepts only one for its current start. */
import { describe, expect, test } from 'vitest';
import { encodeJoinApproval } from '../../../../src/cluster/controller/members/join-messages.ts';
import { baseStartCount } from '../../../../src/cluster/map/records.ts';
import { decodeConfiguration } from '../../../../src/core/raft/configuration.ts';
import type { ReplicaId } from '../../../../src/core/raft/types.ts';
import { settle } from '../../../cluster/virtual-clock.ts';
import { approval, clusterId, founding, JoinWorld, p1, p2, without } from './join-world.ts';

describe('while it waits', () => {
  test('it identifies itself as a node without a cluster, and does nothing else', async () => {
    const world = await JoinWorld.start();
    expect(world.ended).toEqual(['listening']);
    expect(world.binding()?.self).toEqual({
      nodeId: 'n4',
      startCount: 1,
      nonce: 'first',
      clusterId: undefined,
      featureLevel: 7,
    });
    expect(await world.ask('join.state', null)).toEqual({
      phase: 'joining',
      nonce: 'first',
      clusterName: 'demo',
      levels: { supported: 7, promised: 6, active: 6 },
      space: expect.objectContaining({ availableBytes: 5 }) as unknown,
    });
    for (const kind of ['forward', 'formation.state', 'group.view']) {
      await expect(world.ask(kind, {})).rejects.toThrow('waiting to be added to the cluster');
    }
    expect([world.stored.formation.phase, world.ended]).toEqual(['unformed', ['listening']]);
  });

  test('it keeps the latest addresses that members announce, and only a few', async () => {
    const world = await JoinWorld.start();
    const announce = (from: string, http = `http://${from}:1`) =>
      world.ask('member.address', { http, peer: `${from}:2`, incarnation: 1, nonce: '' }, from);
    await announce('n5');
    await announce('n6');
    await announce('n5', 'http://moved:1');
    await announce('n7', 'http://n7:99999');
    expect(world.announced).toEqual(['http://n6:1', 'http://moved:1']);
    for (let number = 10; number < 30; number += 1) await announce(`n${number}`);
    expect(world.announced).toHaveLength(8);
  });
});

describe('a refusal', () => {
  test('during the wait ends it', async () => {
    const world = await JoinWorld.start();
    world.refuse(new Error('the name n4 is taken'));
    await settle();
    expect(world.ended).toEqual(['listening', 'closed', 'Error: the name n4 is taken']);
  });

  test('just after the approval, because the node itself has taken the name, is ignored', async () => {
    const world = await JoinWorld.start();
    expect(await world.approve()).toEqual({ type: 'admitted' });
    world.refuse(new Error('the name n4 is taken'));
    await world.clock.advance(1000);
    expect(world.ended).toEqual(['listening', 'closed', 'member']);
  });
});

describe('once approved', () => {
  test('it has the cluster id, the map, the tombstones and a new start count, and disconnects after responding', async () => {
    const world = await JoinWorld.start();
    expect(await world.approve()).toEqual({ type: 'admitted' });
    expect(world.dead()).toEqual([5, 3]);
    const { configuration } = world.storage.dead(p1);
    expect(configuration && decodeConfiguration(configuration)).toEqual(without(5));
    expect(world.identity.map()).toEqual(approval.map);
    expect(world.identity.identity()).toMatchObject({
      startCount: baseStartCount(2) + 1,
      formation: { phase: 'formed', clusterId, founding },
    });
    expect(world.ended, 'the answer is on its way').toEqual(['listening']);
    expect(await world.ask('join.state', null), 'it waits no more').toEqual({
      phase: 'member',
      clusterId,
      incarnation: baseStartCount(2) + 1,
      levels: { supported: 7, promised: 7, active: 7 },
    });
    await world.clock.advance(1000);
    expect(world.ended).toEqual(['listening', 'closed', 'member']);
  });

  test('for the first time, it has no tombstones', async () => {
    const world = await JoinWorld.start();
    expect(await world.approve({ stay: 0, tombstones: [] })).toEqual({ type: 'admitted' });
    expect(world.identity.identity().startCount).toBe(1);
    expect(world.dead()).toEqual([0, 0]);
  });

  test('the tombstones are durable before it is recorded as a member, and before it responds', async () => {
    const world = await JoinWorld.start({ automatic: false });
    let answered: unknown;
    const asked = world.approve().then((answer) => (answered = answer));
    for (const expected of [
      [5, 0],
      [5, 3],
    ]) {
      await settle();
      const crashed = await world.storage.openCopy({ automatic: true });
      expect(crashed.dead(p1).through === expected[0] && crashed.dead(p2).through === expected[1]).toBe(false);
      expect([world.durable, answered]).toEqual([[], undefined]);
      await world.storage.completeBatch('log');
      await settle();
      while (world.storage.hasBatchInFlight('state')) {
        await world.storage.completeBatch('state');
        await settle();
      }
    }
    await asked;
    expect(answered).toEqual({ type: 'admitted' });
    expect(world.durable).toEqual(['map', 'formed']);
    const crashed = await world.storage.crash({ automatic: true });
    expect([p1, p2].map((partition) => crashed.dead(partition).through)).toEqual([5, 3]);
  });

  test('it never creates a replica with an id that was allocated earlier, but may with the next one', async () => {
    const world = await JoinWorld.start();
    await world.approve();
    const storage = await world.storage.crash({ automatic: true });
    for (const id of [1, 5]) expect(() => storage.createGroup(p1, id as ReplicaId)).toThrow('dead here');
    expect(() => storage.createGroup(p1, 6 as ReplicaId)).not.toThrow();
    expect(() => storage.createGroup(p2, 4 as ReplicaId)).not.toThrow();
  });

  test('it does not rewrite the tombstones of an approval that a crash interrupted', async () => {
    const world = await JoinWorld.start();
    const buried: number[] = [];
    await world.storage.destroyGroup(p1, { replicaId: 7 as ReplicaId, configuration: Buffer.from('more') });
    const destroyGroup = world.storage.destroyGroup.bind(world.storage);
    world.storage.destroyGroup = (partition, dead) => {
      buried.push(partition);
      return destroyGroup(partition, dead);
    };
    expect(await world.approve()).toEqual({ type: 'admitted' });
    expect([buried, world.dead()]).toEqual([[p2], [7, 3]]);
  });

  test('it raises a tombstone that covers fewer ids', async () => {
    const world = await JoinWorld.start();
    await world.storage.destroyGroup(p1, { replicaId: 4 as ReplicaId, configuration: Buffer.from('fewer') });
    await world.approve();
    expect(world.dead()).toEqual([5, 3]);
  });

  test('it gives the same response to a retry, at once or later, and does nothing twice', async () => {
    const world = await JoinWorld.start();
    const answers = await Promise.all([world.approve(), world.approve(), world.approve()]);
    answers.push(await world.approve());
    expect(answers).toEqual(Array(4).fill({ type: 'admitted' }));
    expect(world.durable).toEqual(['map', 'formed']);
    await world.clock.advance(1000);
    expect(world.ended).toEqual(['listening', 'closed', 'member']);
  });
});

describe('an invalid approval is refused, and the node keeps waiting', () => {
  async function refused(world: JoinWorld, asked: Promise<unknown>): Promise<unknown> {
    const answer = await asked;
    await world.clock.advance(1000);
    expect([world.durable, world.dead(), world.ended]).toEqual([[], [0, 0], ['listening']]);
    return answer;
  }

  test('an approval of an earlier start', async () => {
    const world = await JoinWorld.start({ nonce: 'second' });
    expect(await refused(world, world.approve())).toEqual({
      type: 'refused',
      reason: 'the request was sent before this node restarted',
    });
    expect(await world.approve({ nonce: 'second' })).toEqual({ type: 'admitted' });
  });

  test('an unreadable bootstrap member list', async () => {
    const world = await JoinWorld.start();
    expect(await refused(world, world.approve({ founding: '{}' }))).toEqual({
      type: 'refused',
      reason: expect.stringMatching(/^invalid bootstrap member list: .+/) as string,
    });
  });

  const encoded = encodeJoinApproval(approval);
  const malformed: readonly unknown[] = [
    null,
    {},
    { ...encoded, nonce: 1 },
    { ...encoded, clusterId: null },
    { ...encoded, founding: undefined },
    { ...encoded, stay: -1 },
    { ...encoded, map: {} },
    { ...encoded, map: { nodes: [{ record: {}, revision: 1 }], partitions: [] } },
    { ...encoded, tombstones: {} },
    { ...encoded, tombstones: [{ partition: 1 }] },
    { ...encoded, tombstones: [{ partition: 1, configuration: Buffer.from([9]) }] },
    { ...encoded, tombstones: [{ partition: -1, configuration: Buffer.from([1, 0, 0, 0, 5, 0, 0]) }] },
  ];
  test.each(malformed)('%# a malformed request', async (payload) => {
    const world = await JoinWorld.start();
    const answer = await refused(world, world.ask('join.admit', payload));
    expect(answer).toEqual({ type: 'refused', reason: 'the admission is malformed' });
  });
});

test('a disk failure ends the wait, and the approval is not acknowledged', async () => {
  const world = await JoinWorld.start();
  world.broken = true;
  await expect(world.approve()).rejects.toThrow('the disk failed');
  await settle();
  expect(world.ended).toEqual(['listening', 'closed', 'Error: the disk failed']);
});
