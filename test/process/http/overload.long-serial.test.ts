/**
 * More writes arrive than slow disks can store. Those that would wait too long are refused without effect, the others
 * succeed, reads continue, and no node is considered dead. A brief disk stall only delays writes.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Problem } from '../../../src/api/errors.ts';
import { FaultyDisks } from '../../tools/chaos/disk.ts';
import { startCluster, type Response, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { RawConnection } from '../../server/http/http-client.ts';
import { parseExposition, valueOf } from '../../server/metrics/exposition.ts';
import { patientStatus } from '../support/steady-settings.ts';

/** About five hundred small writes a second. */
const slowDisk = { syncDelayMs: 20, syncMsPerKiB: 5 };
/** A busy machine sends fewer, so the disks get slower by this factor every `floodMs`. */
const slowerBy = 1.5;
const value = 'x'.repeat(256);
const writers = 240;
const announcers = 8;
const readers = 16;
const floodMs = 2000;
/** The time limit for provoking refusals, which takes longer on a busy machine. */
const floodMsMax = 60_000;
const pauseMs = 100;

let directory: string;
let cluster: TestCluster | undefined;
let disks: FaultyDisks;

beforeEach((context) => {
  directory = mkdtempSync(join(tmpdir(), 'flotilla-disk-'));
  const prepared = FaultyDisks.prepare(directory);
  if (typeof prepared === 'string') return context.skip(`${prepared}: overload was NOT checked`);
  disks = prepared;
  return undefined;
});
afterEach(async () => {
  await cluster?.close();
  rmSync(directory, { recursive: true, force: true });
});

