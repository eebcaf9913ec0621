/** Locks while nodes, holders and waiters are killed, frozen and partitioned. Contenders are separate processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import { Rig } from '../../tools/chaos/rig.ts';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startForFaults, type TestNode } from '../../start-cluster.ts';

const script = fileURLToPath(new URL('../support/lock-worker.js', import.meta.url));
const patience = { timeout: 60_000, interval: 50 };

interface Report {
  readonly type: 'holding' | 'fault' | 'written' | 'fenced' | 'failed';
  readonly token: number;
  readonly atMs: number;
  readonly code: string;
}

let rig: Rig;
let store: Store;
const workers: ReturnType<typeof startWorker>[] = [];
beforeAll(async () => {
  rig = await Rig.start({ nodes: 3, partitions: 3, startCluster: startForFaults });
  store = connect(urls(), { timeoutMs: 30_000 });
});
afterEach(async () => {
  await killWorkers();
  workers.length = 0;
});
afterAll(async () => {
  await store.close();
  await rig.close();
});

test('a fenced counter loses no update, tokens rise, and no key outlives its lease', async () => {
  const [frozen, partitioned, killed] = [1, 2, 3, 4].map(() => addWorker('counter'));
  await progress();

  for (const [worker, fault] of [[frozen!, 'SIGSTOP'] as const, [partitioned!, 'partition'] as const]) {
    worker.tell(fault);
    const { token } = await vi.waitUntil(() => worker.of('fault')[0], patience);
    await progress();
    if (fault === 'SIGSTOP') worker.child.kill('SIGCONT');
    else worker.tell('heal');
    await vi.waitUntil(() => worker.of('fenced').some((report) => report.token === token), patience);
  }
  killed!.tell('SIGKILL');
  await killed!.closed;
  await progress();

  const crashed = await leaderOf('{counter}');
  await rig.kill([crashed]);
  await progress();
  await rig.restart([crashed]);

  const paused = await leaderOf('{counter}');
  paused.pause();
  await progress();
  paused.resume();
  await rig.cluster.waitReady();

  // Clients still reach the isolated leader.
  rig.cutOff(await leaderOf('{counter}'), 'both');
  await progress();
  // The holders die while their leases cannot end everywhere.
  expect(workers.filter(({ child }) => child.exitCode !== null)).toEqual([]);
  await killWorkers();
  rig.links.heal();
  await rig.cluster.waitReady();

  await expect.poll(() => store.leases.list(), patience).toEqual([]);
  await expect.poll(() => entries('leased/'), patience).toEqual([]);
  expect(await entries('locks/')).toEqual([]);

  // Ordered by time, the moments at which a signal said "held" show each token once, and only higher ones after it.
  const moments = reports('holding').toSorted((one, other) => one.atMs - other.atMs);
  const holders = moments.map(({ token }) => token);
  expect(holders).toEqual(holders.toSorted((one, other) => one - other));
  const tokensByWorker = workers.flatMap((worker) => [...new Set(worker.of('holding').map(({ token }) => token))]);
  expect(new Set(tokensByWorker).size).toBe(tokensByWorker.length);

  const turns = (await entries('{counter}/turns/')).map(([key, count]) => ({ token: Number(key), count }));
  turns.sort((one, other) => one.token - other.token);
  expect(turns.map(({ count }) => count)).toEqual(turns.map((_, index) => String(index + 1)));
  expect((await store.get('{counter}/count'))?.text()).toBe(String(turns.length));
  const stored = new Set(turns.map(({ token }) => token));
  expect(reports('written').filter(({ token }) => !stored.has(token))).toEqual([]);
  expect(reports('fenced').filter(({ token }) => stored.has(token))).toEqual([]);
  expect(new Set(reports('written').map(({ token }) => token)).size).toBe(reports('written').length);
});

test('a waiter whose lease has expired is never granted the lock', async () => {
  const waiters = (count: number) =>
    expect.poll(async () => (await store.locks.get('queue')).waiters, patience).toBe(count);
  const held = await store.lock('queue', { ttl: '5m' });
  const frozen = addWorker('queue');
  await waiters(1);
  frozen.child.kill('SIGSTOP');
  // This one keeps its request open, and is not protected by the client's clock.
  const { id } = await store.leases.grant({ ttl: '3s' });
  const unrenewed = rig.cluster.request('POST', '/v1/locks/queue', {
    body: JSON.stringify({ lease: id, wait: '50s' }),
    headers: { 'Content-Type': 'application/json' },
    timeoutMs: 60_000,
    redirectsMax: 2,
  });
  await expect.poll(() => store.leases.get(id), patience).toBeUndefined();
  await waiters(0);
  const next = store.lock('queue', { ttl: '5m' });
  await held.release();
  const { token } = await next;
  expect((await unrenewed).json()).toMatchObject({ code: 'lease_not_found' });

  frozen.child.kill('SIGCONT');
  // It starts over, at the end of the queue.
  await waiters(1);
  await vi.waitUntil(() => frozen.of('failed').some(({ code }) => code === 'lease_lost'), patience);
  expect(frozen.of('holding')).toEqual([]);
  expect((await store.locks.get('queue')).holder?.token).toBe(token);
});

function urls(): string {
  return rig.nodes.map(({ url }) => url).join(',');
}

function startWorker(name: string) {
  const child = spawn(process.execPath, [script, urls(), name], { stdio: ['pipe', 'pipe', 'inherit'] });
  const all: Report[] = [];
  createInterface(child.stdout).on('line', (line) => all.push(JSON.parse(line) as Report));
  return {
    child,
    closed: once(child, 'close'),
    tell: (line: string) => child.stdin.write(`${line}\n`),
    of: (type: Report['type']) => all.filter((report) => report.type === type),
  };
}

function addWorker(name: string) {
  const worker = startWorker(name);
  workers.push(worker);
  return worker;
}

async function killWorkers(): Promise<void> {
  for (const { child } of workers) child.kill('SIGKILL');
  await Promise.all(workers.map(({ closed }) => closed));
}

function reports(type: Report['type']): Report[] {
  return workers.flatMap((worker) => worker.of(type));
}

/** Waits until the lock has changed hands several times. */
async function progress(): Promise<void> {
  const before = reports('written').length;
  await vi.waitUntil(() => reports('written').length >= before + 10, patience);
}

function leaderOf(key: string): Promise<TestNode> {
  return vi.waitUntil(async () => {
    const response = await rig.cluster.request('GET', `/v1/locate/${encodeURIComponent(key)}`);
    return rig.nodes.find(({ nodeId }) => nodeId === (response.json() as { leader: string }).leader);
  }, patience);
}

/** Keys without the prefix, and their values. */
async function entries(prefix: string): Promise<[string, string][]> {
  const found: [string, string][] = [];
  for await (const { keyText, text } of store.namespace(prefix).scan()) found.push([keyText, text()]);
  return found;
}
