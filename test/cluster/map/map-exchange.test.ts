/** Nodes get the newest map through announcements of the metadata leader, and by polling. */
import { describe, expect, test } from 'vitest';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { MapExchange } from '../../../src/cluster/map/map-exchange.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { encodeMapChange, type MapChange } from '../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { nodeRecord, ofNodes, ofPartitions, partitionRecord } from '../metadata/samples.ts';
import { failure, overTheWire } from '../routing/router-world.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { serveNow } from '../../network/rpc/serve.ts';

const limits = { mapPollMs: 5000, mapTimeoutMs: 2000 };
const all = ['n1', 'n2', 'n3', 'n4'];

/** Nodes n1 to n4; the metadata group is on n1, n2 and n3. */
class World {
  readonly clock = new VirtualClock();
  /** n5 appears only in records. */
  readonly down = new Set<string>(['n5']);
  readonly asked: string[] = [];
  readonly #nodes = new Map<string, { readonly map: LiveMap; readonly exchange: MapExchange }>();
  /** Intercepts a request. `deliver` sends it and returns the response. */
  fault: (deliver: () => unknown, kind: string) => unknown = (deliver) => deliver();

  constructor() {
    const founding = buildPartitionMap(bootstrap(4));
    for (const name of all) {
      const nodeId = name as NodeId;
      const map = new LiveMap({
        ...founding,
        metadata: { ...founding.metadata, ...partitionRecord(0, 1, all.slice(0, 3)) },
      });
      const transport = {
        connected: (to: NodeId) => !this.down.has(to),
        request: (to: NodeId, kind: string, payload: unknown) => this.#carry(nodeId, to, kind, payload),
      };
      const exchange = new MapExchange({ nodeId, map, clock: this.clock, transport, limits, onPoll: () => undefined });
      this.#nodes.set(name, { map, exchange });
    }
  }

  node(name: string) {
    const node = this.#nodes.get(name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  epochs(): number[] {
    return all.map((name) => this.node(name).map.epoch);
  }

  async #carry(from: NodeId, to: NodeId, kind: string, payload: unknown): Promise<unknown> {
    if (this.down.has(to)) throw failure(false);
    this.asked.push(`${from}>${to} ${kind}`);
    const deliver = (): unknown => overTheWire(serveNow(this.node(to).exchange, kind, overTheWire(payload), from));
    return this.fault(deliver, kind);
  }
}

const change = {
  ...ofPartitions([partitionRecord(3, 2, ['n4', 'n2']), 8]),
  nodes: ofNodes([nodeRecord('n5'), 9]).nodes,
};

describe('the announcement of a newer map', () => {
  test('reaches all members, and each fetches what it lacks', async () => {
    const world = new World();
    world.node('n1').map.merge(change);
    world.node('n3').map.merge(ofPartitions([partitionRecord(3, 2, ['n4', 'n2']), 8]));
    world.node('n1').exchange.announce();
    await world.clock.advance(0);
    expect(world.epochs()).toEqual([9, 9, 9, 9]);
    expect(world.node('n4').map.changesSince(0)).toEqual(change);
    expect(world.asked.toSorted()).toEqual(
      ['n2', 'n3', 'n4'].flatMap((name) => [`n1>${name} map.newer`, `${name}>n1 map.since`]).toSorted(),
    );
  });

  test('can be sent to a single peer', async () => {
    const world = new World();
    world.node('n1').map.merge(change);
    world.node('n1').exchange.announce('n3' as NodeId);
    await world.clock.advance(0);
    expect(world.epochs()).toEqual([9, 1, 9, 1]);
  });

  test('from a peer that is not connected yet is remembered until it is', async () => {
    const world = new World();
    world.node('n1').map.merge(change);
    const { exchange } = world.node('n2');
    exchange.peerUp('n1' as NodeId);
    world.down.add('n1');
    serveNow(exchange, 'map.newer', { epoch: 9 }, 'n1');
    await world.clock.advance(0);
    world.down.delete('n1');
    exchange.peerUp('n3' as NodeId);
    await world.clock.advance(0);
    expect(world.asked).toEqual([]);
    exchange.peerUp('n1' as NodeId);
    exchange.peerUp('n1' as NodeId);
    await world.clock.advance(0);
    expect(world.asked).toEqual(['n2>n1 map.since']);
    expect(world.epochs()).toEqual([9, 9, 1, 1]);
  });

  test('is not sent to non-members or disconnected peers', async () => {
    const world = new World();
    world.node('n1').map.merge(ofNodes([nodeRecord('n2', { standing: 'removed' }), 9]));
    world.down.add('n3');
    world.node('n1').exchange.announce();
    await world.clock.advance(0);
    expect(world.asked).toEqual(['n1>n4 map.newer', 'n4>n1 map.since']);
  });

  test('is not sent for the bootstrap map', async () => {
    const world = new World();
    world.node('n1').exchange.announce();
    await world.clock.advance(0);
    expect(world.asked).toEqual([]);
  });

  test('is ignored by a node whose map is at least as new', async () => {
    const world = new World();
    for (const name of all) world.node(name).map.merge(change);
    world.node('n2').map.merge(ofNodes([nodeRecord('n5', { standing: 'draining' }), 10]));
    world.node('n1').exchange.announce();
    await world.clock.advance(0);
    expect(world.asked).toEqual(['n1>n2 map.newer', 'n1>n3 map.newer', 'n1>n4 map.newer']);
    expect(world.epochs()).toEqual([9, 10, 9, 9]);
  });
});

