/** The client in an application's tests that fake the timers, against a real node. */
import { on } from 'node:events';
import { mock } from 'node:test';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import type { MirrorChange } from '../../../src/client/connect.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

/** Only the built client has the real timers. */
const built = (await import(
  new URL('../../../dist/lib/index.js', import.meta.url).href
)) as typeof import('../../../src/client/connect.ts');

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 4 });
});
afterAll(() => cluster.close());

it.each([
  ['node:test', () => mock.timers.enable(), (ms: number) => mock.timers.tick(ms), () => mock.timers.reset()],
  ['Vitest', () => vi.useFakeTimers(), (ms: number) => vi.advanceTimersByTime(ms), () => vi.useRealTimers()],
])('the client keeps real time under the fake timers of %s', async (name, enable, advance, reset) => {
  const client = built.connect(cluster.nodes[0]!.url, { timeoutMs: 30_000 }).namespace(`${name}/`);
  onTestFinished(() => {
    reset();
    return client.close();
  });
  enable();
  for (let n = 0; n < 40; n += 1) await client.set('k', String(n));
  // Conflicts wait for their turn, and a jump of the clock must time out none of the calls.
  const updates = Array.from({ length: 5 }, () => client.update('k', (entry) => String(Number(entry?.text()) + 1)));
  const burst = Array.from({ length: 100 }, (_, n) => client.set(`burst/${n}`, 'v'));
  advance(3_600_000);
  await Promise.all([...updates, ...burst]);
  expect((await client.get('k'))?.text()).toBe('44');
  // This lease expires later than the lock would without its renewals.
  const lock = await client.lock('lock', { ttl: '5s' });
  await using mirror = await client.mirror('clock');
  await client.set('clock', '', { lease: await client.leases.grant({ ttl: '6s' }) });
  for await (const [{ entry }] of on(mirror, 'change') as AsyncIterable<[MirrorChange]>) if (entry === undefined) break;
  expect(lock.signal.aborted).toBe(false);
});
