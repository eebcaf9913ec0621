/** What a search of the logs reports, and where it says that its knowledge ends. */
import { afterEach, expect, test, vi } from 'vitest';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { ChangeLog } from '../../../src/cluster/replica/change-log.ts';
import { StepQueue } from '../../../src/cluster/scheduler/step-queue.ts';
import { del, put } from '../../core/kv/partition.ts';
import { asToken, outline, search, startSearch, text, wallMs } from './key-changes-world.ts';
import { Target } from './restore-world.ts';
import { moves, numbered, SplitWorld, stays } from './split-world.ts';
import { Client, start } from './transaction-world.ts';
import type { Nodes } from './world.ts';

const shortLog = { raft: { logKeepEntries: 20, compactEntriesMin: 5 } };

afterEach(() => void vi.restoreAllMocks());

async function writeAll(world: SplitWorld, key: string, values: readonly string[], pauseMs = 0): Promise<void> {
  for (const value of values) {
    await world.write(put(key, value));
    await world.nodes.run(pauseMs);
  }
}

async function restartAll(nodes: Nodes, downMs: number): Promise<void> {
  for (const node of nodes.all) node.kill();
  await nodes.run(downMs);
  for (const node of nodes.all) node.start();
  await nodes.until(() => nodes.all.every((node) => node.admin()?.readiness().ready === true));
}

test('a node without a replica selects by key, prefix, limit, time and revision', async () => {
  const world = await SplitWorld.start({ nodes: 4, replicationFactor: 3 });
  const { nodes } = world;
  const at = nodes.others[0]!;
  await writeAll(world, 'k', ['a', 'b', 'c'], 100);
  await world.batch([put('k2', 'longer'), put('j', 'other'), del('k')]);
  const all = await search(nodes, 'k', { at });
  expect(outline(all)).toEqual(['delete', 'c', 'b', 'a']);
  const { atMs, revision } = all.changes[2]!;
  expect(all.changes[2]).toMatchObject({ partition: 1, size: 1, contentType: 'text/plain', tokenId: undefined });
  expect(outline(await search(nodes, 'k*', { at, limit: 3 }))).toEqual(['delete', 'longer', 'c', 'more']);
  expect(outline(await search(nodes, 'k', { at, limit: 4 }))).toEqual(outline(all));
  expect(outline(await search(nodes, 'k', { at, untilMs: atMs }))).toEqual(['b', 'a']);
  expect(outline(await search(nodes, 'k', { at, revision }))).toEqual(['b']);
});

test('an acknowledged transaction is shown before its coordinator finishes it, and an abandoned one never', async () => {
  const { nodes, client, keys } = await start();
  client.hold('finish 2');
  await client.done(client.txn({ then: keys.map((key) => put(key, 'acknowledged')) }));
  expect(outline(await search(nodes, keys[1]))).toEqual(['acknowledged']);
  client.hold('decide 1');
  void client.txn({ then: keys.map((key) => put(key, 'prepared')) });
  await nodes.run(100);
  expect(outline(await search(nodes, keys[1]))).toEqual(['acknowledged']);
});

test('a write that meets an expired key is not the author of its expiry', async () => {
  const { nodes, client } = await start();
  await client.done(client.write(put('k', 'old', { ttlMs: 1 })));
  await client.done(
    new Promise((answer, fail) => client.kv.write(put('k', 'new'), asToken('t', 'i'), { answer, fail })),
  );
  const [written, expired] = (await search(nodes, 'k')).changes;
  expect(written).toMatchObject({ type: 'put', tokenId: 't' });
  expect(expired).toMatchObject({ type: 'expire', tokenId: undefined, revision: written!.revision });
});

/** A replica of partition 1 has been replaced by one that began with a snapshot, and that now leads. */
async function ledByNewReplica(): Promise<{ nodes: Nodes; old: string[]; leader: string }> {
  const world = await SplitWorld.start({ nodes: 4, replicationFactor: 3, settings: shortLog });
  const { nodes } = world;
  const [drained, ...old] = nodes.members.toReversed() as [string, ...string[]];
  const leader = nodes.others[0]!;
  await writeAll(world, 'other', numbered('v', 100), 100);
  await writeAll(world, 'k', ['a', 'b'], 5000);
  const { appliedIndex } = nodes.replica(drained).machineState();
  const admin = world.client.node.admin()!;
  const drain = { type: 'remove_node', nodeId: drained as NodeId } as const;
  await nodes.done(admin.changeCluster(drain, { dryRun: false, deadlineAt: nodes.now() + 5000 }));
  await nodes.until(() => world.client.node.map()!.node(drain.nodeId)?.standing === 'removed', 120_000);
  await nodes.lead(leader);
  await world.write(put('k', 'c'));
  expect(nodes.replica(leader).status().firstIndex).toBeGreaterThan(appliedIndex);
  return { nodes, old, leader };
}

