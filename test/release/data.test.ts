/**
 * Data directories written by the release open whole. In the recorded cluster every partition moved from n3 to n4, and
 * n2 was killed before the last writes (see `support/record.js`).
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect, type BatchOperation } from '../../src/client/connect.ts';
import { launch, workingTree } from './support/builds.js';

const fixture = join(workingTree, 'test/release/d795091');
const { clusterId, configs, batch, entries } = JSON.parse(readFileSync(join(fixture, 'data.json'), 'utf8')) as {
  clusterId: string;
  configs: { nodeId: string; http: { port: number } }[];
  batch: { operations: BatchOperation[]; idempotencyKey: string; etags: string[] };
  entries: {
    key: string;
    value: string;
    etag: string;
    options: { ttl?: number; contentType?: string; idempotencyKey?: string };
  }[];
};
const hex = (data: string | Uint8Array) => Buffer.from(data).toString('hex');
const bytes = (text: string) => Buffer.from(text, 'hex');

const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
const store = connect(
  configs.map(({ http }) => `127.0.0.1:${http.port}`),
  { timeoutMs: 30_000 },
);
let launched: Awaited<ReturnType<typeof launch>>[] = [];

beforeAll(async () => {
  execFileSync('tar', ['-xzf', join(fixture, 'data.tar.gz'), '-C', directory]);
  launched = await Promise.all(configs.map((config) => launch(workingTree, directory, config)));
  await Promise.all(launched.map(({ ready }) => ready));
});
afterAll(async () => {
  await store.close();
  await Promise.all(launched.map(({ node }) => node.kill()));
  rmSync(directory, { recursive: true });
});

test('the cluster keeps its id and its placement', async () => {
  const status = await store.status();
  expect(status.clusterId).toBe(clusterId);
  const placement = status.partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId).toSorted());
  expect(placement).toEqual(Array(4).fill(['n1', 'n2', 'n4']));
});

test.each(configs)('as the leader, $nodeId serves every key and replays every idempotent write', async ({ nodeId }) => {
  for (const partition of [1, 2, 3, 4]) {
    await expect.poll(() => store.cluster.moveLeader(partition, nodeId)).toMatchObject({ leader: nodeId });
  }
  for (const { key, value, etag, options } of entries) {
    const entry = (await store.get(bytes(key)))!;
    const contentType = options.contentType ?? 'application/octet-stream';
    expect([hex(entry.value), entry.etag, entry.contentType]).toEqual([value, etag, contentType]);
    const hoursLeft = entry.expiresAt && Math.round((entry.expiresAt.getTime() - Date.now()) / 3_600_000);
    expect(hoursLeft).toBe(options.ttl && options.ttl / 3600);
    if (options.idempotencyKey === undefined) continue;
    expect(await store.set(bytes(key), bytes(value), options)).toMatchObject({ etag, created: true });
  }
  const replayed = await store.batch(batch.operations, { idempotencyKey: batch.idempotencyKey });
  expect(replayed).toMatchObject(batch.etags.map((etag) => ({ etag })));
  const scanned = [];
  for await (const { key, etag } of store.scan()) scanned.push([hex(key), etag]);
  expect(scanned).toEqual(entries.map(({ key, etag }) => [key, etag]));
});

test('a released ETag is accepted as a condition', async () => {
  const { key, etag } = entries[0]!;
  expect(await store.set(bytes(key), 'new', { ifMatch: etag })).toMatchObject({ created: false });
});

test('no node reported corruption or was rebuilt from its peers', () => {
  for (const { node } of launched) expect(node.stderr()).not.toMatch(/"level":[56]0|quarantin|set aside|corrupt/i);
});
