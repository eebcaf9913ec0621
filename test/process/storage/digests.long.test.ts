/**
 * A value is removed from a follower's state or replaced by an older one, leaving all records and tables valid. Neither
 * a restart nor a read detects that. Comparing the replicas does, and identifies only that follower.
 */
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const keys = Array.from({ length: 40 }, (_, index) => `key-${index}`);
const settings = { scrub: { everyMs: 500, retryMs: 100, askEveryMs: 50 } };
const patience = { timeout: 60_000, interval: 100 };
const accusation = 'the local replica differs from a majority of its group';

type State = ClassicLevel<Buffer, Buffer>;

interface Note {
  readonly msg: string;
  readonly partition?: number;
  readonly reason?: string;
  readonly records?: number;
  readonly replicas?: number;
}

let cluster: TestCluster;
let logOffsets: Map<TestNode, number>;
const partitionOf = new Map<string, number>();

// Each corruption hits a partition of its own.
beforeAll(async () => {
  cluster = await startCluster({ partitions: 4, settings });
  await putAll('first');
});
beforeEach(() => {
  logOffsets = new Map(cluster.nodes.map((node) => [node, node.stderr().length]));
});
afterAll(() => cluster.close());

test('identical replicas are compared, and the result is reported', async () => {
  const told = await vi.waitUntil(
    () =>
      cluster.nodes
        .flatMap(notes)
        .find(
          ({ msg, partition, records }) =>
            msg.startsWith('consistency check passed') && partition === 1 && records === keyCount(1),
        ),
    patience,
  );
  const whole: unknown = expect.any(Number);
  expect(told).toMatchObject({ partition: 1, index: whole, bytes: whole, ms: whole, replicas: 3 });
  for (const node of cluster.nodes) expect(node.stderr()).not.toContain(accusation);
});

test('only the follower that lost a value is identified, and it is replaced', async () => {
  const victim = await followerOf(1);
  await tamper(victim, 1, (state, stored) => state.del(stored));
  const { pid } = victim;
  const count = keyCount(1);
  expect(await accused(victim, 1)).toMatch(
    new RegExp(`found ${count - 1} keys of \\d+ bytes, .*, but the machine state records ${count} keys`),
  );
  await isReplaced(victim);
  expect(victim.pid).toBe(pid);
});

test('two of three nodes diverge in different partitions: both are replaced, and each partition keeps its majority', async () => {
  const [one, other] = cluster.nodes as [TestNode, TestNode, TestNode];
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  await tamperStopped(one, 2, (state, stored) => state.del(stored));
  await tamperStopped(other, 3, (state, stored) => state.del(stored));
  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await Promise.all([isReplaced(one), isReplaced(other)]);
  await putAll('later');
  expect(accusations(one).map(({ partition }) => partition)).toEqual([2]);
  expect(accusations(other).map(({ partition }) => partition)).toEqual([3]);
});

test('only the follower that reverted to an older value is identified', async () => {
  const victim = await followerOf(4);
  const older: Buffer[] = [];
  await tamper(victim, 4, async (state, stored) => {
    older.push((await state.get(stored)) ?? Buffer.alloc(0));
  });
  await putAll('other');
  await tamper(victim, 4, async (state, stored) => {
    expect(await state.get(stored)).not.toEqual(older[0]);
    await state.put(stored, older[0] ?? Buffer.alloc(0));
  });
  // The key and byte counters still match, so only a comparison with other replicas reveals it.
  expect(await accused(victim, 4)).toMatch(/differs from that of replicas \d, \d, which agree$/);
});

function keyCount(partition: number): number {
  return keys.filter((key) => partitionOf.get(key) === partition).length;
}

async function followerOf(partition: number): Promise<TestNode> {
  const leader = await cluster.leaderOf(partition);
  return cluster.nodes.find((node) => node !== leader) as TestNode;
}

/** Waits until every node has applied the values, so that there is something to tamper with. */
async function putAll(value: string): Promise<void> {
  await cluster.waitReady();
  const put = async (key: string): Promise<void> => {
    const answer = await cluster.request('PUT', `/v1/kv/${key}?route=forward`, { body: value });
    expect(answer.status, answer.text()).toBeLessThan(300);
    partitionOf.set(key, Number(answer.headers['flotilla-partition']));
    for (const node of cluster.nodes) {
      const read = async () => (await cluster.request('GET', `/v1/kv/${key}?consistency=stale`, { node })).text();
      await vi.waitUntil(async () => (await read()) === value, patience);
    }
  };
  await Promise.all(keys.map(put));
}

/** The process keeps running, and a healthy replica replaces the quarantined one. */
async function isReplaced(node: TestNode): Promise<void> {
  await vi.waitUntil(() => notes(node).some(({ msg }) => msg === 'the partition has all its replicas again'), patience);
  await vi.waitUntil(async () => (await cluster.request('GET', '/readyz', { node })).status === 200, patience);
}

/** Changes one value while the victim is stopped. */
async function tamper(
  victim: TestNode,
  partition: number,
  change: (state: State, stored: Buffer) => Promise<void>,
): Promise<void> {
  await victim.kill('SIGTERM');
  await tamperStopped(victim, partition, change);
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
async function accused(victim: TestNode, tampered: number): Promise<string | undefined> {
  await vi.waitUntil(() => accusations(victim).length > 0, patience);
  expect(cluster.nodes.filter((node) => node !== victim).flatMap(accusations)).toEqual([]);
  const [{ partition, reason } = {}] = accusations(victim);
  expect(partition).toBe(tampered);
  return reason;
}

function accusations(node: TestNode): Note[] {
  return notes(node).filter(({ msg }) => msg === accusation);
}

/** The node's log since the current test began. */
function notes(node: TestNode): Note[] {
  const lines = node.stderr().slice(logOffsets.get(node)).split('\n');
  return lines.filter((line) => line.startsWith('{') && line.endsWith('}')).map((line) => JSON.parse(line) as Note);
}
