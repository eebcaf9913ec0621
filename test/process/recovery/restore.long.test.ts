/**
 * Restores on real processes: the command, the client and the route. `test/server/node/restore.long-simulated.test.ts`
 * covers each step.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { BackupHeader, BackupRecord } from '../../../src/api/backup/format.ts';
import { writeBackup } from '../../../src/api/backup/writer.ts';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { revisionOf } from '../../../src/core/kv/revision.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { program, run, type Finished } from '../../cli/program.ts';

const patience = { timeout: 60_000, interval: 200 };
/** Several log entries for each partition, and more than the 1 MiB that a restore keeps in flight. */
const count = 18_000;

/** The values do not compress, so that half of the file holds about half of the keys. */
function recordOf(number: number): BackupRecord {
  const value = createHash('sha512').update(String(number)).digest();
  return { key: Buffer.from(`k${String(number).padStart(6, '0')}`), value, contentType: '', ttlMs: 0 };
}

function fileOf(records: readonly BackupRecord[], more: Partial<BackupHeader> = {}): Promise<Buffer> {
  const header = {
    ...{ id: String(records.length).padStart(32, 'a'), clusterId: 'source', createdAt: '2030-01-01T00:00:00.000Z' },
    ...{ generation: 1, revisions: [1], keysMax: records.length, bytesMax: 0, ...more },
  };
  return buffer(writeBackup({ header, batches: [records] }));
}

const records = Array.from({ length: count }, (_, number) => recordOf(number));
const large = await fileOf(records);
const small = await fileOf(records.slice(0, 3));

/** Sends two thirds of the large file, and the rest when `gate` has resolved. */
async function* gated(gate: () => Promise<unknown>): AsyncGenerator<Buffer> {
  const cut = Math.floor((large.length * 2) / 3);
  yield large.subarray(0, cut);
  await gate();
  yield large.subarray(cut);
}

async function contentOf(store: Store): Promise<string[]> {
  const lines: string[] = [];
  for await (const { key, value } of store.scan('')) lines.push(`${String(key)} ${Buffer.from(value).toString('hex')}`);
  return lines;
}

function linesOf(some: readonly BackupRecord[]): string[] {
  return some.map(({ key, value }) => `${Buffer.from(key).toString()} ${Buffer.from(value).toString('hex')}`);
}

