/** The background work of a store with many locks, on virtual time. */
import { beforeEach, expect, it, vi } from 'vitest';
import { ok } from '../support/stub-node.ts';
import { virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

/** Takes the locks one after another. A revocation takes a second. */
async function holding(count: number) {
  const { store, script, takeCalls } = virtualCluster({ roundTripsMs: [10], connectionsPerNode: 4 });
  let leases = 0;
  script.override = ({ path, text }) => {
    if (text.startsWith('DELETE')) return { afterMs: 1000 };
    if (path === '/v1/leases') return ok({ id: `1-${(leases += 1)}`, ttlMs: 10_000 });
    if (path.startsWith('/v1/locks/')) return ok({ token: 7, key: path });
    return path.startsWith('/v1/kv') && ok({}, { 'Flotilla-Revision': '7' });
  };
  for (let n = 0; n < count; n += 1) await settled(store.lock(String(n)));
  return { store, takeCalls };
}

it('locks that were taken at different times check their keys together', async () => {
  const { store, takeCalls } = await holding(40);
  await vi.advanceTimersByTimeAsync(10_000);
  takeCalls();
  await vi.advanceTimersByTimeAsync(3400);
  expect(takeCalls().map(({ path }) => path)).toEqual(['/v1/leases/keepalive', '/v1/batches']);
  await settled(store.close());
});

it('close revokes every lease, although that takes longer than the timeout of one revocation', async () => {
  const { store, takeCalls } = await holding(40);
  await settled(store.close());
  expect(takeCalls().filter(({ text }) => text.startsWith('DELETE /v1/leases/'))).toHaveLength(40);
});
