/** Which nodes may join, and how a wiped node is first removed from its groups. */
import { beforeEach, describe, expect, test } from 'vitest';
import { Joins } from '../../../src/cluster/controller/members/joins.ts';
import { baseStartCount } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { addition, JoinsWorld } from './joins-world.ts';
import { clusterId, Joiner, levels } from '../metadata/metadata-world.ts';
import { id, moveRecord, nodeRecord, partitionRecord } from '../metadata/samples.ts';

let world: JoinsWorld;
beforeEach(async () => {
  world = await JoinsWorld.start();
});

describe('the check before a join', () => {
  test('accepts a waiting node, and contacts it at the given address', async () => {
    const { state } = world.join('n4');
    expect(await world.check(addition('n4'))).toEqual(state);
    // The contact is dropped again: from here on only the map provides the address.
    expect([world.contacts, world.written]).toEqual([['n4 127.0.0.1:7104', 'n4'], []]);
  });

  test('refuses a node that is too old', async () => {
    world.tooOld.add('n4');
    expect(await world.check(addition('n4'))).toBe('n4 runs a version before 0.9: upgrade it, and let it join again');
  });

  test('names the version of a node that has restarted on one that is too old since its check', async () => {
    await world.asked();
    world.up.delete('n4');
    world.tooOld.add('n4');
    await world.step();
    await world.clock.advance(60_000);
    await world.step();
    expect([...world.joins.blockedNodes.lasting()]).toMatchObject([['n4', { remedy: 'Upgrade n4.' }]]);
  });

  test('waits a while for the node', async () => {
    world.clock.after(700, () => world.join('n4'));
    expect(await world.check(addition('n4'))).toMatchObject({ phase: 'joining' });
  });

  test('refuses an unresponsive node, and drops the connection', async () => {
    expect(await world.check(addition('n4'))).toBe(
      'no node named n4 responds at 127.0.0.1:7104: start it with --join first, and check its peer address',
    );
    expect(world.contacts).toEqual(['n4 127.0.0.1:7104', 'n4']);
  });

  test('refuses another node’s address without contacting it', async () => {
    world.join('n4');
    const { http, peer } = nodeRecord('n2');
    expect(await world.check(addition('n4', { peer }))).toBe(`n2 already has the address ${peer}`);
    expect(await world.check(addition('n4', { http }))).toBe(`n2 already has the address ${http}`);
    expect(world.contacts).toEqual([]);
  });

  test('allows the address of a removed node', async () => {
    await world.record({ type: 'node', record: nodeRecord('n2', { standing: 'removed' }) });
    world.join('n4');
    expect(await world.check(addition('n4', nodeRecord('n2', { nodeId: 'n4' as NodeId })))).toMatchObject({
      phase: 'joining',
    });
  });

  test('refuses the id of a connected member, and leaves its connection alone', async () => {
    world.join('n2').state = { phase: 'member', clusterId, incarnation: 1, levels };
    expect(await world.check(addition('n2', { peer: 'elsewhere:1' }))).toBe('the name n2 is already used by a member');
    expect(world.contacts).toEqual([]);
  });

  test('refuses a member of another cluster', async () => {
    world.join('n4').state = { phase: 'member', clusterId: 'd'.repeat(32), incarnation: 1, levels };
    expect(await world.check(addition('n4'))).toBe(
      `n4 at 127.0.0.1:7104 belongs to another cluster, ${'d'.repeat(32)}`,
    );
  });

  test('refuses a node that is configured with another cluster name', async () => {
    world.join('n4', new Joiner('x', 'shop'));
    expect(await world.check(addition('n4'))).toBe('n4 is configured for cluster shop, but this cluster is demo');
  });

  test('accepts a repeated request for a node that was approved but is not recorded as up yet', async () => {
    const joiner = await world.asked();
    joiner.state = { phase: 'member', clusterId, incarnation: 1, levels };
    expect(await world.check(addition('n4'))).toEqual(joiner.state);
    expect(await world.begin(addition('n4'), joiner)).toBe(true);
    expect(world.written).toEqual([]);
  });
});

