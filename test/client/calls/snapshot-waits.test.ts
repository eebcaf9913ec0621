/** What a reader of changing keys waits for. */
import { beforeEach, expect, it, vi } from 'vitest';
import { outcomeFailure } from '../../../src/server/http/outcome-failure.ts';
import { noInstant } from '../../../src/server/service/snapshots/instant-finder.ts';
import { ok, refusal } from '../support/stub-node.ts';
import { virtualCluster } from '../support/virtual-cluster.ts';
import { settled, useFakeTimersFromZero } from '../support/virtual-network.ts';

beforeEach(useFakeTimersFromZero);

/** The next cut is at `cutAtMs`. Until then, each request is held for a second. */
function countBeside(cutAtMs: number, options?: { timeoutMs: number }) {
  const { store, script } = virtualCluster();
  const { code, headers = [] } = outcomeFailure(noInstant(1), 'read', '');
  const fields = headers.flatMap((name, at) => (at % 2 === 0 ? [[name, headers[at + 1]!] as const] : []));
  const waiting = { ...refusal(code, Object.fromEntries(fields)), afterMs: 1000 };
  script.override = ({ path }) => path.includes('count') && (performance.now() < cutAtMs ? waiting : ok({ count: 7 }));
  return settled(store.count('k', options).catch((error: unknown) => error));
}

it('the default timeout grows while a read waits for a cut, but not without end', async () => {
  expect(await countBeside(12_000)).toBe(7);
  expect(await countBeside(Infinity)).toMatchObject({ code: 'overloaded' });
});

it('a timeout that the program has set does not grow', async () => {
  expect(await countBeside(12_000, { timeoutMs: 5000 })).toMatchObject({ code: 'overloaded' });
});

it('a snapshot is released only after its reads in flight', async () => {
  const { store, script } = virtualCluster();
  const seen = vi.fn();
  script.override = ({ path, text }) => {
    if (text.startsWith('DELETE')) seen(performance.now());
    if (path.includes('count')) return { ...ok({ count: 7 }), afterMs: 500 };
    return path.startsWith('/v1/snapshots') && ok({ snapshot: 'id' });
  };
  const count = async () => {
    await using snapshot = await store.snapshot('k');
    return { counting: snapshot.count() };
  };
  expect(await (await settled(count())).counting).toBe(7);
  expect(seen.mock.lastCall?.[0]).toBeGreaterThan(500);
});