describe('a peer that is not in the map and has announced its address', () => {
  const n5 = 'n5' as NodeId;

  /** n1 has dialed n5 back, which responds with `offered`. */
  async function offer(offered: MapChange, known?: MapChange) {
    const world = new World();
    const { map, exchange } = world.node('n1');
    if (known !== undefined) map.merge(known);
    world.down.delete(n5);
    world.fault = () => overTheWire(encodeMapChange(offered));
    map.setAnnounced(n5, nodeRecord('n5'));
    exchange.peerUp(n5);
    await world.clock.advance(0);
    return { map };
  }

  test('supplies its map if that lists it as a member', async () => {
    const { map } = await offer(change);
    expect(map.changesSince(0)).toEqual(change);
    expect(map.unlistedPeers()).toEqual([]);
  });

  test.each<[string, MapChange]>([
    ['is not in it', ofNodes([nodeRecord('n6'), 30])],
    ['is removed in it', ofNodes([nodeRecord('n5', { standing: 'removed' }), 30], [nodeRecord('n6'), 31])],
    ['joined before a forced recovery', ofNodes([nodeRecord('n5'), 19], [nodeRecord('n6'), 31])],
  ])('supplies no map, and is no longer dialed, if it %s', async (_, offered) => {
    const known = ofNodes([nodeRecord('n2'), 20]);
    const { map } = await offer(offered, known);
    expect(map.changesSince(0)).toEqual(known);
    expect(map.unlistedPeers()).toEqual([]);
  });

  test('is asked again at the next poll if its response was lost', async () => {
    const world = new World();
    const { map, exchange } = world.node('n1');
    map.setAnnounced(n5, nodeRecord('n5'));
    exchange.peerUp(n5);
    exchange.start();
    world.down.delete(n5);
    await world.clock.advance(limits.mapPollMs);
    expect(world.asked).toContain('n1>n5 map.since');
  });
});

