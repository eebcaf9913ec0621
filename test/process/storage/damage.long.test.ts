/**
 * A node with corrupt files either serves correct data, or reports the corruption, quarantines its directory and is
 * rebuilt from its peers, which keep serving. No client gets a wrong value, and the node then votes in its groups
 * again.
 */
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { endOfFrames } from '../../../src/storage/wal/frames.ts';
import { parseSegmentName } from '../../../src/storage/wal/segment.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const keys = Array.from({ length: 90 }, (_, index) => `key-${index}`);
const valueOf = (key: string): string => `${key} `.repeat(80);

const { setAsideMax } = defaults.storage;
const electionMsMax = 60_000;

let cluster: TestCluster;
let victim: TestNode;
let pristine: string;

beforeAll(async () => {
  cluster = await startCluster({ partitions: 3, settings: { placement: { idleStepMs: 100 } }, failover: true });
  // Few enough at a time that a node admits them all, however slow its disk is.
  const putsAtOnce = 30;
  for (let from = 0; from < keys.length; from += putsAtOnce) {
    const some = keys.slice(from, from + putsAtOnce);
    const puts = some.map((key) => cluster.request('PUT', `/v1/kv/${key}?route=forward`, { body: valueOf(key) }));
    for (const answer of await Promise.all(puts)) expect(answer.status, answer.text()).toBe(201);
  }
  victim = cluster.nodes[2] as TestNode;
  pristine = join(cluster.dataRoot, 'pristine');
  await stopVictim();
});
// Directories that a failed test left in quarantine must not affect the next one.
afterEach(() => {
  for (const name of setAside()) rmSync(join(cluster.dataRoot, name), { recursive: true });
});
afterAll(() => cluster.close());

test('the end of the log is missing', async () => {
  restorePristine();
  const { file, batches } = newestSegment();
  truncateSync(file, Math.floor(batches * 0.7));
  // Acknowledged batches are lost, so this corruption must be detected.
  expect(await startsWellOrIsRebuilt(/batches end at \d+, but \d+ was acknowledged/)).toBe('rebuilt');
});

test('the identity is corrupt', async () => {
  restorePristine();
  const identity = join(victim.dataDir, 'identity.json');
  flipBit(identity, Math.floor(statSync(identity).size / 2));
  expect(await startsWellOrIsRebuilt(/identity\.json is corrupt/)).toBe('rebuilt');
});

test('an intact node starts, and is rebuilt without a restart when a table is corrupted while it runs', async () => {
  restorePristine();
  // This start also flushes its state to a table.
  expect(await startsWellOrIsRebuilt(/never/)).toBe('started');
  await victim.restart();
  await cluster.waitReady();
  const { pid } = victim;
  const state = join(victim.dataDir, 'state');
  const tables = readdirSync(state).filter((name) => name.endsWith('.ldb'));
  expect(tables).not.toEqual([]);
  for (const table of tables) {
    const { size } = statSync(join(state, table));
    for (let at = 0; at < size - 4096; at += 64) flipBit(join(state, table), at);
  }
  const logged = victim.stderr().length;
  let abortedTimes = 0;
  // Reads from the node's own replicas.
  await vi.waitUntil(
    async () => {
      // A LevelDB assertion may abort the process on such a table. The next start then detects the corruption.
      if (victim.state === 'exited') {
        expect(['SIGABRT', 'SIGBUS', 'SIGSEGV']).toContain((await victim.exited())?.signal);
        abortedTimes += 1;
        await victim.restart();
      }
      const stale = keys.map((key) =>
        cluster.request('GET', `/v1/kv/${key}?consistency=stale`, { node: victim }).catch(() => undefined),
      );
      for (const [index, answer] of (await Promise.all(stale)).entries()) {
        if (answer?.status === 200) expect(answer.text()).toBe(valueOf(keys[index] ?? ''));
      }
      return victim.stderr().slice(logged).includes('quarantined the corrupt data directory');
    },
    { timeout: 60_000, interval: 100 },
  );
  await isWholeAgain(logged);
  if (abortedTimes === 0) expect(victim.pid).toBe(pid);
  await stopVictim();
});

