/** Starts the working tree on the data directories that `record.js` recorded for a release. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { connect, type BatchOperation, type Store } from '../../../src/client/connect.ts';
import { launch, recordedFile, workingTree } from './builds.js';

export interface Recording {
  clusterId: string;
  configs: { nodeId: string; http: { port: number } }[];
  batch: { operations: BatchOperation[]; idempotencyKey: string; etags: string[] };
  /** Keys and values are in hex. */
  entries: {
    key: string;
    value: string;
    etag: string;
    options: { ttl?: number; contentType?: string; idempotencyKey?: string };
  }[];
  tokens?: { admin: string };
}

/** Not the advice about "unquarantine" that an unpacked directory logs, as a copy, until it has heard from its peers. */
export const corruption = /"level":[56]0|\bquarantin|set aside|corrupt/i;

export const hex = (data: string | Uint8Array) => Buffer.from(data).toString('hex');
export const bytes = (text: string) => Buffer.from(text, 'hex');

export function readRecording(commit: string) {
  return JSON.parse(readFileSync(recordedFile(commit, 'data.json'), 'utf8')) as Recording;
}

/** Recordings share their ports, and test files run at once. So a suite first holds the port below its own, as a lock. */
function lockPortsFrom(port: number): Promise<Server> {
  const listen = async () => {
    const server = createServer().listen(port - 1, '127.0.0.1');
    await once(server, 'listening');
    return server;
  };
  return vi.waitFor(listen, { timeout: 240_000, interval: 100 });
}

/** Runs the cluster for the tests of the calling suite. */
export function useRecordedCluster(commit: string) {
  const { configs, tokens } = readRecording(commit);
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const urls = configs.map(({ http }) => `http://127.0.0.1:${http.port}`);
  const store = connect(urls, { timeoutMs: 30_000, ...(tokens && { token: tokens.admin }) });
  let launched: Awaited<ReturnType<typeof launch>>[] = [];
  let lock: Server | undefined;

  beforeAll(async () => {
    lock = await lockPortsFrom(configs[0]!.http.port);
    execFileSync('tar', ['-xzf', recordedFile(commit, 'data.tar.gz'), '-C', directory]);
    // With the recording's ten entries, a few elections would compact the log behind its watch cursor.
    const raft = { logKeepEntries: 1000 };
    launched = await Promise.all(configs.map((config) => launch(workingTree, directory, { ...config, raft })));
    await Promise.all(launched.map(({ ready }) => ready));
  });

  afterAll(async () => {
    await store.close();
    await Promise.all(launched.map(({ node }) => node.kill()));
    lock?.close();
    rmSync(directory, { recursive: true });
  });

  /** Stops all nodes, and starts n1 with the recorded version of one file. Without a quorum, it never becomes ready. */
  const restartAlone = async (file: string) => {
    await Promise.all(launched.map(({ node }) => node.kill()));
    execFileSync('tar', ['-xzf', recordedFile(commit, 'data.tar.gz'), '-C', directory, `n1/${file}`]);
    launched[0]!.node.start().catch(() => undefined);
  };

  return { store, urls, restartAlone, logs: () => launched.map(({ node }) => node.stderr()).join('') };
}

export async function leadAllFrom(store: Store, nodeId: string) {
  const lead = (partition: number) =>
    expect.poll(() => store.cluster.moveLeader(partition, nodeId)).toMatchObject({ leader: nodeId });
  await Promise.all([1, 2, 3, 4].map(lead));
}

export async function expectEntry(store: Store, { key, value, options }: Recording['entries'][number]) {
  const entry = (await store.get(bytes(key)))!;
  expect([hex(entry.value), entry.contentType]).toEqual([value, options.contentType ?? 'application/octet-stream']);
  const hoursLeft = entry.expiresAt && Math.round((entry.expiresAt.getTime() - Date.now()) / 3_600_000);
  expect(hoursLeft).toBe(options.ttl && options.ttl / 3600);
  return entry;
}

/** Declares the tests that every release has. The caller checks the keys that start with `except`. */
export function testKeys(store: Store, recording: Recording, except?: string) {
  const { clusterId, configs, batch } = recording;
  const isChecked = (key: string) => except === undefined || !key.startsWith(hex(except));
  const entries = recording.entries.filter(({ key }) => isChecked(key));

  test('the cluster keeps its id and its placement', async () => {
    const status = await store.status();
    expect(status.clusterId).toBe(clusterId);
    const placement = status.partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nodeId).toSorted());
    expect(placement).toEqual(Array(4).fill(['n1', 'n2', 'n4']));
  });

  test.each(configs)('as the leader, $nodeId serves every key and replays idempotent writes', async ({ nodeId }) => {
    await leadAllFrom(store, nodeId);
    const check = async (recorded: Recording['entries'][number]) => {
      const { key, value, etag, options } = recorded;
      expect((await expectEntry(store, recorded)).etag).toBe(etag);
      if (options.idempotencyKey === undefined) return;
      expect(await store.set(bytes(key), bytes(value), options)).toMatchObject({ etag, created: true });
    };
    await Promise.all(entries.map(check));
    const replayed = await store.batch(batch.operations, { idempotencyKey: batch.idempotencyKey });
    expect(replayed).toMatchObject(batch.etags.map((etag) => ({ etag })));
    const scanned = [];
    for await (const { key, etag } of store.scan()) if (isChecked(hex(key))) scanned.push([hex(key), etag]);
    expect(scanned).toEqual(entries.map(({ key, etag }) => [key, etag]));
  });

  test('a released ETag is accepted as a condition', async () => {
    const { key, etag } = entries[0]!;
    expect(await store.set(bytes(key), 'new', { ifMatch: etag })).toMatchObject({ created: false });
  });
}
