import { expect, test } from 'vitest';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { HistoryLeases } from '../../../../src/server/service/watch/history-leases.ts';
import type { LogIndex } from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import { serveNow } from '../../../network/rpc/serve.ts';

const [p1, p2] = [1 as PartitionId, 2 as PartitionId];

/** Node n1 of three. Its peers are older and reject every lease. */
function setUp() {
  const nodes = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1` }));
  const world = { nowMs: 0, sent: 0 };
  const request = (): Promise<unknown> => {
    world.sent += 1;
    return Promise.reject(new Error('unknown request'));
  };
  const leases = new HistoryLeases({
    nodeId: 'n1' as NodeId,
    map: buildPartitionMap({ partitions: 2, replicationFactor: 3, nodes }),
    clock: { monotonicMs: () => world.nowMs },
    transport: { connected: () => true, request },
  });
  return { world, leases };
}

test('a crowd of watchers costs one message per peer, unless one needs older history', () => {
  const { world, leases } = setUp();
  for (let index = 10; index < 100; index += 1) leases.request(new Map([p1, p2].map((id) => [id, index])));
  expect(world.sent).toBe(2);
  leases.request(new Map([[p1, 9]]));
  expect([world.sent, leases.pinnedIndex(p1, undefined), leases.pinnedIndex(p2, undefined)]).toEqual([4, 9, 10]);
});

test('the lowest unexpired pin wins', () => {
  const { world, leases } = setUp();
  serveNow(leases, 'history.lease', [[p1, 10]]);
  world.nowMs = 40_000;
  serveNow(leases, 'history.lease', [[p1, 20]]);
  expect([5, 15].map((other) => leases.pinnedIndex(p1, other as LogIndex))).toEqual([5, 10]);
  world.nowMs = 45_000;
  expect(leases.pinnedIndex(p1, undefined)).toBe(20);
});

test('a node counts as watching a partition until its last flagged lease expires', () => {
  const { world, leases } = setUp();
  const watching = (): string[] =>
    [p1, p2].flatMap((id) =>
      ['n2', 'n3'].filter((node) => leases.isWatching(id, node as NodeId)).map((node) => `${node} ${id}`),
    );
  serveNow(
    leases,
    'history.lease',
    [
      [p1, 10, true],
      [p2, 10, false],
    ],
    'n2',
  );
  // The lease of an older node.
  serveNow(leases, 'history.lease', [[p1, 5]], 'n3');
  expect(watching()).toEqual(['n2 1']);
  world.nowMs = 44_999;
  serveNow(leases, 'history.lease', [[p1, 5, false]], 'n2');
  expect(watching()).toEqual(['n2 1']);
  world.nowMs = 45_000;
  expect(watching()).toEqual([]);
});

test("a cursor's lease of older history does not replace the first flagged lease", () => {
  const { world, leases } = setUp();
  leases.request(new Map([[p1, 10]]));
  expect([world.sent, leases.isWatching(p1, 'n1' as NodeId)]).toEqual([2, false]);
  for (const index of [20, 21]) leases.request(new Map([[p1, index]]), new Set([p1]));
  expect([world.sent, leases.isWatching(p1, 'n1' as NodeId), leases.pinnedIndex(p1, undefined)]).toEqual([4, true, 10]);
});

test('malformed leases are ignored', () => {
  const { leases } = setUp();
  for (const payload of [null, 'x', [null, [p1], [p1, -1], [p1, '3']]]) serveNow(leases, 'history.lease', payload);
  expect(leases.pinnedIndex(p1, undefined)).toBeUndefined();
});
