/** The controller's requested changes and automatic repairs. */
import { describe, expect, test } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { ControllerWorld, fourNodes } from './controller-world.ts';
import { Joiner } from '../metadata/metadata-world.ts';
import { id, moveRecord, nodeRecord, partitionRecord } from '../metadata/samples.ts';

describe('a node is added', () => {
  test('it joins and gets its share of replicas and leaderships, after which the controller is idle', async () => {
    const world = new ControllerWorld();
    world.join('n4');
    const outcome = await world.add('n4');
    expect(outcome).toMatchObject({ type: 'accepted', plan: { replicas: 3, bytes: 300, fraction: 0.2, risks: [] } });
    await world.rest();
    expect(world.standing('n4')).toBe('up');
    expect(Object.values(world.loads()).toSorted()).toEqual([3, 4, 4, 4]);
    expect(world.astray()).toEqual([]);
    expect(world.mostMoves).toBe(defaults.placement.movesMax);
    const leaders = [...world.groups].slice(1).map(([, { voters, leader }]) => voters.get(leader));
    expect(new Set(leaders).size, 'each node leads one').toBe(4);
    expect([world.state.moves.size, world.state.balance, world.failures]).toEqual([0, undefined, []]);
    expect(world.written.at(-1)).toBe('delete balance/wanted');
    const quiet = world.written.length;
    await world.rest();
    expect(world.written).toHaveLength(quiet);
  });

  test('adding it again while it joins is idempotent', async () => {
    const world = new ControllerWorld();
    world.join('n4');
    await world.add('n4');
    world.written.length = 0;
    const joining = world.state.nodes.get('n4' as NodeId);
    expect(joining?.record.standing).toBe('joining');
    expect(await world.add('n4')).toMatchObject({ type: 'accepted' });
    expect(world.state.nodes.get('n4' as NodeId)).toEqual(joining);
    expect(world.written).toEqual([]);
  });

  test('a dry run returns the plan, writes nothing and drops the connection', async () => {
    const world = new ControllerWorld();
    world.join('n4');
    expect(await world.add('n4', true)).toMatchObject({ type: 'accepted', plan: { replicas: 3 } });
    await world.rest();
    expect([world.written, world.contacts]).toEqual([[], ['n4 127.0.0.1:7104', 'n4']]);
  });

  test('an ineligible node is refused with the reason', async () => {
    const world = new ControllerWorld();
    world.join('n4', new Joiner('x', 'shop'));
    expect(await world.add('n4')).toEqual({
      type: 'refused',
      detail: 'n4 is configured for cluster shop, but this cluster is demo',
    });
    expect(world.written).toEqual([]);
  });

  test('a wiped member is purged, approved, and gets its replicas back under new ids', async () => {
    const world = await fourNodes();
    const before = new Map([...world.groups].map(([partition, group]) => [partition, [...group.voters.keys()]]));
    const joiner = world.join('n3', new Joiner('emptied'));
    await world.add('n3');
    await world.rest();
    expect([world.standing('n3'), world.astray(), world.failures]).toEqual(['up', [], []]);
    expect(joiner.approvals).toMatchObject([{ stay: 1 }]);
    expect(Object.values(world.loads()).toSorted()).toEqual([3, 4, 4, 4]);
    const tombstones = new Map(joiner.approvals[0]?.tombstones.map((one) => [one.partition, one.configuration]));
    for (const [partition, group] of world.groups) {
      const [back] = [...group.voters].filter(([, host]) => host === 'n3').map(([replicaId]) => replicaId);
      if (back === undefined) continue;
      expect(back, 'above every id of its tombstone').toBeGreaterThan(
        tombstones.get(partition)?.replicaIdMax ?? Infinity,
      );
      expect(before.get(partition)).not.toContain(back);
    }
  });
});