describe('polling', () => {
  test('rotates through the hosts of the metadata group, and then one other member', async () => {
    const world = new World();
    world.node('n4').exchange.start();
    world.node('n2').exchange.start();
    await world.clock.advance(4 * limits.mapPollMs);
    expect(world.asked.filter((asked) => asked.startsWith('n4'))).toEqual(
      ['n1', 'n2', 'n3', 'n1'].map((name) => `n4>${name} map.since`),
    );
    expect(
      world.asked.filter((asked) => asked.startsWith('n2')),
      'never itself',
    ).toEqual(['n1', 'n3', 'n4', 'n1'].map((name) => `n2>${name} map.since`));
  });

  test('makes up for a lost announcement', async () => {
    const world = new World();
    world.fault = (deliver, kind) => {
      if (kind === 'map.newer') throw failure(true);
      return deliver();
    };
    for (const name of all) world.node(name).exchange.start();
    world.node('n1').map.merge(change);
    world.node('n1').exchange.announce();
    await world.clock.advance(limits.mapPollMs - 1);
    expect(world.epochs()).toEqual([9, 1, 1, 1]);
    await world.clock.advance(2 * limits.mapPollMs + 1);
    expect(world.epochs()).toEqual([9, 9, 9, 9]);
  });

  test('skips disconnected peers, and continues if none is connected or a response is lost', async () => {
    const world = new World();
    const { exchange, map } = world.node('n4');
    world.node('n3').map.merge(change);
    for (const name of ['n1', 'n2', 'n3']) world.down.add(name);
    exchange.start();
    await world.clock.advance(limits.mapPollMs);
    expect(world.asked).toEqual([]);
    world.down.delete('n3');
    world.fault = () => {
      throw failure(true);
    };
    await world.clock.advance(limits.mapPollMs);
    expect([world.asked, map.epoch]).toEqual([['n4>n3 map.since'], 1]);
    world.fault = (deliver) => deliver();
    await world.clock.advance(limits.mapPollMs);
    expect(map.epoch).toBe(9);
  });

  test('asks the current hosts of the metadata group', async () => {
    const world = new World();
    const { exchange, map } = world.node('n1');
    map.merge(ofPartitions([partitionRecord(0, 2, ['n1', 'n4']), 8]));
    exchange.start();
    await world.clock.advance(4 * limits.mapPollMs);
    expect(world.asked).toEqual(['n4', 'n2', 'n4', 'n3'].map((name) => `n1>${name} map.since`));
  });

  test('finds the metadata group after it has moved to a node that its former host does not know', async () => {
    const world = new World();
    for (const name of all) world.node(name).map.merge(ofPartitions([partitionRecord(0, 2, ['n1']), 7]));
    world.node('n3').map.merge(change);
    for (const name of all) world.node(name).exchange.start();
    await world.clock.advance(4 * limits.mapPollMs);
    expect(world.epochs()).toEqual([9, 9, 9, 9]);
  });

  test('ends when the node stops, after which responses are ignored and nothing is announced', async () => {
    const world = new World();
    const { exchange, map } = world.node('n4');
    world.node('n1').map.merge(change);
    world.fault = async (deliver) => {
      await new Promise<void>((resolve) => world.clock.after(100, resolve));
      return deliver();
    };
    exchange.start();
    await world.clock.advance(limits.mapPollMs + 50);
    exchange.stop();
    await world.clock.advance(5 * limits.mapPollMs);
    expect([world.asked, map.epoch, world.clock.pendingTimers()]).toEqual([['n4>n1 map.since'], 1, 0]);
    exchange.start();
    world.node('n1').exchange.stop();
    world.node('n1').exchange.announce();
    expect([world.asked.length, world.clock.pendingTimers()]).toEqual([1, 0]);
  });
});

describe('peer messages are validated', () => {
  test.each([null, 7, {}, { epoch: -1 }, { epoch: '9' }, { epoch: 1.5 }])(
    'the request %j is ignored',
    async (payload) => {
      const world = new World();
      const { exchange, map } = world.node('n1');
      map.merge(change);
      expect(serveNow(exchange, 'map.since', payload, 'n2')).toBeNull();
      expect(serveNow(exchange, 'map.newer', payload, 'n2')).toBeNull();
      await world.clock.advance(0);
      expect(world.asked).toEqual([]);
    },
  );

  const nonsense: readonly unknown[] = [
    null,
    'map',
    {},
    { nodes: [], partitions: [{ record: partitionRecord(3, 2, ['n4']) }] },
    {
      nodes: [{ record: { nodeId: 'n5' }, revision: 9 }],
      partitions: [{ record: partitionRecord(3, 2, ['n4']), revision: 8 }],
    },
  ];
  test.each(nonsense)('the response %j leaves the map unchanged', async (answer) => {
    const world = new World();
    world.fault = () => answer;
    world.node('n4').exchange.start();
    await world.clock.advance(limits.mapPollMs);
    expect(world.asked).toHaveLength(1);
    expect(world.node('n4').map.changesSince(0)).toEqual({ nodes: [], partitions: [] });
  });
});

test('a node that knows of its removal supplies no map, because it may lack earlier records', () => {
  const { map, exchange } = new World().node('n4');
  map.merge(ofNodes([nodeRecord('n4', { standing: 'removed' }), 30]));
  expect(serveNow(exchange, 'map.since', { epoch: 1 })).toBeNull();
});
