/** Transactions whose keys and ranges share a partition, on whole nodes. `test/seeded/ranges.ts` has more races. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { fieldsOf } from '../../../src/base/shapes.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { increment, put } from '../../core/kv/partition.ts';
import { n } from './backup-world.ts';
import { startAlone } from './one-entry-world.ts';
import { commit, fill, holdAll, scan, startCommit } from './range-world.ts';
import { moves, SplitWorld, stays } from './split-world.ts';
import { Client, start } from './transaction-world.ts';

const prepares = ({ steps }: Client): number => steps.filter((step) => step.startsWith('prepare')).length;

test.each(['n1', 'n2'])('through %s, either branch takes one entry', async (name) => {
  const { nodes } = await startAlone();
  const client = new Client(nodes, name);
  const { mark } = await scan(client, 'r/');
  const before = nodes.replica('n1').status().lastIndex;
  const request = { then: [increment('r/then')], otherwise: [increment('else')] };
  expect([await commit(client, [mark], request), await commit(client, [mark], request)]).toEqual([true, false]);
  expect(await client.values(['r/then', 'else'])).toEqual(['1', '1']);
  expect(nodes.replica('n1').status().lastIndex).toBe(before + 2);
  expect(client.kv.transactions.ranges.counts).toMatchObject({ unchanged: 1, changed: 1 });
  expect(client.kv.transactions.coordinator.counts.committed).toBe(2);
});

test('a range in another partition than the keys, or in all, takes two-phase commit', async () => {
  const { client, keys } = await start();
  for (const prefix of [`{${keys[1]}}`, 'r/']) {
    expect(await commit(client, [(await scan(client, prefix)).mark], { then: [put(keys[0], 'v')] })).toBe(true);
  }
  expect(prepares(client)).toBe(2);
});

test('concurrent transactions lock nothing, after megabytes of other writes and beside more', async () => {
  const { client, other } = await startAlone();
  const prefixes = Array.from({ length: 40 }, (_, at) => `r/${at}/`);
  const marks: string[] = [];
  for (const prefix of prefixes) marks.push((await scan(client, prefix)).mark);
  await fill(
    other,
    prefixes.map((prefix) => `x/${prefix}`),
    'v'.repeat(50_000),
  );
  const commits = prefixes.map((prefix, at) => {
    void client.write(put(`x/${prefix}`, 'v'));
    return startCommit(client, [marks[at]!], { then: [put(`${prefix}key`, 'v')] });
  });
  expect(new Set(await client.done(Promise.all(commits)))).toEqual(new Set([true]));
  expect(prepares(client)).toBe(0);
});

test('after a split, the parent and the child lock nothing for a tag', async () => {
  const world = await SplitWorld.start();
  await world.split();
  for (const { nodeId } of world.nodes.all) {
    const client = new Client(world.nodes, nodeId);
    for (const tag of [`{${stays}}`, `{${moves}}`]) {
      expect(await commit(client, [(await scan(client, tag)).mark], { then: [put(tag, 'v')] })).toBe(true);
    }
    expect(prepares(client)).toBe(0);
  }
});

test("a deposed leader's entry is discarded, and its successor checks the range again", async () => {
  const { nodes, client } = await startAlone();
  const { mark } = await scan(client, 'r/');
  const deposed = nodes.replica('n1');
  Object.assign(deposed, { receive: () => undefined, tick: () => undefined });
  for (const name of ['n2', 'n3']) nodes.replica(name).peerGone(n(1));
  await nodes.until(() => nodes.leaders().length === 2);
  await fill(new Client(nodes, nodes.leaders()[1]), ['r/new']);
  const before = deposed.status().lastIndex;
  const waiting = startCommit(client, [mark], { then: [put('count', '0')] });
  await nodes.until(() => deposed.status().lastIndex > before);
  for (const method of ['receive', 'tick']) Reflect.deleteProperty(deposed, method);
  expect([await client.done(waiting), await client.values(['count'])]).toEqual([false, [undefined]]);
});

/** Leaders cannot decide the ranges of a forwarded write. */
function leaveRangesUncertain(): void {
  const spy = vi.spyOn(RpcServer.prototype, 'onRequest');
  spy.mockImplementation(function (this: RpcServer, from, kind, payload, lane) {
    const { type, partition } = fieldsOf(payload);
    const uncertain = kind === 'forward' && type === 'write_if' && { type: 'conflict', partition, ranges: 'uncertain' };
    return Promise.resolve(uncertain || this.dispatch(from, kind, payload, lane));
  });
  onTestFinished(() => spy.mockRestore());
}

test('if the leader cannot decide the ranges, it takes two-phase commit', async () => {
  const { other } = await startAlone();
  leaveRangesUncertain();
  const { mark } = await scan(other, 'r/');
  const request = { then: [put('r/new', 'v')] };
  expect([await commit(other, [mark], request), await commit(other, [mark], request)]).toEqual([true, false]);
  expect(prepares(other)).toBe(2);
});

test.each(['prepare', 'decide'])('a retry applies once beside an attempt whose %s is late', async (step) => {
  const { nodes, client, other } = await startAlone();
  leaveRangesUncertain();
  const { mark } = await scan(other, 'r/');
  const request = { then: [increment('count')], idempotencyKey: 'key' };
  const resume = holdAll(other, step);
  const first = startCommit(other, [mark], request);
  await nodes.until(() => other.steps.includes(`${step} 1`));
  const retry = startCommit(client, [mark], request);
  await nodes.run(50);
  await resume();
  expect(await client.done(Promise.all([first, retry]))).toEqual([true, true]);
  expect(await client.values(['count'])).toEqual(['1']);
});