describe('a node is removed', () => {
  test('it is drained, and removed once it reports that it has no replicas', async () => {
    const world = await fourNodes();
    world.clinging.add('n3');
    expect(await world.remove('n3')).toMatchObject({ type: 'accepted' });
    expect(world.standing('n3')).toBe('draining');
    await world.rest();
    expect(world.loads()).toEqual({ n1: 5, n2: 5, n4: 5 });
    expect([world.standing('n3'), world.astray()]).toEqual(['draining', []]);
    world.clinging.clear();
    world.mute.add('n3');
    await world.rest();
    expect(world.standing('n3'), 'no word is no word').toBe('draining');
    world.mute.clear();
    await world.rest();
    expect([world.standing('n3'), world.failures]).toEqual(['removed', []]);
  });

  test('a node that is wiped meanwhile is not waited for, although it is connected', async () => {
    const world = await fourNodes();
    await world.remove('n3');
    world.mute.add('n3');
    const joiner = world.join('n3', new Joiner('emptied'));
    await world.rest();
    expect([world.standing('n3'), world.loads(), joiner.approvals]).toEqual(['removed', { n1: 5, n2: 5, n4: 5 }, []]);
  });

  test('a node that is lost meanwhile is not waited for', async () => {
    const world = await fourNodes();
    await world.remove('n3');
    world.clinging.add('n3');
    await world.rest();
    world.up.delete('n3');
    await world.rest(25_000);
    expect(world.standing('n3'), 'it may be restarting').toBe('draining');
    await world.rest(10_000);
    expect(world.standing('n3')).toBe('removed');
  });

  test('one that died a minute ago leaves as soon as its replicas have moved', async () => {
    const world = await fourNodes();
    world.up.delete('n3');
    await world.rest(60_000);
    await world.remove('n3');
    await world.rest();
    expect([world.standing('n3'), world.loads(), world.astray()]).toEqual(['removed', { n1: 5, n2: 5, n4: 5 }, []]);
  });

  test('a repeated request is idempotent, and a dry run writes nothing', async () => {
    const world = await fourNodes();
    expect(await world.remove('n3', true)).toMatchObject({ type: 'accepted' });
    expect([world.standing('n3'), world.written]).toEqual(['up', []]);
    await world.remove('n3');
    const { revision } = world.state.nodes.get('n3' as NodeId) ?? {};
    expect(await world.remove('n3')).toMatchObject({ type: 'accepted' });
    expect(world.state.nodes.get('n3' as NodeId)?.revision).toBe(revision);
  });

  test('of two concurrent removals, the second is refused if only one node can be spared', async () => {
    const world = await fourNodes();
    world.writeMs = 20;
    const both = await Promise.all([world.remove('n3'), world.remove('n4')]);
    expect(both.map((outcome) => outcome?.type).toSorted()).toEqual(['accepted', 'refused']);
  });

  test('a node that cannot be spared is refused, and an unknown one is not found', async () => {
    const world = new ControllerWorld();
    expect(await world.remove('n3')).toMatchObject({
      type: 'refused',
      detail: expect.stringMatching('add a node first') as string,
    });
    expect(await world.remove('n9')).toMatchObject({ type: 'not_found' });
    await world.record({ type: 'node', record: nodeRecord('n4', { standing: 'removed' }) });
    expect(await world.remove('n4')).toMatchObject({ type: 'not_found' });
    expect(world.written).toEqual([]);
  });

  test('a joining node is no longer approved', async () => {
    const world = new ControllerWorld();
    const joiner = world.join('n4');
    await world.add('n4');
    expect(await world.remove('n4')).toMatchObject({ type: 'accepted' });
    await world.rest();
    expect([world.standing('n4'), joiner.approvals]).toEqual(['removed', []]);
  });

  test('the replicas of a wiped, rejoining node are rebuilt elsewhere immediately, although it is reachable', async () => {
    const world = await fourNodes();
    const joiner = world.join('n3', new Joiner('emptied'));
    await world.add('n3');
    expect(await world.remove('n3')).toMatchObject({ type: 'accepted' });
    await world.rest();
    expect(world.loads()).toEqual({ n1: 5, n2: 5, n4: 5 });
    expect([world.standing('n3'), world.astray(), joiner.approvals]).toEqual(['removed', [], []]);
  });
});

