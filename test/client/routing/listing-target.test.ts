/** Calls for many keys go to the node that leads most of their partitions. */
import { expect, it, onTestFinished } from 'vitest';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { connect } from '../../../src/client/connect.ts';
import { clientLimits } from '../../../src/client/limits.ts';
import { fixDistances } from '../support/fixed-distances.ts';
import { ok, refusal, startStub, type StubNode } from '../support/stub-node.ts';

const width = 2 ** 32 / 4;
const { grantsPerTurnMax } = clientLimits;

/** Three nodes and four partitions. `state.leaders` has the index of each partition's leader. */
async function start(leaders: number[]) {
  fixDistances();
  const state = { leaders, refusing: -1 };
  const served: number[] = [];
  const stubs: StubNode[] = [];
  for (const index of [0, 1, 2]) {
    const stub = await startStub(({ url: { pathname } }) => {
      if (pathname === '/v1/cluster')
        return ok({ nodes: stubs.map(({ url }, at) => ({ nodeId: `n${at}`, http: url })) });
      if (pathname === '/v1/cluster/partitions') {
        return ok(state.leaders.map((at, id) => ({ id, range: [id * width], leader: `n${at}`, term: 1 })));
      }
      if (pathname === '/v1/sessions') return refusal('route_not_found');
      if (index === state.refusing) return refusal('no_leader');
      served.push(index);
      const results = [{ status: 404 }, { status: 404 }];
      return ok({ items: [], count: 0, deleted: 0, results, id: '2-7', ttlMs: 1000, leases: [] });
    });
    onTestFinished(() => stub.close());
    stubs.push(stub);
  }
  const store = connect(stubs.map(({ url }) => url));
  onTestFinished(() => store.close());
  const list = (prefix: string) => store.page({ prefix });
  /** The nodes that serve `times` calls. */
  const nodesOf = async (call: () => Promise<unknown>, times = 6) => {
    served.length = 0;
    for (let count = 0; count < times; count += 1) await call();
    return [...new Set(served)].toSorted((one, other) => one - other);
  };
  const maps = () =>
    stubs.flatMap(({ requests }) => requests).filter(({ url }) => url.pathname === '/v1/cluster').length;
  return { state, store, list, nodesOf, maps };
}

it('sends listings, counts, prefix deletes and batches to the leader of most partitions', async () => {
  const { store, list, nodesOf } = await start([1, 1, 0, 1]);
  await expect.poll(() => nodesOf(() => list('a'))).toEqual([1]);
  expect(await nodesOf(() => store.count({ prefix: 'a' }))).toEqual([1]);
  expect(await nodesOf(() => store.deletePrefix('a'))).toEqual([1]);
  expect(await nodesOf(() => store.batch([{ op: 'get', key: 'a' }]))).toEqual([1]);
});

it('sends a listing within a tag to its leader, and shares the others if no node leads most', async () => {
  const leaders = [0, 1, 2, 2];
  const { list, nodesOf } = await start(leaders);
  for (const tag of ['a', 'b', 'c', 'd', 'e']) {
    const leader = leaders[Math.floor(keyHash(Buffer.from(tag)) / width)];
    await expect.poll(() => nodesOf(() => list(`user/{${tag}}/`))).toEqual([leader]);
  }
  expect(await nodesOf(() => list('user/{a'))).toEqual([0, 1, 2]);
});

it('sends a batch that writes in one partition to its leader', async () => {
  const leaders = [0, 1, 2, 2];
  const { store, nodesOf } = await start(leaders);
  const leaderOf = (tag: string) => leaders[Math.floor(keyHash(Buffer.from(tag)) / width)];
  const remove = (...keys: string[]) => store.batch(keys.map((key) => ({ op: 'delete', key })));
  const tags = ['a', 'b', 'c', 'd', 'e'];
  for (const tag of tags) {
    await expect.poll(() => nodesOf(() => remove(`user/{${tag}}`, `order/{${tag}}/1`))).toEqual([leaderOf(tag)]);
  }
  const elsewhere = tags.find((tag) => leaderOf(tag) !== leaderOf('a'))!;
  expect(await nodesOf(() => remove('a', elsewhere))).toEqual([0, 1, 2]);
});

it('uses another node if the leader refuses, and follows leaders that have moved', async () => {
  const { state, list, nodesOf } = await start([1, 1, 1, 1]);
  await expect.poll(() => nodesOf(() => list('a'))).toEqual([1]);
  state.refusing = 1;
  expect(await nodesOf(() => list('a'))).toEqual([0, 2]);
  Object.assign(state, { leaders: [2, 2, 2, 2], refusing: -1 });
  await expect.poll(() => nodesOf(() => list('a'), 200)).toEqual([2]);
});

it('sends the calls of a lease to the leader of its home, and grants to the leader of most partitions', async () => {
  const { store, nodesOf } = await start([1, 1, 0, 1]);
  await expect.poll(() => nodesOf(() => store.leases.grant())).toEqual([1]);
  expect(await nodesOf(() => store.leases.list())).toEqual([1]);
  for (const call of ['keepAlive', 'get', 'revoke'] as const) {
    expect(await nodesOf(() => store.leases[call]('2-7'))).toEqual([0]);
    expect(await nodesOf(() => store.leases[call]('opaque'))).toEqual([0, 1, 2]);
  }
});

it('spreads grants if no node leads most partitions, but concurrent ones share a turn', async () => {
  const { store, nodesOf } = await start([0, 1, 2, 2]);
  const grantAtOnce = (length: number) => Promise.all(Array.from({ length }, () => store.leases.grant()));
  await expect.poll(() => nodesOf(() => store.leases.revoke('1-7'))).toEqual([1]);
  expect(await nodesOf(() => grantAtOnce(grantsPerTurnMax), 1)).toHaveLength(1);
  expect(await nodesOf(() => grantAtOnce(grantsPerTurnMax + 1), 1)).toHaveLength(2);
  expect(await nodesOf(() => store.leases.grant())).toEqual([0, 1, 2]);
});

it('moves concurrent grants away from a node that refuses them', async () => {
  const { state, store, nodesOf } = await start([0, 1, 2, 2]);
  state.refusing = 0;
  expect(await nodesOf(() => Promise.all([store.leases.grant(), store.leases.grant()]))).toEqual([1, 2]);
});

it('sends a prefix delete to the node that responded last if no node leads most partitions', async () => {
  const { store, list, nodesOf } = await start([0, 1, 2, 2]);
  for (let turn = 0; turn < 3; turn += 1) {
    await expect.poll(() => nodesOf(() => list('a').then(() => store.deletePrefix('a')), 1)).toHaveLength(1);
  }
});

it('does not fetch the map for a few listings', async () => {
  const { list, nodesOf, maps } = await start([1, 1, 1, 1]);
  expect(await nodesOf(() => list('a'), 12)).toEqual([0, 1, 2]);
  expect(maps()).toBe(0);
});