describe('a new node', () => {
  test('is registered, then approved, and then recorded as up in the transaction that starts a rebalance', async () => {
    const joiner = world.join('n4');
    await world.begin(addition('n4'), joiner);
    expect(world.known()).toEqual({ ...addition('n4'), standing: 'joining', stay: 0, nonce: 'nonce of n4' });
    await world.step();
    expect(joiner.approvals).toEqual([
      {
        nonce: 'nonce of n4',
        authPromised: false,
        levels: { promised: 1, active: 1 },
        clusterId,
        founding: 'the founders',
        stay: 0,
        map: {
          nodes: [{ record: { ...addition('n4'), standing: 'joining', stay: 0, nonce: 'nonce of n4' }, revision: 1 }],
          partitions: [],
        },
        tombstones: [],
      },
    ]);
    expect(world.known()).toEqual({ ...addition('n4'), standing: 'up', stay: 0, nonce: '' });
    expect(world.written).toEqual(['put node/n4', 'put node/n4 + put balance/wanted']);
    await world.step();
    expect(joiner.approvals).toHaveLength(1);
  });

  test('must promise to require tokens if the controller has', async () => {
    const joiner = await world.asked();
    await new Joins({ ...world.ports(), identity: { authPromised: () => true } }).step();
    expect(joiner.approvals).toMatchObject([{ authPromised: true }]);
  });

  test('causes no write when it is added again', async () => {
    const joiner = await world.asked();
    expect(await world.begin(addition('n4'), joiner)).toBe(true);
    expect(world.written).toEqual([]);
  });

  test('is not registered if another write to its record came first', async () => {
    const joiner = world.join('n4');
    world.onWrite = () => {
      world.onWrite = () => undefined;
      const record = { type: 'node', record: nodeRecord('n4', { standing: 'joining' }) } as const;
      void world.writer.write([{ type: 'put', record, revision: 0 }], Infinity);
    };
    expect(await world.begin(addition('n4'), joiner)).toBe(false);
    expect(world.known()?.nonce).toBe('');
  });

  test('is not approved again by a request that was checked before its approval', async () => {
    const joiner = await world.asked();
    const found = {
      state: joiner.state,
      revision: world.state.nodes.get('n4' as NodeId)?.revision ?? 0,
      levelRevision: 0,
    };
    await world.step();
    expect(world.known()?.standing).toBe('up');
    expect(await world.joins.begin(addition('n4'), found, Infinity)).toBe(false);
    expect(world.known()).toMatchObject({ standing: 'up', stay: 0 });
  });

  test('is waited for while it is unreachable', async () => {
    await world.asked();
    world.up.delete('n4');
    await world.step();
    expect([world.known()?.standing, world.written]).toEqual(['joining', []]);
    world.up.add('n4');
    await world.step();
    expect(world.known()?.standing).toBe('up');
  });

  test('whose response was lost is recorded once it reports that it is a member', async () => {
    const joiner = await world.asked();
    joiner.answersLost = true;
    await world.step();
    expect(world.known()?.standing).toBe('joining');
    await world.step();
    expect([world.known()?.standing, joiner.approvals.length]).toEqual(['up', 1]);
  });

  test('is not recorded if it reports another cluster or an earlier stay', async () => {
    const joiner = await world.asked();
    for (const state of [
      { phase: 'member', clusterId: 'd'.repeat(32), incarnation: 9, levels },
      { phase: 'member', clusterId, incarnation: baseStartCount(0), levels },
    ] as const) {
      joiner.state = state;
      await world.step();
      expect(world.known()?.standing).toBe('joining');
    }
  });

  test('that restarts while joining gets a new stay, with tombstones of every group', async () => {
    await world.asked();
    const second = world.join('n4', new Joiner('second'));
    await world.step();
    expect(world.known()).toMatchObject({ standing: 'joining', stay: 1, nonce: 'second' });
    expect(second.approvals, 'nobody knows what the first start was told').toEqual([]);
    await world.step();
    expect(second.approvals).toMatchObject([{ stay: 1, nonce: 'second' }]);
    const tombstones = second.approvals[0]?.tombstones ?? [];
    expect(tombstones.map(({ partition }) => partition)).toEqual([0, 1, 2]);
    for (const { partition, configuration } of tombstones) {
      expect(configuration).toEqual(world.group(partition).view().configuration);
    }
    expect(world.known()?.standing).toBe('up');
  });

  test('that restarts and is immediately added again also gets a new stay', async () => {
    await world.asked();
    const second = world.join('n4', new Joiner('second'));
    expect(await world.begin(addition('n4'), second)).toBe(true);
    expect(world.known()).toMatchObject({ stay: 1, nonce: 'second' });
  });
});

