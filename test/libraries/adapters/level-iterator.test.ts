/** An iterator of `flotilla/level` whose scan fails on the way. */
import { expect, it, onTestFinished } from 'vitest';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import type { Store } from '../../../src/client/connect.ts';
import { failure } from './simulated-store.ts';

/** Has the keys `a`, `b` and `c`. Its first scan fails when it reaches `failingKey`. */
function databaseFailingAt(failingKey: string): FlotillaLevel {
  let hasFailed = false;
  async function* scan({ start }: { start: Buffer }) {
    for (const name of 'abc') {
      const key = Buffer.from(`level/{db}/${name}`);
      if (name === failingKey && !hasFailed) {
        hasFailed = true;
        throw failure('unreachable');
      }
      if (key.compare(start) >= 0) yield { key };
    }
  }
  const store = { scan, get: async () => undefined, txn: async () => undefined };
  const db = new FlotillaLevel(store as unknown as Store, { namespace: 'db' });
  onTestFinished(() => db.close());
  return db;
}

it('reports the failure, and the next read continues instead of ending the range', async () => {
  const keys = databaseFailingAt('b').keys();
  expect(await keys.next()).toBe('a');
  await expect(keys.next()).rejects.toMatchObject({ cause: { code: 'unreachable' } });
  expect(await keys.all()).toEqual(['b', 'c']);
});

it('returns the entries that it read before the failure, and skips none', async () => {
  const keys = databaseFailingAt('c').keys();
  expect(await keys.nextv(10)).toEqual(['a', 'b']);
  expect(await keys.nextv(10)).toEqual(['c']);
});
