/** Increments through the client count exactly once while leaders are killed. */
import { expect, test, vi } from 'vitest';
import { connect, FlotillaError, type Store } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';

const total = 2000;
const callers = 32;
const killEvery = 600;

/** Follows the documented advice: after an error, repeat the call with its idempotency key. */
async function incrementOnce(store: Store, idempotencyKey?: string): Promise<string> {
  try {
    return (await store.increment('count', idempotencyKey === undefined ? {} : { idempotencyKey })).value;
  } catch (error) {
    if (!(error instanceof FlotillaError) || (error.outcome === 'not_applied' && !error.retryable)) throw error;
    return incrementOnce(store, error.idempotencyKey);
  }
}

test('2,000 increments from 32 callers give exactly 2,000', async () => {
  const cluster = await startCluster({ partitions: 1 });
  const store = connect(cluster.nodes.map((node) => node.url));
  try {
    const values: number[] = [];
    let started = 0;
    let restarted = Promise.resolve();
    let killed = 0;
    /** The other callers keep going, so each kill interrupts increments in flight. */
    const killLeader = async (): Promise<void> => {
      const leader = await vi.waitUntil(() => cluster.leaderOf(1), 60_000);
      await leader.kill();
      killed += 1;
      await leader.restart();
      await cluster.waitReady();
    };
    const call = async (): Promise<void> => {
      while (started < total) {
        started += 1;
        if (started % killEvery === 0) restarted = restarted.then(killLeader);
        // Waiting for the last restart keeps the load from finishing before the kills.
        else if (started % killEvery > killEvery / 2) await restarted;
        values.push(Number(await incrementOnce(store)));
      }
    };
    await Promise.all(Array.from({ length: callers }, call));
    await restarted;

    expect(killed).toBe(3);
    expect((await store.get('count'))?.text()).toBe(String(total));
    expect(values.toSorted((a, b) => a - b)).toEqual(Array.from({ length: total }, (_, n) => n + 1));
  } finally {
    await store.close();
    await cluster.close();
  }
});