describe('a wiped member', () => {
  test('is removed from every group before it is approved', async () => {
    const joiner = await world.asked('n3');
    expect(world.known('n3')).toMatchObject({ standing: 'joining', stay: 1 });
    await world.step();
    // At most `movesMax` at a time.
    expect(world.written).toEqual(['put move/0', 'put move/1']);
    for (const [partition, { record }] of world.state.moves) {
      expect(record).toMatchObject({ reason: 'purge' });
      expect(record.target).toEqual(
        world.map
          .partition(partition)
          ?.replicas.map(({ nodeId }) => nodeId)
          .filter((holder) => holder !== 'n3'),
      );
    }
    await world.step();
    expect([world.written.length, joiner.approvals]).toEqual([2, []]);
    const [first] = world.state.moves.values();
    if (first !== undefined) {
      const { record, revision } = first;
      await world.writer.write([{ type: 'delete', record: { type: 'move', record }, revision }], Infinity);
      const staying = world.map.partition(record.partition)?.replicas.filter(({ nodeId }) => nodeId !== 'n3') ?? [];
      const at = staying.map(({ replicaId, nodeId }): [number, string] => [replicaId, nodeId]);
      await world.record({ type: 'partition', record: partitionRecord(record.partition, 2, at) });
    }
    await world.step();
    expect(world.state.moves.has(id(2)), 'the last one begins when there is room').toBe(true);
    await world.purge();
    await world.step();
    expect(joiner.approvals).toMatchObject([{ stay: 1, tombstones: [{}, {}, {}] }]);
    expect(world.known('n3')).toMatchObject({ standing: 'up', stay: 1 });
  });

  test('has moves to it redirected, and waits for all other moves', async () => {
    await world.purge();
    const other = moveRecord(1, ['n1', 'n4']);
    await world.record({ type: 'move', record: moveRecord(2, ['n1', 'n3']) }, { type: 'move', record: other });
    const joiner = await world.asked('n3');
    await world.step();
    expect(world.state.moves.get(id(2))?.record).toMatchObject({ target: ['n1', 'n2'], reason: 'purge' });
    expect(world.state.moves.get(id(1))?.record).toEqual(other);
    expect(joiner.approvals).toEqual([]);
  });

  test('is not approved if it held the only replica of a partition', async () => {
    await world.purge();
    await world.record({ type: 'partition', record: partitionRecord(1, 3, ['n3']) });
    const joiner = await world.asked('n3');
    await world.step();
    expect([joiner.approvals, world.state.moves.size]).toEqual([[], 0]);
  });

  test.each(['silent', 'uncommitted', 'hosting'] as const)(
    'is not approved while a group is %s, because its tombstone is unknown',
    async (trouble) => {
      const joiner = await world.asked('n3');
      await world.purge();
      const group = world.group(2);
      if (trouble === 'silent') world.silent.add(id(2));
      if (trouble === 'uncommitted') group.committed = false;
      if (trouble === 'hosting') group.apply({ type: 'addLearner', host: 'n3' });
      await world.step();
      expect([joiner.approvals, world.known('n3')?.standing]).toEqual([[], 'joining']);
      world.silent.clear();
      group.committed = true;
      for (const replicaId of [...group.learners.keys()]) {
        group.apply({ type: 'removeLearner', replicaId: replicaId as never });
      }
      await world.step();
      expect(world.known('n3')?.standing).toBe('up');
    },
  );

  test('gets the tombstones of more groups than are read at once', async () => {
    world = new JoinsWorld(20);
    const joiner = await world.asked('n3');
    await world.purge();
    await world.step();
    expect(joiner.approvals[0]?.tombstones).toHaveLength(21);
  });

  test('is not recorded as up if it returns with the data of its previous membership', async () => {
    const joiner = await world.asked('n3');
    await world.purge();
    joiner.state = { phase: 'member', clusterId, incarnation: baseStartCount(0) + 5, levels };
    await world.step();
    expect(world.known('n3')?.standing).toBe('joining');
  });

  test('gets a new stay after removal and readmission', async () => {
    await world.record({ type: 'node', record: nodeRecord('n4', { standing: 'removed', stay: 3, nonce: '*' }) });
    await world.asked('n4');
    expect(world.known()).toMatchObject({ standing: 'joining', stay: 4 });
  });
});
