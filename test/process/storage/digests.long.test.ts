/**
 * A value is removed from a follower's state or replaced by an older one, leaving all records and tables valid. Neither
 * a restart nor a read detects that. Comparing the replicas does, and identifies only that follower.
 */
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, test, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const keys = Array.from({ length: 200 }, (_, index) => `key-${index}`);
const settings = { scrub: { everyMs: 500, retryMs: 100, askEveryMs: 50 } };
const foundWithinMs = 20_000;

type State = ClassicLevel<Buffer, Buffer>;

interface Note {
  readonly msg: string;
  readonly partition?: number;
  readonly reason?: string;
  readonly records?: number;
  readonly replicas?: number;
}

let cluster: TestCluster;
let victim: TestNode;

afterEach(() => cluster.close());

test('identical replicas are compared, and the result is reported', async () => {
  await start(1);
  const told = await vi.waitUntil(
    () =>
      cluster.nodes
        .flatMap(notes)
        .find(({ msg, records }) => msg.startsWith('consistency check passed') && records === keys.length),
    { timeout: foundWithinMs, interval: 50 },
  );
  const whole: unknown = expect.any(Number);
  expect(told).toMatchObject({ partition: 1, index: whole, bytes: whole, ms: whole, replicas: 3 });
  expect(cluster.nodes.flatMap(accusations)).toEqual([]);
});

test('only the follower that lost a value is identified, and it is replaced', async () => {
  await start(1);
  await tamper((state, stored) => state.del(stored));
  const { pid } = victim;
  expect(await accused()).toMatch(/found 199 keys of \d+ bytes, .*, but the machine state records 200 keys/);
  await isReplaced(victim);
  expect(victim.pid).toBe(pid);
});

test('two of three nodes diverge in different partitions: both are replaced, and each partition keeps its majority', async () => {
  await start(2);
  const [one, other] = cluster.nodes as [TestNode, TestNode, TestNode];
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  await tamperStopped(one, 1, (state, stored) => state.del(stored));
  await tamperStopped(other, 2, (state, stored) => state.del(stored));
  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await Promise.all([isReplaced(one), isReplaced(other)]);
  await putAll('later');
  expect(accusations(one).map(({ partition }) => partition)).toEqual([1]);
  expect(accusations(other).map(({ partition }) => partition)).toEqual([2]);
});

test('only the follower that reverted to an older value is identified', async () => {
  await start(1);
  const older: Buffer[] = [];
  await tamper(async (state, stored) => {
    older.push((await state.get(stored)) ?? Buffer.alloc(0));
  });
  await putAll('other');
  await has('other');
  await tamper(async (state, stored) => {
    expect(await state.get(stored)).not.toEqual(older[0]);
    await state.put(stored, older[0] ?? Buffer.alloc(0));
  });
  // The key and byte counters still match, so only a comparison with other replicas reveals it.
  expect(await accused()).toMatch(/differs from that of replicas \d, \d, which agree$/);
});

async function start(partitions: number): Promise<void> {
  cluster = await startCluster({ partitions, settings });
  await putAll('first');
  const leader = await cluster.leaderOf(1);
  victim = cluster.nodes.find((node) => node !== leader) as TestNode;
}

/** Few enough at a time that a node admits them all, however slow its disk is. */
async function putAll(value: string): Promise<void> {
  const putsAtOnce = 100;
  for (let from = 0; from < keys.length; from += putsAtOnce) {
    const some = keys.slice(from, from + putsAtOnce);
    const puts = some.map((key) => cluster.request('PUT', `/v1/kv/${key}`, { body: value, redirectsMax: 1 }));
    for (const answer of await Promise.all(puts)) expect(answer.status, answer.text()).toBeLessThan(300);
  }
}

/** Waits until the victim has the value too, so that the older value really differs from the one it replaces. */
async function has(value: string): Promise<void> {
  const stale = keys.map((key) => `/v1/kv/${key}?consistency=stale`);
  await vi.waitUntil(
    async () => {
      const answers = await Promise.all(stale.map((path) => cluster.request('GET', path, { node: victim })));
      return answers.every(({ body }) => body.toString() === value);
    },
    { timeout: foundWithinMs, interval: 50 },
  );
}

/** The process keeps running, and a healthy replica replaces the quarantined one. */
async function isReplaced(node: TestNode): Promise<void> {
  await vi.waitUntil(() => notes(node).some(({ msg }) => msg === 'the partition has all its replicas again'), {
    timeout: foundWithinMs,
    interval: 50,
  });
  await vi.waitUntil(async () => (await cluster.request('GET', '/readyz', { node })).status === 200);
}

/** Changes one value while the victim is stopped. */
async function tamper(change: (state: State, stored: Buffer) => Promise<void>): Promise<void> {
  await victim.kill('SIGTERM');
  await tamperStopped(victim, 1, change);
  await victim.restart();
}

/** One of the values in area 0 of the partition (docs/internals/storage-format.md). */
async function tamperStopped(
  node: TestNode,
  partition: number,
  change: (state: State, stored: Buffer) => Promise<void>,
): Promise<void> {
  const options = { keyEncoding: 'buffer', valueEncoding: 'buffer', createIfMissing: false } as const;
  const state: State = new ClassicLevel(join(node.dataDir, 'state'), options);
  await state.open();
  const space = Buffer.from([0, 0, 0, partition, 5, 3]);
  const [stored] = await state.keys({ gte: Buffer.concat([space, Buffer.from('key-')]), limit: 1 }).all();
  expect(stored?.subarray(0, space.length)).toEqual(space);
  await change(state, stored ?? space);
  await state.close();
}

/** Waits until the victim is reported as corrupt, and returns the reason. No other node may be reported. */
async function accused(): Promise<string | undefined> {
  await vi.waitUntil(() => accusations(victim).length > 0, { timeout: foundWithinMs, interval: 50 });
  expect(cluster.nodes.filter((node) => node !== victim).flatMap(accusations)).toEqual([]);
  const [{ partition, reason } = {}] = accusations(victim);
  expect(partition).toBe(1);
  return reason;
}

function accusations(node: TestNode): Note[] {
  return notes(node).filter(({ msg }) => msg === 'the local replica differs from a majority of its group');
}

function notes(node: TestNode): Note[] {
  const lines = node.stderr().split('\n');
  return lines.filter((line) => line.startsWith('{') && line.endsWith('}')).map((line) => JSON.parse(line) as Note);
}
