/** `flotilla backup` against real processes: the file, the command's behaviour, and consistency under kills and moves. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createReadStream, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import type { ByteSource } from '../../../src/api/backup/decompress.ts';
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { connect, FlotillaError, type Store } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';
import { program, run, start } from '../../cli/program.ts';
import { loadResumed, pauseLoadUntilListening } from '../support/load-pause.ts';

const MiB = 1024 * 1024;
const patience = { timeout: 60_000, interval: 50 };

let cluster: TestCluster;
let store: Store;
let directory: string;

beforeAll(async () => {
  // At this rate, the ballast of some tests makes a backup take about two seconds.
  const settings = { backup: { bytesPerSecondMax: MiB }, placement: { idleStepMs: 100 } };
  cluster = await startCluster({ partitions: 6, settings });
  store = connect(servers(), { timeoutMs: 30_000 });
});
afterAll(async () => {
  await store.close();
  await cluster.close();
});
beforeEach(() => {
  directory = mkdtempSync(join(cluster.dataRoot, 'backups-'));
});

const servers = (): string => cluster.nodes.map(({ url }) => url).join();
const options = () => ({ cwd: directory, environment: { FLOTILLA_SERVER: servers() } });

async function contentOf(source: ByteSource): Promise<Map<string, BackupRecord>> {
  const content = new Map<string, BackupRecord>();
  const onRecords = (records: BackupRecord[]): void => {
    for (const record of records) content.set(Buffer.from(record.key).toString('latin1'), record);
  };
  expect((await readBackup(source, { onRecords })).keys).toBe(content.size);
  return content;
}

function shell(script: string): Promise<{ stdout: string; stderr: string }> {
  const env = { PATH: process.env['PATH'], FLOTILLA_SERVER: servers() };
  const flotilla = `flotilla() { "${process.execPath}" "${program}" "$@"; }`;
  return promisify(execFile)('bash', ['--norc', '-o', 'pipefail', '-ec', `${flotilla}\n${script}`], {
    cwd: directory,
    env,
  });
}

async function metric(node: TestNode, name: string): Promise<number> {
  const text = (await cluster.request('GET', '/metrics', { node })).text();
  return Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1]);
}

async function openBackups(): Promise<number> {
  const counts = await Promise.all(cluster.nodes.map((node) => metric(node, 'flotilla_backups_open')));
  return Math.max(...counts);
}

test('the file has every key with its content type and remaining TTL, and only its owner can read it', async () => {
  const large = randomBytes(MiB);
  await store.set(Buffer.of(0, 255), large);
  await store.set('empty', '', { contentType: 'text/x-é', ttl: '1h' });
  await store.set('expired', 'x', { ttl: '1ms' });
  const startedAt = Date.now();

  const { code, stdout, stderr } = await run(['backup', 'b.gz', '--timeout', '30s'], options());
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toMatch(/^backed up 2 keys \(1\.0 MiB\) of cluster [0-9a-f]{32} as of \S+Z\n$/);
  expect(readdirSync(directory)).toEqual(['b.gz']);
  expect(statSync(join(directory, 'b.gz')).mode & 0o777).toBe(0o600);
  const content = await contentOf(createReadStream(join(directory, 'b.gz')));
  expect(large.equals(content.get('\0\xff')!.value)).toBe(true);
  expect(content.get('empty')).toMatchObject({ value: Buffer.alloc(0), contentType: 'text/x-é' });
  expect(content.get('empty')!.ttlMs).toSatisfy((ms: number) => ms > 3_000_000 && ms < 3_600_000);
  for (const node of cluster.nodes) {
    const succeededAt = async () => 1000 * (await metric(node, 'flotilla_backup_last_success_timestamp_seconds'));
    await expect.poll(succeededAt, patience).toBeGreaterThan(startedAt);
  }
  await store.delete(Buffer.of(0, 255));
});

test('pipes, curl and gzip work, and --verify refuses a corrupt file', async () => {
  const { stdout, stderr } = await shell(`
    flotilla backup - --timeout 30s | tee piped.gz | flotilla backup --verify - --json
    curl -fsS -H 'Flotilla-Timeout-Ms: 30000' ${cluster.nodes[1]!.url}/v1/backup | gzip -t
    head -c -1 piped.gz > short.gz
    flotilla backup --verify short.gz || echo $?
    gzip -dc piped.gz | sed 's/"ttlMs":3/"ttlMs":4/' | flotilla backup --verify - || echo $?
    flotilla backup --verify missing.gz || echo $?
    flotilla backup missing/b.gz || echo $?`);
  const [summary, ...codes] = stdout.trim().split('\n');
  expect(JSON.parse(summary!)).toMatchObject({ file: '-', keys: 1, generation: 1 });
  expect(codes).toEqual(['1', '1', '1', '1']);
  expect(stderr.trim().split('\n')).toEqual([
    expect.stringMatching(/^backed up 1 key /),
    'flotilla: short.gz: The backup is incomplete: its end is missing. Copy or take it again.',
    'flotilla: standard input: The backup is corrupt or was altered: its SHA-256 checksum does not match. Use another copy.',
    'flotilla: cannot read missing.gz: no such file or directory',
    'flotilla: cannot write missing/b.gz: no such file or directory',
  ]);
});

/** Starts the command, and resolves once it has received some of the data. */
async function startDownload() {
  const running = start(['backup', 'b.gz', '--timeout', '30s'], options());
  const sizeOf = (name: string): number => statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  const hasBegun = (): boolean => readdirSync(directory).some((name) => name.endsWith('.partial') && sizeOf(name) > 0);
  await expect.poll(hasBegun, { ...patience, interval: 5 }).toBe(true);
  return running;
}