test('a search continues in the longest log when the leader began with a snapshot', async () => {
  const { nodes, old, leader } = await ledByNewReplica();
  const found = ['c', 'b', 'a', 'compacted 1'];
  for (const at of [leader, ...old]) expect(outline(await search(nodes, 'k', { at }))).toEqual(found);
  const { revision } = (await search(nodes, 'k', { at: leader })).changes[2]!;
  expect(outline(await search(nodes, 'k', { at: leader, revision }))).toEqual(['a']);
  nodes.node(old[0]!).kill();
  expect(outline(await search(nodes, 'k*', { at: leader }))).toEqual(found);
});

test('a compacted child has a horizon where it matters, and its parent does not fill the gap', async () => {
  const world = await SplitWorld.start({ settings: shortLog });
  await world.write(put(moves, 'in the parent'));
  await world.split();
  const values = numbered('v', 100);
  await writeAll(world, moves, values, 100);
  const report = await search(world.nodes, moves);
  expect(outline(report)).toEqual([...values.toReversed().slice(0, report.changes.length), 'compacted 2']);
  expect(report.horizons[0]!.sinceMs).toBe(report.changes.at(-1)!.atMs);
  expect(outline(await search(world.nodes, moves, { limit: 1 }))).toEqual(['v0099', 'more']);
});

test('a compacted parent ends the history at the split, even if each page has only one entry', async () => {
  const world = await SplitWorld.start({ settings: shortLog });
  await world.write(put(moves, 'lost'));
  const beforeMs = wallMs(world.nodes);
  await world.split();
  await world.write(put(moves, 'kept'));
  await writeAll(world, stays, numbered('v', 100), 100);
  // A leader that gets no turn in time ends its page.
  vi.spyOn(StepQueue.prototype, 'maybeStart').mockReturnValue(false);
  vi.spyOn(StepQueue.prototype, 'wait').mockImplementation((step) => step.refuse('overloaded'));
  const report = await search(world.nodes, moves);
  expect(outline(report)).toEqual(['kept', 'compacted 2']);
  expect(report.horizons[0]!.sinceMs).toBeGreaterThan(beforeMs);
});

test('a search that begins with the map from before a split finds the child', async () => {
  const world = await SplitWorld.start();
  await world.write(put(moves, 'before'));
  const map = world.nodes.node('n2').map()!;
  const { partitions } = map;
  await world.split();
  await world.write(put(moves, 'after'));
  vi.spyOn(map, 'partitions', 'get').mockReturnValueOnce(partitions);
  expect(outline(await search(world.nodes, '*'))).toEqual(['after', 'before']);
});

test('after an outage, new changes have their wall time, and older ones their distances', async () => {
  const world = await SplitWorld.start();
  const { nodes } = world;
  await world.write(put(moves, 'a'));
  await world.split();
  await writeAll(world, moves, ['b', 'c'], 20_000);
  const distance = async (): Promise<number> => {
    const { changes } = await search(nodes, moves);
    return changes.at(-2)!.atMs - changes.at(-1)!.atMs;
  };
  const distanceMs = await distance();
  await restartAll(nodes, 3_600_000);
  world.client = new Client(nodes);
  await world.write(put(moves, 'd'));
  const report = await search(nodes, '*');
  expect(outline(report)).toEqual(['d', 'c', 'b', 'a']);
  expect(Math.abs(report.changes[0]!.atMs - wallMs(nodes))).toBeLessThan(100);
  expect(await distance()).toBe(distanceMs);
});

test('a time from before a restart of all replicas is marked as an upper bound', async () => {
  const world = await SplitWorld.start();
  const { nodes } = world;
  const marks = async () => (await search(nodes, 'k')).changes.map(({ mayBeEarlier }) => mayBeEarlier);
  await world.write(put('k', 'before'));
  expect(await marks()).toEqual([false]);
  const untilMs = wallMs(nodes) + 100;
  await restartAll(nodes, 60_000);
  await nodes.run(2000);
  world.client = new Client(nodes);
  await world.write(put('k', 'after'));
  expect(await marks()).toEqual([false, true]);
  expect(outline(await search(nodes, 'k', { untilMs }))).toEqual(['before']);
});

