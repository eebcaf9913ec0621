/** Three nodes that are joined by hand, with default settings, across an upgrade and a rollback. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../src/client/connect.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { start, type Running } from '../cli/program.ts';
import { workingTree } from './support/builds.js';
import { useRelease } from './support/upgrade.ts';

const release = useRelease();
const patience = { timeout: 120_000, interval: 250 };
const keys = Array.from({ length: 60 }, (_, at) => `key-${at}`);

async function openSite() {
  const cwd = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const ports = await freePorts(6);
  const running = new Map<number, Running>();
  const stop = async (n: number, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> => {
    running.get(n)?.child.kill(signal);
    await running.get(n)?.finished;
  };
  const store = connect(`127.0.0.1:${ports[0]}`, { timeoutMs: 60_000 });
  onTestFinished(async () => {
    await store.close();
    await Promise.all([1, 2, 3].map((n) => stop(n, 'SIGKILL')));
    rmSync(cwd, { recursive: true });
  });
  const run = async (n: number, build: string): Promise<void> => {
    await stop(n);
    const own = ['--node-id', `n${n}`, '--port', `${ports[n - 1]}`, '--peer-port', `${ports[n + 2]}`];
    const words = ['start', ...own, ...(n === 1 ? [] : ['--join', `127.0.0.1:${ports[0]}`])];
    running.set(n, start(words, { cwd, script: join(build, 'dist/flotilla.js') }));
    await running.get(n)!.prints(/^ready /);
  };
  return { store, run, stop };
}

async function replicationOf(store: Store): Promise<unknown> {
  return (await store.status()).replication;
}

test('a store of this version gets three copies at the third node, even after a rollback in between', async () => {
  const { store, run, stop } = await openSite();
  await run(1, workingTree);
  await Promise.all(keys.map((key) => store.set(key, 'value')));
  await run(1, release);
  expect(await store.count('key-')).toBe(keys.length);
  for (const n of [1, 2, 3]) await run(n, workingTree);
  await expect.poll(() => replicationOf(store), patience).toEqual({ target: 3, achieved: 3, pending: 0 });

  for (const n of [1, 2]) await run(n, release);
  await stop(3, 'SIGKILL');
  expect(await store.count('key-')).toBe(keys.length);
  expect(await replicationOf(store)).toMatchObject({ target: 3 });
  expect(await store.cluster.partitioning()).toMatchObject({ count: 1, auto: true });
}, 400_000);

test('a store of the release keeps its factor and its partitions, also when it grows after the upgrade', async () => {
  const { store, run } = await openSite();
  await run(1, release);
  for (const n of [1, 2, 3]) await run(n, workingTree);
  // The controller would raise the factor before it balances.
  await vi.waitUntil(async () => (await store.status()).nodes.every(({ replicas }) => replicas > 0), patience);
  expect(await replicationOf(store)).toMatchObject({ target: 1 });
  expect(await store.cluster.partitioning()).toMatchObject({ count: 12, auto: false });
}, 400_000);
