/** Leadership transfer, and a leader that steps down after an event loop stall. */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { World, type Sent } from './world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const nobody = new Set<NodeId>();

describe('a leadership transfer', () => {
  test('reaches the named node without an election timeout, and leaves no request waiting', async () => {
    const world = await World.start();
    await world.elect('n1');
    const before = world.put('n1', 'a', '1');
    expect(world.node('n1').leadership.transfer(n3)).toEqual({ type: 'started' });
    const meanwhile = world.put('n1', 'b', '2');
    await world.settle();
    expect(world.leaders.get(n1)).toEqual({ nodeId: n3, term: 2 });
    expect(world.leaders.get(n3)).toEqual({ nodeId: n3, term: 2 });
    for (const { outcomes } of [before, meanwhile]) expect(outcomes).toHaveLength(1);
    // Refused means: certainly not applied.
    expect(meanwhile.outcomes).toMatchObject([{ type: 'not_leader' }]);
    const get = world.get('n3', 'b');
    await world.settle();
    expect(get.outcomes).toMatchObject([{ type: 'value', origin: { term: 2 }, record: undefined }]);
  });

  test('completes once all earlier writes are committed', async () => {
    const world = await World.start();
    await world.elect('n1');
    const put = world.put('n1', 'a', '1');
    world.node('n1').drive();
    world.node('n1').leadership.transfer(n2);
    await world.settle();
    expect(put.outcomes).toMatchObject([{ type: 'done', origin: { term: 1 } }]);
    const get = world.get('n2', 'a');
    await world.settle();
    expect(get.outcomes).toEqual([expect.objectContaining({ type: 'value', record: expect.anything() as unknown })]);
  });

  test('to the leader itself changes nothing', async () => {
    const world = await World.start();
    await world.elect('n1');
    expect(world.node('n1').leadership.transfer(n1)).toEqual({ type: 'done' });
    await world.settle();
    expect(world.leaders.get(n1)).toEqual({ nodeId: n1, term: 1 });
  });

  test('is refused to a node without a replica, and on a follower', async () => {
    const world = await World.start();
    await world.elect('n1');
    expect(world.node('n1').leadership.transfer('n9' as NodeId)).toEqual({
      type: 'refused',
      reason: 'n9 has no replica of partition 1',
    });
    expect(world.node('n2').leadership.transfer(n3)).toEqual({ type: 'not_leader', leader: 1 });
  });

  test('to a lagging member is in flight until it is abandoned, and then certainly has no effect', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    world.cut.add(n3);
    world.put('n1', 'a', '1');
    await world.settle();
    leader.leadership.transfer(n3);
    const { term } = leader.status();
    await world.ticks(11);
    expect(leader.leadership.transferStanding(n3, term)).toBe('in_flight');
    await world.ticks(1);
    expect(leader.leadership.transferStanding(n3, term)).toBe('abandoned');
    world.cut.clear();
    await world.ticks(40);
    expect(leader.status()).toMatchObject({ role: 'leader', term });
  });

  test('that is abandoned after TimeoutNow is uncertain, because that message may arrive late', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    await world.settle();
    const { term } = leader.status();
    const late: Sent[] = [];
    world.isLost = (sent) => sent.message.type === 'TimeoutNow' && late.push(sent) > 0;
    leader.leadership.transfer(n3);
    await world.ticks(12);
    expect(leader.leadership.transferStanding(n3, term)).toBe('uncertain');
    expect(leader.leadership.transferStanding(n2, term)).toBe('abandoned');
    world.isLost = () => false;
    world.mail.push(...late);
    await world.settle();
    expect(world.leaders.get(n3)).toEqual({ nodeId: n3, term: term + 1 });
    expect(leader.leadership.transferStanding(n3, term)).toBe('uncertain');
  });

  test('that is replaced by another transfer has no effect', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    world.cut.add(n2).add(n3);
    world.put('n1', 'a', '1');
    await world.settle();
    const { term } = leader.status();
    leader.leadership.transfer(n2);
    leader.leadership.transfer(n3);
    expect([n2, n3].map((to) => leader.leadership.transferStanding(to, term))).toEqual(['abandoned', 'in_flight']);
  });

  test('that fails leaves the leader in place, and writes resume', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n3);
    world.node('n1').leadership.transfer(n3);
    await world.ticks(2);
    const refused = world.put('n1', 'a', '1');
    await world.settle();
    expect(refused.outcomes).toMatchObject([{ type: 'not_leader' }]);
    await world.ticks(12);
    const put = world.put('n1', 'a', '1');
    await world.settle();
    expect(put.outcomes).toMatchObject([{ type: 'done', origin: { term: 1 } }]);
  });
});