describe('automatic replacement', () => {
  test('a node that is down for long enough is replaced, and no sooner', async () => {
    const world = await fourNodes();
    world.up.delete('n2');
    await world.rest(defaults.placement.replaceDownAfterMs - 2000);
    expect(world.written).toEqual([]);
    await world.rest();
    expect(world.loads()).toEqual({ n1: 5, n3: 5, n4: 5 });
    expect([world.astray(), world.standing('n2')]).toEqual([[], 'up']);
  });

  test('a node that returns in time is not replaced, however often it goes down', async () => {
    const world = await fourNodes();
    for (let times = 0; times < 3; times++) {
      world.up.delete('n2');
      await world.rest(defaults.placement.replaceDownAfterMs - 10_000);
      world.up.add('n2');
      await world.rest(2000);
    }
    expect(world.written).toEqual([]);
  });

  describe('leaderships that moved in a failover', () => {
    const { evenLeadersAfterMs } = defaults.placement;

    async function ledByOne(): Promise<ControllerWorld> {
      const world = await fourNodes();
      await world.rest(2 * evenLeadersAfterMs);
      for (const one of world.groups.values()) {
        one.leader = [...one.voters].find(([, host]) => host === 'n1')?.[0] ?? one.leader;
      }
      world.transferred.length = 0;
      world.controller.leaderChanged();
      return world;
    }

    function leaders(world: ControllerWorld): number {
      return new Set([...world.groups].slice(1).map(([, { voters, leader }]) => voters.get(leader))).size;
    }

    test('are balanced after a stable period without any write, after which the controller is idle', async () => {
      const world = await ledByOne();
      await world.rest(evenLeadersAfterMs - 2000);
      expect(world.transferred).toEqual([]);
      await world.rest();
      expect(leaders(world)).toBe(4);
      const transfers = world.transferred.length;
      await world.rest(2 * evenLeadersAfterMs);
      expect([world.transferred.length, world.written]).toEqual([transfers, []]);
    });

    test('stop being balanced when a node goes down', async () => {
      const world = await ledByOne();
      while (world.transferred.length === 0) await world.clock.advance(100);
      const transfers = world.transferred.length;
      expect(leaders(world), 'there is more to even out').toBeLessThan(4);
      world.up.delete('n2');
      await world.rest(2 * evenLeadersAfterMs);
      expect(world.transferred.length).toBe(transfers);
    });

    test('stay where they are while a node is down, and for a while after', async () => {
      const world = await ledByOne();
      world.up.delete('n2');
      await world.rest(2 * evenLeadersAfterMs);
      world.up.add('n2');
      await world.rest(evenLeadersAfterMs - 2000);
      expect(world.transferred).toEqual([]);
      await world.rest();
      expect(leaders(world)).toBe(4);
    });
  });

  test('a partition that lacks a replica is repaired', async () => {
    const world = await fourNodes();
    const group = world.group(1);
    const [gone = 0] = [...group.voters.keys()].filter((replicaId) => replicaId !== group.leader);
    group.voters.delete(gone);
    await world.record({ type: 'partition', record: partitionRecord(1, 9, [...group.voters]) });
    await world.rest();
    expect([world.group(1).voters.size, world.astray()]).toEqual([3, []]);
  });
});

describe('rebalancing', () => {
  test('is recorded once, and not by a dry run', async () => {
    const world = await fourNodes();
    expect(await world.ask({ type: 'rebalance' }, true)).toMatchObject({ type: 'accepted', plan: { replicas: 0 } });
    expect(world.written).toEqual([]);
    await world.ask({ type: 'rebalance' });
    expect(await world.ask({ type: 'rebalance' })).toMatchObject({ type: 'accepted' });
    expect([world.written, world.lost]).toEqual([['put balance/wanted'], []]);
    await world.rest();
    expect(world.written).toEqual(['put balance/wanted', 'delete balance/wanted']);
  });

  test('stays open at the idle pace while a leadership transfer fails', async () => {
    const world = await fourNodes();
    const [, group] = [...world.groups].at(-1) ?? [];
    if (group === undefined) throw new Error('there are groups');
    for (const one of world.groups.values()) {
      one.leader = [...one.voters].find(([, host]) => host === 'n1')?.[0] ?? one.leader;
    }
    world.transfersWork = false;
    world.transferred.length = 0;
    await world.ask({ type: 'rebalance' });
    await world.rest(10_000);
    expect(world.state.balance).toBeDefined();
    expect(world.transferred.length).toBeGreaterThan(1);
    expect(world.transferred.length).toBeLessThanOrEqual(10_000 / defaults.placement.idleStepMs + 1);
    world.transfersWork = true;
    await world.rest();
    expect(world.state.balance).toBeUndefined();
  });
});

test('moves in flight are reported', async () => {
  const world = new ControllerWorld();
  world.silent.add(id(1));
  await world.record({ type: 'move', record: moveRecord(1, ['n1', 'n2']) });
  await world.rest(3000);
  expect(world.controller.operations().operations).toMatchObject([
    { partition: 1, step: 'waiting', blockedBy: 'no leader of the partition responds' },
  ]);
});