test('writes that would wait too long for the disk are refused, and nothing else is', async () => {
  cluster = await startCluster({
    partitions: 3,
    settings: patientStatus,
    failover: true,
    environment: (nodeId) => disks.environment(nodeId),
  });
  await put('read', value);
  const terms = await termsOf(cluster);
  slow(cluster, slowDisk);
  const seen: Seen = { written: [], reads: [], bodiless: [] };
  const more = moreUntilSeen(seen);
  await Promise.all([flood(more, seen), read(more, seen), announce(more, seen), slowDown(cluster, more)]);
  const { written, reads, bodiless } = seen;
  expect(new Set(written.map(({ answer }) => answer.status))).toEqual(new Set([201, 429]));
  const refused = written.filter(({ answer }) => answer.status === 429);
  for (const { answer } of refused) {
    const problem = answer.json() as Problem;
    expect(problem).toMatchObject({ code: 'overloaded', outcome: 'not_applied' });
    const [cause = '', share] = problem.detail.split(', and ');
    expect(share).toMatch(/^this caller has used its share: it has \d+ of this node's \d+ writes/);
    const told = /^(\d+) writes are waiting for this node's disk, which takes ([\d.]+) ms per write$/.exec(cause);
    const [, writes, ms] = told ?? [];
    // The first writes may have been refused because the disk appeared stalled.
    const seconds = told === null ? 1 : Math.max(1, Math.ceil((Number(writes) * Number(ms)) / 1000));
    if (told === null) expect(cause).toMatch(/^\d+ writes are waiting for this node's disk, which stalled$/);
    expect(answer.headers['retry-after']).toBe(String(seconds));
  }
  expect(new Set(reads)).toEqual(new Set([200]));
  // The node either requests the body or refuses the write without it.
  expect(bodiless).toContain(429);
  expect(bodiless.filter((status) => status !== 100 && status !== 429)).toEqual([]);
  // No node was considered dead, and the cluster recovers at once.
  expect(await termsOf(cluster)).toEqual(terms);
  expect((await put('after', value)).status).toBe(201);
  // Thousands of reads at once, each on a new connection, would be a second overload and could cause an election.
  const unread = written.values();
  const reader = async (): Promise<void> => {
    for (const { key, answer } of unread) {
      const { status } = await get(key);
      expect(status, `${key}, whose put was answered ${answer.status}`).toBe(answer.status === 201 ? 200 : 404);
    }
  };
  await Promise.all(Array.from({ length: readers }, reader));
});

/** Stalls all disks until some writes are queued. Each write has its own connection, so that none waits for another. */
test('writes that arrive during a brief disk stall wait for it to end', async () => {
  // A busy machine takes longer to send them all. A write waits only if its timeout exceeds `stallWaitMs`.
  const settings = { limits: { stallWaitMs: 30_000, requestTimeoutMsDefault: 60_000 } };
  cluster = await startCluster({ partitions: 3, settings, environment: (nodeId) => disks.environment(nodeId) });
  await Promise.all(Array.from({ length: 50 }, (_, number) => put(`before-${number}`, value)));
  for (const { nodeId } of cluster.nodes) disks.set(nodeId, { stalled: true });
  const first = put('first', value);
  await delay(pauseMs);
  const writes = Array.from({ length: 3 * writers }, (_, number) => put(`meanwhile-${number}`, value));
  const answered = Promise.all([first, ...writes]);
  // Awaited below, unless an earlier step fails.
  answered.catch(() => undefined);
  await vi.waitUntil(async () => (await stalledWrites()) > 0, { timeout: 60_000, interval: 50 });
  for (const { nodeId } of cluster.nodes) disks.set(nodeId, {});
  const answers = await answered;
  expect(new Set(answers.map(({ status }) => status))).toEqual(new Set([201]));
  expect(await stalledWrites()).toBe(0);
});

/** Summed over all nodes. */
async function stalledWrites(): Promise<number> {
  const all = cluster as TestCluster;
  const answers = await Promise.all(
    all.nodes.map((node) => all.request('GET', '/metrics', { node, timeoutMs: 60_000 })),
  );
  const counts = answers.map((answer) => valueOf(parseExposition(answer.text()), 'flotilla_writes_stalled'));
  return counts.reduce<number>((sum, count) => sum + (count ?? NaN), 0);
}

interface Written {
  readonly key: string;
  readonly answer: Response;
}

interface Seen {
  readonly written: Written[];
  readonly reads: number[];
  readonly bodiless: number[];
}

/** Whether the flood continues: for its minimum duration, and until both kinds of refusal have been seen. */
function moreUntilSeen({ written, bodiless }: Seen): () => boolean {
  const start = performance.now();
  return () => {
    const ms = performance.now() - start;
    const refused = bodiless.includes(429) && written.some(({ answer }) => answer.status === 429);
    return ms < floodMs || (!refused && ms < floodMsMax);
  };
}

function slow(whose: TestCluster, conditions: typeof slowDisk): void {
  for (const { nodeId } of whose.nodes) disks.set(nodeId, conditions);
}

/** Slows the disks until they are the bottleneck, however few writes this machine sends. */
async function slowDown(whose: TestCluster, more: () => boolean): Promise<void> {
  let { syncMsPerKiB } = slowDisk;
  while ((await delay(floodMs), more())) {
    syncMsPerKiB *= slowerBy;
    slow(whose, { ...slowDisk, syncMsPerKiB });
  }
}

/** Each write has a key of its own. */
async function flood(more: () => boolean, { written }: Seen): Promise<void> {
  const writer = async (number: number): Promise<void> => {
    for (let count = 0; more(); count += 1) {
      const key = `flood-${number}-${count}`;
      const answer = await put(key, value);
      written.push({ key, answer });
      if (answer.status === 429) await delay(pauseMs);
    }
  };
  await Promise.all(Array.from({ length: writers }, (_, number) => writer(number)));
}

async function read(more: () => boolean, { reads }: Seen): Promise<void> {
  for (; more(); await delay(20)) reads.push((await get('read')).status);
}

/** These writes wait for 100 Continue, and never send their body. */
async function announce(more: () => boolean, { bodiless }: Seen): Promise<void> {
  const { url } = await leaderOf(cluster as TestCluster, 'announced');
  const announcer = async (): Promise<void> => {
    while (more()) {
      const connection = await RawConnection.open(url);
      connection.write(
        'PUT /v1/kv/announced HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 256\r\n\r\n',
      );
      bodiless.push((await connection.answer())?.status ?? 0);
      connection.destroy();
      await delay(20);
    }
  };
  await Promise.all(Array.from({ length: announcers }, announcer));
}

async function leaderOf(whose: TestCluster, key: string): Promise<TestNode> {
  const { leader } = (await whose.request('GET', `/v1/locate/${key}`)).json() as { readonly leader: string };
  return whose.nodes.find(({ nodeId }) => nodeId === leader) as TestNode;
}

function put(key: string, body: string): Promise<Response> {
  return (cluster as TestCluster).request('PUT', `/v1/kv/${key}`, { body, redirectsMax: 1, timeoutMs: 60_000 });
}

function get(key: string): Promise<Response> {
  return (cluster as TestCluster).request('GET', `/v1/kv/${key}`, { redirectsMax: 1 });
}

async function termsOf(whose: TestCluster): Promise<unknown> {
  const answer = await whose.request('GET', '/v1/cluster/partitions');
  return (answer.json() as { readonly id: number; readonly term: number }[]).map(({ id, term }) => [id, term]);
}