describe('the best successor', () => {
  test('is the voter with the longest log', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    await world.settle();
    world.stalled.add(n2);
    world.put('n1', 'a', '1');
    await world.settle();
    expect(leader.leadership.successor(nobody)).toEqual({ type: 'found', nodeId: n3 });
    world.stalled.delete(n2);
    world.stalled.add(n3);
    world.put('n1', 'a', '2');
    await world.settle();
    expect(leader.leadership.successor(nobody)).toEqual({ type: 'found', nodeId: n2 });
  });

  test('is never on an excluded node', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    await world.settle();
    expect(leader.leadership.successor(new Set([n2]))).toEqual({ type: 'found', nodeId: n3 });
    expect(leader.leadership.successor(new Set([n2, n3]))).toEqual({ type: 'none' });
  });

  test('is found whenever it is responsive, even at the start of a quorum check interval', async () => {
    const world = await World.start(undefined, { quiesceTicks: 0 });
    const leader = await world.elect('n1');
    for (let tick = 0; tick < 30; tick += 1) {
      await world.ticks(1);
      expect(leader.leadership.successor(new Set([n2]))).toEqual({ type: 'found', nodeId: n3 });
    }
  });

  test('is unavailable for now if the eligible voters do not respond', async () => {
    const world = await World.start();
    const leader = await world.elect('n1');
    world.cut.add(n3);
    await world.ticks(26);
    expect(leader.leadership.successor(nobody)).toEqual({ type: 'found', nodeId: n2 });
    expect(leader.leadership.successor(new Set([n2]))).toEqual({ type: 'none_active' });
  });

  test('does not exist on a follower', async () => {
    const world = await World.start();
    await world.elect('n1');
    expect(world.node('n2').leadership.successor(nobody)).toEqual({ type: 'none' });
  });
});

describe('a leader that stalled for an election timeout', () => {
  test('steps down, refuses new requests, and reports its write in flight once the outcome is known', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.stalled.add(n2).add(n3);
    const put = world.put('n1', 'a', '1', 60_000);
    await world.settle();
    const get = world.get('n1', 'a', 60_000);
    world.node('n1').stalled();
    await world.settle();
    expect(world.node('n1').status().role).toBe('follower');
    expect(world.leaders.get(n1)).toBeUndefined();
    expect(get.outcomes).toMatchObject([{ type: 'not_leader' }]);
    expect(world.put('n1', 'b', '1').outcomes).toMatchObject([{ type: 'not_leader' }]);
    expect(put.outcomes).toEqual([]);
    world.stalled.clear();
    await world.ticks(40);
    expect(put.outcomes).toEqual([expect.objectContaining({ type: 'done' })]);
  });

  test('keeps leading as the only voter, and gives the holders of leases time to renew them', async () => {
    const world = await World.start(['n1']);
    const leader = await world.elect('n1');
    world.propose('n1', { type: 'lease', step: 'grant', home: 1, ttlMs: 3000, owner: '' });
    await world.ticks(2);
    const { term } = leader.status();
    world.now += 3000;
    const range = world.range('n1');
    leader.stalled();
    await world.ticks(10);
    expect(range.outcomes).toMatchObject([{ type: 'values', origin: { term } }]);
    expect(world.leasesDue).toBe(0);
    await world.ticks(12);
    expect(world.leasesDue).toBeGreaterThan(0);
  });

  test('processes its messages first, so that a read does not overtake the message of a new leader', async () => {
    const world = await World.start();
    await world.elect('n1');
    world.cut.add(n1);
    await world.elect('n2');
    world.put('n2', 'a', 'new');
    await world.settle();
    const get = world.get('n1', 'a');
    world.node('n1').stalled();
    world.cut.clear();
    await world.settle();
    expect(get.outcomes).toMatchObject([{ type: 'not_leader' }]);
  });
});