test('the history ends at a restore, also through a later split', async () => {
  const target = await Target.start({ partitions: 1, splits: true });
  const client = new Client(target.nodes);
  for (const operation of [put(moves, 'before'), del(moves)]) await client.done(client.write(operation));
  await target.restore('n1', 'a');
  await client.done(client.write(put(moves, 'after')));
  expect(outline(await search(target.nodes, '*'))).toEqual(['after', 'recovered 1']);
  const split = { type: 'split_partition', partition: 1 as PartitionId } as const;
  await client.done(
    client.node.admin()!.changeCluster(split, { dryRun: false, deadlineAt: target.nodes.now() + 5000 }),
  );
  await target.nodes.run(10_000);
  expect(outline(await search(target.nodes, moves))).toEqual(['after', 'recovered 2']);
});

test('a node that is down costs only its own partitions', async () => {
  const { nodes, client } = await start({ partitions: 30, replicationFactor: 1 });
  for (const key of numbered('k', 60)) await client.done(client.write(put(key, key)));
  const all = await search(nodes, '*');
  const lost: number[] = nodes.world.map.partitions
    .filter(({ id }) => nodes.node('n3').replica(id))
    .map(({ id }) => id);
  nodes.node('n3').kill();
  const changes = all.changes.filter(({ partition }) => !lost.includes(partition));
  const report = await search(nodes, '*');
  expect(outline(report).sort()).toEqual(
    [...outline({ ...all, changes }), ...lost.map((id) => `unavailable ${id}`)].sort(),
  );
  expect(report.horizons[0]!.sinceMs).toBeUndefined();
});

test('the newest values fill the budget, and a large entry takes several pages', async () => {
  const world = await SplitWorld.start();
  const size = 600 * 1024;
  const keys = numbered('k', 12);
  for (let at = 0; at < keys.length; at += 4) {
    await world.client.done(
      world.client.txn({ then: keys.slice(at, at + 4).map((key) => put(key, 'x'.repeat(size))) }),
    );
  }
  const { changes } = await search(world.nodes, 'k*', { at: world.nodes.members[1]! });
  expect(changes.map(({ key, size, value }) => [text(key), size, value?.length])).toEqual(
    keys.toReversed().map((key, at) => [key, size, at < 7 ? size : undefined]),
  );
  expect(world.nodes.asked.filter((call) => call.endsWith('changes.search'))).toHaveLength(8);
});

test('a search that runs out of time says how far it has read', async () => {
  const world = await SplitWorld.start({ distanceMs: () => 40 });
  await writeAll(world, 'k', Array<string>(6).fill('x'.repeat(600 * 1024)));
  const { changes, horizons } = await search(world.nodes, 'k', { at: world.nodes.members[1]!, timeoutMs: 600 });
  expect(horizons).toMatchObject([{ reason: 'unread' }]);
  expect(horizons[0]!.sinceMs).toBeLessThan(changes.at(-1)!.atMs);
});

test('a long log is read over several turns, and by the next leader if the first dies', async () => {
  const world = await SplitWorld.start();
  const { nodes } = world;
  await world.write(put('k', 'oldest'));
  await writeAll(world, 'other', numbered('v', 800));
  const { mock } = vi.spyOn(ChangeLog.prototype, 'entryAt');
  const report = startSearch(nodes, 'k', { at: nodes.members[1]! });
  await nodes.untilEvent(() => mock.calls.length > 0, 1000);
  expect(mock.calls.length).toBeLessThan(600);
  world.client.node.kill();
  expect(outline((await nodes.done(report)).outcome)).toEqual(['oldest']);
});

test('a search counts its changes against the memory budget, and a leader without memory sends short pages', async () => {
  const world = await SplitWorld.start({ nodes: 4, replicationFactor: 3 });
  const { nodes } = world;
  const at = nodes.others[0]!;
  await writeAll(
    world,
    'k',
    ['a', 'b', 'c'].map((letter) => letter.repeat(100_000)),
  );
  const heldBy = async (bytesMax: number): Promise<number[]> => {
    const held: number[] = [];
    const mayHold = (bytes: number): boolean => held.push(Math.floor(bytes / 100_000)) > 0 && bytes <= bytesMax;
    const { changes } = await search(nodes, 'k', { at, mayHold });
    expect(changes).toHaveLength(bytesMax === Infinity ? 3 : 0);
    return held;
  };
  expect(await heldBy(Infinity)).toEqual([3]);
  const budgets = nodes.all.map((node) => node.servicePorts()!.memory!);
  for (const budget of budgets) budget.availableBytes -= 2 * budget.halfBytes;
  expect(await heldBy(Infinity)).toEqual([1, 2, 3, 3]);
  expect(await heldBy(150_000)).toEqual([1, 2]);
  expect(budgets.map(({ availableBytes }) => availableBytes)).toEqual([0, 0, 0, 0]);
});