describe('a cluster of three nodes', () => {
  let cluster: TestCluster;
  let store: Store;

  beforeAll(async () => {
    cluster = await startCluster({
      failover: true,
      partitions: 3,
      environment: (id) => ({ FLOTILLA_LIMITS_FAST_PATH: String(id !== 'n2') }),
    });
    store = connect(
      cluster.nodes.map(({ url }) => url),
      { timeoutMs: 60_000 },
    );
  });

  beforeEach(async () => {
    await store.abortRestore();
    await store.deletePrefix('k');
  });

  afterAll(async () => {
    await store.close();
    await cluster.close();
  });

  const node = (at: number): TestNode => cluster.nodes[at] as TestNode;
  const flotilla = (...words: string[]): Promise<Finished> =>
    run([...words, '--server', node(0).url, '--timeout', '30s']);

  function saved(bytes: Buffer): string {
    const path = join(cluster.dataRoot, 'backup.ndjson.gz');
    writeFileSync(path, bytes);
    return path;
  }

  async function piped(bytes: Buffer): Promise<Finished> {
    const child = spawn(process.execPath, [program, 'restore', '-', '--server', node(1).url, '--timeout', '30s']);
    child.stdin.on('error', () => undefined).end(bytes);
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
    return { code: child.exitCode, stdout, stderr };
  }

  async function untilImporting(): Promise<void> {
    await vi.waitFor(async () => {
      const { partitions } = await store.status();
      expect(partitions.filter(({ restoring, keys = 0 }) => restoring === true && keys > 1500)).toHaveLength(3);
    }, patience);
  }

  async function expectClosed(): Promise<void> {
    const post = (body: object) => ({ body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' } });
    for (const at of cluster.nodes) {
      const requests = [
        ['GET', '/v1/kv/k000001'],
        ['GET', '/v1/kv/k000002?consistency=stale'],
        ['PUT', '/v1/kv/k000003', { body: 'x' }],
        ['DELETE', '/v1/kv/k000004'],
        ['GET', '/v1/kv?prefix=k'],
        ['DELETE', '/v1/kv?prefix=k&confirm=k'],
        ['GET', '/v1/watch?prefix=k'],
        ['POST', '/v1/txn', post({ then: [{ op: 'get', key: 'k000005' }] })],
        ['POST', '/v1/leases', post({ ttl: 10 })],
        ['GET', '/v1/backup'],
      ] as const;
      for (const [method, path, more] of requests) {
        const response = await cluster.request(method, path, { node: at, redirectsMax: 2, ...more });
        expect(response.json(), `${method} ${path}`).toMatchObject({ status: 503, code: 'restoring', retryable: true });
        expect(response.headers['retry-after'], `${method} ${path}`).toBe('1');
      }
      const ops = [
        { op: 'get', key: 'k000006' },
        { op: 'put', key: 'k000007', value: 'x' },
      ];
      const batch = await cluster.request('POST', '/v1/batch', { node: at, ...post({ ops }) });
      expect(batch.text()).toContain('"restoring"');
      expect(batch.text()).not.toContain('revision');
    }
  }

  test('takes the backup of another shape, with content types, TTLs and higher revisions, and only once', async () => {
    const source = await startCluster({ nodes: 1, partitions: 2 });
    const from = connect(source.nodes[0]?.url ?? '', { timeoutMs: 60_000 });
    onTestFinished(() => from.close().then(() => source.close()));
    const binary = Buffer.from('6b00ff', 'hex');
    await from.set('k-json', '{}', { contentType: 'application/json', ttl: '1h' });
    await from.set(binary, Buffer.alloc(1024 * 1024, 7));
    const old = await from.set('k-empty', '');
    const file = saved(await buffer(from.backup()));
    const later = await from.set('k-empty', 'after the backup');

    const { code, stdout, stderr } = await flotilla('restore', file);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toMatch(
      /^restored 3 keys \(1\.0 MiB\) of cluster \w+ as of \S+\nrevisions continue in generation 2\n$/,
    );
    const json = await store.get('k-json');
    expect([json?.text(), json?.contentType]).toEqual(['{}', 'application/json']);
    expect(Math.round(((json?.expiresAt?.getTime() ?? 0) - Date.now()) / 600_000)).toBe(6);
    expect(Buffer.alloc(1024 * 1024, 7).equals((await store.get(binary))?.value ?? Buffer.alloc(0))).toBe(true);
    const empty = await store.get('k-empty');
    expect([empty?.text(), empty?.expiresAt]).toEqual(['', undefined]);
    expect(empty?.revision).toBeGreaterThan(later.revision);
    await expect(store.set('k-empty', 'x', { ifMatch: old.etag })).rejects.toMatchObject({
      code: 'precondition_failed',
    });

    const again = await flotilla('restore', file);
    expect([again.code, again.stderr]).toEqual([
      4,
      expect.stringMatching(/not empty: it holds 3 keys.* has finished here/),
    ]);
    expect(await piped(large)).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('into a new cluster') as string,
    });
    expect((await store.get('k-empty'))?.etag).toBe(empty?.etag);
  });

  test('serves nothing of a backup that is truncated or altered', async () => {
    const bytes = large.subarray(0, -100);
    const refusal = { code: 1, stdout: '', stderr: expect.stringContaining('is incomplete') as string };
    expect(await flotilla('restore', saved(bytes))).toEqual(refusal);
    expect(await contentOf(store)).toEqual([]);

    // A pipe cannot be verified in advance, so its keys reach the partitions.
    const result = await piped(bytes);
    expect(result).toEqual(refusal);
    expect(result.stderr).toContain('The cluster stays closed to clients.');
    await untilImporting();
    await expectClosed();
    expect((await flotilla('status')).stdout).toMatch(/restore in progress: 3 partitions closed to clients, \d+ keys/);
    const metrics = (await cluster.request('GET', '/metrics', { node: node(1) })).text();
    expect(metrics).toMatch(/^flotilla_partitions_restoring 3$/m);
    expect(metrics).toMatch(/^flotilla_restore_keys_total [1-9]/m);

    const altered = gzipSync(gunzipSync(small).toString().replace('"azAwMDAwMQ=="', '"a1gwMDAwMQ=="'));
    const mismatch = { ...refusal, stderr: expect.stringContaining('checksum does not match') as string };
    expect(await flotilla('restore', saved(altered))).toEqual(mismatch);
    expect(await piped(altered)).toEqual(mismatch);
    await expectClosed();

    expect((await piped(small)).code).toBe(0);
    expect(await contentOf(store)).toEqual(linesOf(records.slice(0, 3)));
  });

  test('stays closed when all nodes are killed during a restore, which can then be aborted or repeated', async () => {
    const kill = (): Promise<unknown> =>
      untilImporting().then(() => Promise.all(cluster.nodes.map((one) => one.kill())));
    await expect(store.restore(gated(kill))).rejects.toMatchObject({
      outcome: 'unknown',
      detail: expect.stringContaining('Run it again, or abort it.') as string,
    });
    await Promise.all(cluster.nodes.map((one) => one.exited()));
    await Promise.all(cluster.nodes.map((one) => one.restart()));
    await vi.waitFor(expectClosed, patience);

    expect(await flotilla('restore', '--abort', '--json')).toEqual({
      code: 0,
      stdout: '{"aborted":true}\n',
      stderr: '',
    });
    expect(await contentOf(store)).toEqual([]);
    expect((await flotilla('restore', '--abort')).stdout).toBe('no restore is unfinished\n');
    expect(JSON.parse((await flotilla('restore', saved(small), '--json')).stdout)).toMatchObject({ keys: 3 });
  });

  test("passes on the error of a source, and refuses what exceeds the cluster's limits", async () => {
    const broken = new Error('the disk is gone');
    await expect(store.restore(gated(() => Promise.reject(broken)))).rejects.toBe(broken);
    const unstorable = [
      [{ value: Buffer.alloc(1024 * 1024 + 1) }, 'value_too_large', 'limits.valueBytesMax'],
      [{ key: Buffer.alloc(1025, 'k') }, 'value_too_large', 'limits.keyBytesMax'],
      [{ contentType: 'text/plain\r\nX: y' }, 'invalid_backup', 'content type'],
      [{ ttlMs: 2 ** 53 - 1 }, 'invalid_backup', 'TTL'],
    ] as const;
    for (const [fields, code, detail] of unstorable) {
      const refusal = { code, detail: expect.stringContaining(detail) as string };
      await expect(store.restore(await fileOf([{ ...recordOf(1), ...fields }]))).rejects.toMatchObject(refusal);
    }
  });

  test('refuses bad requests without closing', async () => {
    for (const [query, body, code] of [
      ['', undefined, 'invalid_backup'],
      ['', 'hello', 'invalid_backup'],
      ['?generation=513', small, 'invalid_request'],
      ['?dry_run=true', small, 'invalid_request'],
      ['?credentials=true', small, 'invalid_request'],
    ] as const) {
      const response = await cluster.request('POST', `/v1/restore${query}`, body === undefined ? {} : { body });
      expect(response.json(), query).toMatchObject({ status: 400, code });
    }
    await expect(store.restore('backup.gz' as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    const commands = [[], ['--abort', 'file'], ['file', '--generation', '1'], [join(cluster.dataRoot, 'none')]];
    const results = await Promise.all(commands.map((words) => flotilla('restore', ...words)));
    expect(results.map(({ code }) => code)).toEqual([2, 2, 2, 1]);
    expect(await contentOf(store)).toEqual([]);
  });

  // Runs last, because it leaves a node down and many keys to delete.
  test('finishes a restore while a leader is killed', async () => {
    const viaFirst = connect(node(0).url, { timeoutMs: 60_000 });
    onTestFinished(() => viaFirst.close());
    const kill = async (): Promise<void> => {
      await untilImporting();
      await store.cluster.moveLeader(1, 'n3');
      setImmediate(() => void node(2).kill());
    };
    expect(await viaFirst.restore(gated(kill), { generation: 40 })).toMatchObject({ keys: count, generation: 40 });
    await node(2).exited();
    expect(await contentOf(store)).toEqual(linesOf(records));
    expect((await store.set('k-new', 'x')).revision).toBeGreaterThan(revisionOf(40, 0));
  });
});

describe('a secure node', () => {
  const receiveTimeoutMs = 3000;
  const secret = newToken();
  const credentials = {
    roles: [{ name: 'reader', read: [Buffer.from('k').toString('base64')], write: [] }],
    tokens: [{ hash: tokenHash(secret), name: 'app', roles: ['reader'], createdAt: 1, expiresAt: 0 }],
  };
  let cluster: TestCluster;
  let admin: Store;

  beforeAll(async () => {
    const limits = { receiveTimeoutMs, headersTimeoutMs: receiveTimeoutMs, connectionCheckIntervalMs: 100 };
    const secure = await startCluster({ nodes: 1, partitions: 2, secure: true, settings: { limits } });
    cluster = secure;
    admin = connect(secure.nodes[0]?.url ?? '', { tls: { ca: secure.ca }, token: secure.token, timeoutMs: 60_000 });
  });

  afterAll(async () => {
    await admin.close();
    await cluster.close();
  });

  test('restores credentials only on request, and audits the restore', async () => {
    const file = await fileOf(records.slice(0, 3), { credentials });
    const read = async (): Promise<number> =>
      (await cluster.request('GET', '/v1/kv/k000001', { token: secret })).status;
    expect([(await admin.restore(file, { credentials: false })).credentials, await read()]).toEqual(['skipped', 401]);
    await admin.deletePrefix('k');
    expect([(await admin.restore(file, { credentials: true })).credentials, await read()]).toEqual(['restored', 200]);
    await admin.deletePrefix('k');
    const log = (): string => cluster.nodes[0]?.stderr() ?? '';
    await expect.poll(log).toMatch(/"action":"restore".*"outcome":"started"[^]*"action":"restore".*"outcome":"done"/);
    await expect.poll(log).toContain('"action":"token.restore"');
  });

  test('takes no credentials from a restore that was superseded after its last import', async () => {
    const file = await fileOf([], { credentials: { roles: [{ name: 'late', read: [], write: [] }], tokens: [] } });
    async function* superseded(): AsyncGenerator<Buffer> {
      yield file.subarray(0, -1);
      await vi.waitFor(async () => {
        const { partitions } = await admin.status();
        expect(partitions.filter(({ restoring }) => restoring === true)).toHaveLength(2);
      }, patience);
      await admin.abortRestore();
      yield file.subarray(-1);
    }
    await expect(admin.restore(superseded(), { credentials: true })).rejects.toThrow();
    expect(await admin.auth.getRole('late')).toBeUndefined();
  });

  test('takes an upload for longer than the timeout of a request, but not one that stalls', async () => {
    async function* trickle(): AsyncGenerator<Buffer> {
      const parts = 40;
      for (let at = 0; at < parts; at += 1) {
        yield small.subarray(Math.floor((small.length * at) / parts), Math.floor((small.length * (at + 1)) / parts));
        await sleep((1.25 * receiveTimeoutMs) / parts);
      }
    }
    async function* stall(): AsyncGenerator<Buffer> {
      yield small.subarray(0, 5);
      await new Promise(() => undefined);
    }
    const [slow, stalled] = await Promise.allSettled([admin.restore(trickle()), admin.restore(stall())]);
    expect(slow).toMatchObject({ value: { keys: 3 } });
    expect(stalled).toMatchObject({
      reason: { code: 'restore_failed', detail: expect.stringContaining('stalled') as string },
    });
  });
});
