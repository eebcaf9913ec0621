/** A watch costs only what it watches. These tests count messages, bytes and log reads on virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { ChangeLog } from '../../../src/cluster/replica/change-log.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { put } from '../../core/kv/partition.ts';
import { write } from './backup-world.ts';
import { listen, type Listener } from './listener.ts';
import { Target } from './restore-world.ts';
import { SplitWorld, moves } from './split-world.ts';
import { Nodes } from './world.ts';

async function writeOthers(nodes: Nodes, count: number, at: string = nodes.members[0]!): Promise<void> {
  for (let number = 0; number < count; number += 1) await write(nodes, at, put(`busy/${number}`, 'v'.repeat(100)));
}

async function listenEverywhere(nodes: Nodes, prefix: string): Promise<Listener[]> {
  const listeners: Listener[] = [];
  for (const { nodeId } of nodes.all) listeners.push(await listen(nodes, nodeId, prefix));
  await nodes.run(10);
  return listeners;
}

/** Returns a function that counts the entries that have been decoded for watches. */
function countDecoded(): () => number {
  const read = vi.spyOn(ChangeLog.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  return () => read.mock.results.flatMap(({ value }) => (value as { entries?: unknown[] }).entries ?? []).length;
}

test('unwatched writes cause no call, notice or log read, and a watched one is decoded once per replica', async () => {
  const nodes = await Nodes.start({ nodes: 6, replicationFactor: 3 });
  const leader = nodes.leaders()[0]!;
  const listeners = await listenEverywhere(nodes, 'quiet/');
  const decoded = countDecoded();
  nodes.asked.length = 0;
  nodes.countsMessages = true;
  await writeOthers(nodes, 100, leader);
  expect(nodes.asked.filter((line) => /watch|changes/.test(line))).toEqual([]);
  expect(nodes.sent.filter((line) => line === 'Heartbeat 1').length).toBeLessThan(10);
  await write(nodes, leader, put('quiet/k', 'v'));
  await nodes.until(() => listeners.every(({ told }) => told.length === 1), 5);
  expect(decoded()).toBe(3);
});

test('a new range searches none of the log before it, and a closed one stops costing', async () => {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  await listen(nodes, nodes.others[0]!, 'quiet/');
  await nodes.run(10);
  const decoded = countDecoded();
  await writeOthers(nodes, 50);
  const busy = await listen(nodes, nodes.others[0]!, 'busy/');
  await writeOthers(nodes, 1);
  await nodes.until(() => busy.told.length === 1, 5);
  expect(decoded()).toBe(1);
  busy.close();
  await nodes.run(1000);
  await writeOthers(nodes, 50);
  expect(decoded()).toBeLessThan(5);
});

test('the calls of idle watches do not grow with the partitions', async () => {
  const nodes = await Nodes.start({ nodes: 6, replicationFactor: 3, partitions: 48 });
  await nodes.run(3000);
  const listener = await listen(nodes, 'n1', 'quiet/');
  await nodes.run(100);
  nodes.asked.length = 0;
  const rounds = 4;
  for (let round = 1; round <= rounds; round += 1) {
    await writeOthers(nodes, 100, 'n2');
    await nodes.until(() => listener.bookmarks > round);
  }
  // A confirmation, a poll for the position, and the next poll. Every other round, a lease and a poll that expires.
  const calls = nodes.asked.filter((line) => /^n1>.* (forward|read|history|watch|changes)|watch.results/.test(line));
  expect(calls.length / rounds / 5).toBeLessThanOrEqual(4.5);
});

test('a quiet watch outlives its source and its node, though the log turns over between bookmarks', async () => {
  const raft = { logKeepEntries: 40, logKeepBytes: 8000, logBytesMax: 8000, compactEntriesMin: 5 };
  const nodes = await Nodes.start({ nodes: 5, replicationFactor: 3, settings: { raft } });
  const [here, there] = nodes.others as [NodeId, NodeId];
  const listener = await listen(nodes, here, 'quiet/');
  await writeOthers(nodes, 300);
  await nodes.run(500);
  for (const member of nodes.members) expect(nodes.replica(member).status().firstIndex).toBeGreaterThan(100);
  expect(listener.bookmarks).toBe(1);
  nodes.node(nodes.leaders()[0]!).kill();
  await nodes.until(() => listener.bookmarks > 1 || listener.ended !== undefined);
  expect(listener.ended).toBeUndefined();
  nodes.node(here).kill();
  await write(nodes, there, put('quiet/k', 'v'));
  expect(await listener.watch(there)).toBe('watching');
  await nodes.until(() => listener.told.length === 1, 5);
});

test('a quiet watch holds the log only for the time of a lease', async () => {
  const raft = { logKeepEntries: 40, compactEntriesMin: 1 };
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, settings: { raft } });
  await listenEverywhere(nodes, 'quiet/');
  await writeOthers(nodes, 100);
  await nodes.run(46_000);
  // A quiesced group does not compact.
  await writeOthers(nodes, 1);
  await nodes.run(500);
  for (const member of nodes.members) expect(nodes.replica(member).status().firstIndex).toBeGreaterThan(60);
});

test('a quiet watch follows a split and a new leader without waiting for a bookmark', async () => {
  const watch = { bookmarkMs: 60_000, pollMs: 60_000 };
  const world = await SplitWorld.start({ nodes: 4, replicationFactor: 3, settings: { watch } });
  const { nodes } = world;
  const listeners = await listenEverywhere(nodes, moves);
  for (const [step, change] of [() => nodes.lead(nodes.members[1]!), () => world.split()].entries()) {
    await change();
    await nodes.run(530);
    await world.write(put(moves, 'v'));
    await nodes.until(() => listeners.every(({ told }) => told.length === step + 1), 5);
  }
});

test('a restore ends a quiet watch on every node', async () => {
  const target = await Target.start({ nodes: 4, replicationFactor: 3, partitions: 1 });
  const listeners = await listenEverywhere(target.nodes, 'quiet/');
  await target.restore('n1', 'quiet/');
  await target.nodes.run(500);
  for (const listener of listeners) expect([listener.told, listener.ended]).toEqual([[], 'too_old']);
});

test('no start, event or resume waits for a distant follower', async () => {
  let far: NodeId | undefined = undefined;
  const distanceMs = (from: NodeId, to: NodeId): number => (from === far || to === far ? 40 : 0);
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3, distanceMs });
  far = nodes.members[0];
  await nodes.lead(nodes.members[1]!);
  await nodes.run(1000);
  for (const at of [...nodes.members.slice(1), ...nodes.others]) {
    await write(nodes, at, put('learns the leader', 'v'));
    const startedAt = nodes.now();
    const listener = await listen(nodes, at, at);
    await write(nodes, at, put(at, 'v'));
    await nodes.until(() => listener.told.length === 1);
    listener.close();
    await write(nodes, at, put(at, 'v'));
    await listener.watch(at);
    await nodes.until(() => listener.told.length === 2);
    expect(nodes.now() - startedAt, at).toBeLessThan(20);
  }
});
