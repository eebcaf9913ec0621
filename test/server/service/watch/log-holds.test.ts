import { expect, test } from 'vitest';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { LogHolds } from '../../../../src/server/service/watch/log-holds.ts';
import type { LogIndex } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { serveNow } from '../../../network/rpc/serve.ts';

const [p1, p2] = [1 as PartitionId, 2 as PartitionId];

/** Node n1 of three. Every call to its peers fails. */
function setUp() {
  const nodes = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1` }));
  const world = { nowMs: 0, sent: 0, payload: undefined as unknown };
  const request = (_to: NodeId, _kind: string, payload: unknown): Promise<unknown> => {
    world.sent += 1;
    world.payload = payload;
    return Promise.reject(new Error('no response'));
  };
  const holds = new LogHolds({
    nodeId: 'n1' as NodeId,
    map: buildPartitionMap({ partitions: 2, replicationFactor: 3, nodes }),
    clock: { monotonicMs: () => world.nowMs },
    transport: { connected: () => true, request },
  });
  return { world, holds };
}

test('a crowd of watchers costs one message per peer, unless one needs older history', () => {
  const { world, holds } = setUp();
  for (let index = 10; index < 100; index += 1) holds.request(new Map([p1, p2].map((id) => [id, index])));
  expect(world.sent).toBe(2);
  holds.request(new Map([[p1, 9]]));
  expect([world.sent, holds.pinnedIndex(p1, undefined), holds.pinnedIndex(p2, undefined)]).toEqual([4, 9, 10]);
});

test('the lowest unexpired pin wins', () => {
  const { world, holds } = setUp();
  serveNow(holds, 'history.lease', [[p1, 10]]);
  world.nowMs = 40_000;
  serveNow(holds, 'history.lease', [[p1, 20]]);
  expect([5, 15].map((other) => holds.pinnedIndex(p1, other as LogIndex))).toEqual([5, 10]);
  world.nowMs = 45_000;
  expect(holds.pinnedIndex(p1, undefined)).toBe(20);
});

test('a node counts as watching its latest ranges, until that message expires', () => {
  const { world, holds } = setUp();
  const watched = (node: string): string[] =>
    ['a', 'b'].filter((key) => holds.watchedBy(node as NodeId)?.has(Buffer.from(key)) === true);
  serveNow(holds, 'history.lease', [[p1, 10], { ranges: [Buffer.from('a')] }], 'n2');
  serveNow(holds, 'history.lease', [[p1, 5]], 'n3');
  expect([watched('n2'), watched('n3')]).toEqual([['a', 'b'], []]);
  serveNow(holds, 'history.lease', [[p1, 10], { ranges: [Buffer.from('b')] }], 'n2');
  world.nowMs = 44_999;
  serveNow(holds, 'history.lease', [[p1, 5]], 'n2');
  expect(watched('n2')).toEqual(['b']);
  world.nowMs = 45_000;
  expect(watched('n2')).toEqual([]);
});

test("a cursor's hold of older history does not replace the first hold of a watch", () => {
  const { world, holds } = setUp();
  holds.request(new Map([[p1, 10]]));
  expect(world).toMatchObject({ sent: 2, payload: [[p1, 10]] });
  for (const index of [20, 21]) holds.request(new Map([[p1, index]]), new Set([p1]));
  expect(world).toMatchObject({ sent: 4, payload: [[p1, 20], { ranges: [] }] });
  expect(holds.pinnedIndex(p1, undefined)).toBe(10);
});

test('peers are told of watched keys at once, unless they know them', () => {
  const { world, holds } = setUp();
  for (const from of ['b', 'c', 'a']) holds.addWatched({ from: Buffer.from(from), to: undefined }, [p1, p2]);
  expect(world).toMatchObject({ sent: 4, payload: [{ ranges: [Buffer.from('a')] }] });
});

test('malformed holds are ignored', () => {
  const { holds } = setUp();
  for (const payload of [null, 'x', [null, [p1], [p1, -1], [p1, '3']]]) serveNow(holds, 'history.lease', payload);
  expect(holds.pinnedIndex(p1, undefined)).toBeUndefined();
});
