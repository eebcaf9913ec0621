/**
 * A value is removed from a replica's state, leaving all records and tables valid. Neither a restart nor a read detects
 * that. Comparing the replicas does, and identifies only that replica.
 */
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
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
const partitionOf = new Map<string, number>();

beforeAll(async () => {
  cluster = await startCluster({ partitions: 2, settings, failover: true });
  await putAll('first');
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

test('two of three nodes diverge in different partitions: both are replaced, and each partition keeps its majority', async () => {
  const [one, other, intact] = cluster.nodes as [TestNode, TestNode, TestNode];
  await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM')));
  await loseValue(one, 1);
  await loseValue(other, 2);
  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await Promise.all([isReplaced(one), isReplaced(other)]);
  await putAll('later');
  expect(accusations(one).map(({ partition }) => partition)).toEqual([1]);
  expect(accusations(other).map(({ partition }) => partition)).toEqual([2]);
  expect(accusations(intact)).toEqual([]);
  const count = keyCount(1);
  expect(accusations(one)[0]?.reason).toMatch(
    new RegExp(`found ${count - 1} keys of \\d+ bytes, .*, but the machine state records ${count} keys`),
  );
});

function keyCount(partition: number): number {
  return keys.filter((key) => partitionOf.get(key) === partition).length;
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

/** Deletes one of the values in area 0 of the partition (docs/internals/storage-format.md) on a stopped node. */
async function loseValue(node: TestNode, partition: number): Promise<void> {
  const options = { keyEncoding: 'buffer', valueEncoding: 'buffer', createIfMissing: false } as const;
  const state: State = new ClassicLevel(join(node.dataDir, 'state'), options);
  await state.open();
  const space = Buffer.from([0, 0, 0, partition, 5, 3]);
  const [stored] = await state.keys({ gte: Buffer.concat([space, Buffer.from('key-')]), limit: 1 }).all();
  expect(stored?.subarray(0, space.length)).toEqual(space);
  await state.del(stored ?? space);
  await state.close();
}

function accusations(node: TestNode): Note[] {
  return notes(node).filter(({ msg }) => msg === accusation);
}

function notes(node: TestNode): Note[] {
  const lines = node.stderr().split('\n');
  return lines.filter((line) => line.startsWith('{') && line.endsWith('}')).map((line) => JSON.parse(line) as Note);
}