test('an interrupted command keeps the previous file, and the nodes release their snapshots', async () => {
  await Promise.all(Array.from({ length: 64 }, (_, at) => store.set(`ballast/${at}`, randomBytes(MiB / 20))));
  writeFileSync(join(directory, 'b.gz'), 'previous');
  const running = await startDownload();
  running.child.kill('SIGINT');
  expect((await running.finished).code).not.toBe(0);
  expect(readdirSync(directory)).toEqual(['b.gz']);
  expect(readFileSync(join(directory, 'b.gz'), 'utf8')).toBe('previous');
  await expect.poll(openBackups, patience).toBe(0);
});

test('the command starts over when the serving node dies', async () => {
  const begun = (node: TestNode): number => node.stderr().split('"outcome":"started"').length;
  const before = cluster.nodes.map(begun);
  const running = await startDownload();
  const serving = await vi.waitUntil(() => cluster.nodes.find((node, at) => begun(node) > before[at]!), patience);
  await serving.kill();
  const { code, stderr } = await running.finished;
  expect(stderr).toContain('attempt 1 of 3 failed');
  expect(code, stderr).toBe(0);
  expect((await contentOf(createReadStream(join(directory, 'b.gz')))).size).toBe(65);
  expect(readdirSync(directory)).toEqual(['b.gz']);
  await serving.restart();
  await store.deletePrefix('ballast/');
});

test('under kills and moves, every backup holds a prefix of a sequence of writes or fails cleanly', async () => {
  const state = { acknowledged: 0, complete: 0, running: true };
  const writing = (async () => {
    while (state.running) {
      await loadResumed();
      // Each key has one value, so repeating a write of unknown outcome is harmless.
      const written = await store.set(`sequence/${state.acknowledged}`, 'x').catch(() => undefined);
      if (written !== undefined) state.acknowledged += 1;
    }
  })();
  const backingUp = (async () => {
    while (state.running) {
      await loadResumed();
      const least = state.acknowledged;
      const content = await contentOf(store.backup({ maxPauseMs: 1000 })).catch((error: unknown) => {
        if (!(error instanceof FlotillaError && error.retryable)) throw error;
      });
      if (content === undefined) continue;
      const numbers = [...content.keys()].flatMap((key) => /^sequence\/(\d+)$/.exec(key)?.[1] ?? []).map(Number);
      expect(numbers.toSorted((one, other) => one - other)).toEqual(numbers.map((_, at) => at));
      expect(numbers.length).toBeGreaterThanOrEqual(least);
      state.complete += 1;
      await sleep(20);
    }
  })();
  const progress = async (): Promise<void> => {
    const { acknowledged, complete } = state;
    const hasProgressed = (): boolean => state.acknowledged > acknowledged + 20 && state.complete > complete + 3;
    await expect.poll(hasProgressed, patience).toBe(true);
  };
  const faults = (async () => {
    await progress();
    const joined = cluster.addNode().then(() => undefined);
    const added = await vi.waitUntil(() => cluster.nodes[3], patience);
    await pauseLoadUntilListening(added, joined);
    await progress();
    const victim = await cluster.mostLeading();
    await victim.kill();
    await progress();
    await pauseLoadUntilListening(victim, victim.restart());
    const replicas = async () => (await store.status()).nodes.find(({ nodeId }) => nodeId === added.nodeId)?.replicas;
    await expect.poll(replicas, { interval: 250 }).toBeGreaterThanOrEqual(3);
    await progress();
  })().finally(() => (state.running = false));
  await Promise.all([writing, backingUp, faults]);
});