test('a node stops rebuilding on a disk that corrupts one directory after another', async () => {
  for (let at = 1; at <= setAsideMax; at += 1) mkdirSync(`${victim.dataDir}.damaged-2026-12-0${at}T18-00-00.000Z`);
  restorePristine();
  rmSync(join(victim.dataDir, 'identity.json'));
  await expect(victim.restart()).rejects.toThrow(
    /identity\.json is missing.*quarantined directories exist \(storage.setAsideMax\): check the disk/,
  );
  expect(existsSync(join(victim.dataDir, 'state', 'CURRENT'))).toBe(true);
});

async function startsWellOrIsRebuilt(reason: RegExp): Promise<'started' | 'rebuilt'> {
  const logged = victim.stderr().length;
  await victim.restart();
  await servesEverything(cluster.nodes);
  const isRebuilt = victim.stderr().slice(logged).includes('quarantined the');
  if (isRebuilt) {
    expect(victim.stderr().slice(logged)).toMatch(reason);
    await isWholeAgain(logged);
  }
  await cluster.waitReady();
  // With another node frozen, every quorum needs this one, and it leads the partitions that need its log.
  const other = cluster.nodes[0] as TestNode;
  other.pause();
  try {
    await cluster.waitReady();
    await servesEverything([victim]);
  } finally {
    other.resume();
  }
  await cluster.waitReady();
  await stopVictim();
  return isRebuilt ? 'rebuilt' : 'started';
}

/** Waits until the node has logged its rebuild and is ready, and deletes the quarantined directory. */
async function isWholeAgain(logged: number): Promise<void> {
  const says = (): string => victim.stderr().slice(logged);
  await vi.waitUntil(() => says().includes('rebuild complete: '), { timeout: 60_000, interval: 50 });
  await cluster.waitReady();
  const aside = setAside();
  expect(aside).toHaveLength(1);
  expect(says()).toContain(aside[0]);
  rmSync(join(cluster.dataRoot, aside[0] ?? ''), { recursive: true });
}

function setAside(): readonly string[] {
  return readdirSync(cluster.dataRoot).filter((name) => name.startsWith(`${basename(victim.dataDir)}.damaged-`));
}

async function servesEverything(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) {
    expect(await Promise.all(keys.map((key) => get(key, node)))).toEqual(keys.map(valueOf));
  }
}

/** Retries while there is no leader, as clients do. On a busy machine an election can outlast the node's wait. */
async function get(key: string, node: TestNode): Promise<string> {
  const until = performance.now() + electionMsMax;
  for (;;) {
    const answer = await cluster.request('GET', `/v1/kv/${key}?route=forward`, { node });
    if (answer.status !== 503 || performance.now() > until) return answer.text();
  }
}

/** Also copies its directory. An older copy would be a different fault: a node that has lost acknowledged data. */
async function stopVictim(): Promise<void> {
  await victim.kill('SIGTERM');
  rmSync(pristine, { recursive: true, force: true });
  cpSync(victim.dataDir, pristine, { recursive: true });
}

function restorePristine(): void {
  rmSync(victim.dataDir, { recursive: true });
  cpSync(pristine, victim.dataDir, { recursive: true });
}

/** The log segment that was written last, and the number of its bytes that hold batches. */
function newestSegment(): { readonly file: string; readonly batches: number } {
  const directory = join(victim.dataDir, 'log');
  for (const name of readdirSync(directory).toSorted().toReversed()) {
    const file = join(directory, name);
    const batches = endOfFrames(readFileSync(file), parseSegmentName(name)?.salt ?? 0);
    if (batches > 0) return { file, batches };
  }
  throw new Error(`${directory} holds nothing`);
}

function flipBit(file: string, at: number): void {
  const descriptor = openSync(file, 'r+');
  const byte = Buffer.alloc(1);
  readSync(descriptor, byte, 0, 1, at);
  byte[0] = (byte[0] ?? 0) ^ 0x10;
  writeSync(descriptor, byte, 0, 1, at);
  closeSync(descriptor);
}
