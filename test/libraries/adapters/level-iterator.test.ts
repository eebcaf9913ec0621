/** An iterator of `flotilla/level` whose reads are slow, or fail on the way. */
import { expect, it, onTestFinished } from 'vitest';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import type { Store } from '../../../src/client/connect.ts';
import { failure } from './simulated-store.ts';

const itemOf = (name: string) => ({ key: Buffer.from(`level/{db}/${name}`) });

function databaseOn(calls: object): FlotillaLevel {
  const store = { get: async () => undefined, set: async () => undefined, txn: async () => undefined, ...calls };
  const db = new FlotillaLevel(store as unknown as Store, { namespace: 'db' });
  onTestFinished(() => db.close());
  return db;
}

/** Has the keys `a`, `b` and `c`, and a first page of only `a`. Its first read of `failingKey` fails. */
function databaseFailingAt(failingKey: string): FlotillaLevel {
  let hasFailed = false;
  function read(name: string) {
    if (name !== failingKey || hasFailed) return itemOf(name);
    hasFailed = true;
    throw failure('unreachable');
  }
  async function* scan({ start }: { start: Buffer }) {
    for (const name of 'abc') if (itemOf(name).key.compare(start) >= 0) yield read(name);
  }
  return databaseOn({ scan, page: async () => ({ entries: [read('a')], cursor: 'more' }) });
}

const unreachable = { cause: { code: 'unreachable' } };

it('reports the failure, and the next read continues instead of ending the range', async () => {
  const keys = databaseFailingAt('b').keys();
  expect(await keys.next()).toBe('a');
  await expect(keys.next()).rejects.toMatchObject(unreachable);
  expect(await keys.all()).toEqual(['b', 'c']);
});

it('returns the entries that it read before the failure, and skips none', async () => {
  const keys = databaseFailingAt('c').keys();
  expect(await keys.nextv(10)).toEqual(['a', 'b']);
  expect(await keys.nextv(10)).toEqual(['c']);
});

it('reads its first page again after a failure', async () => {
  const keys = databaseFailingAt('a').keys();
  await expect(keys.next()).rejects.toMatchObject(unreachable);
  expect(await keys.all()).toEqual(['a', 'b', 'c']);
});

it('keeps failing if a new first page would show a write that was made after its creation', async () => {
  const db = databaseFailingAt('a');
  const keys = db.keys();
  await db.put('d', 'v');
  await expect(keys.next()).rejects.toMatchObject(unreachable);
  await expect(keys.next()).rejects.toMatchObject(unreachable);
});

it('delays later writes until it has its first page, and they keep the bytes that they were called with', async () => {
  const page = Promise.withResolvers();
  const sent: string[] = [];
  const set = async (key: Buffer, value: Buffer) => sent.push([key, value].join(' '));
  const db = databaseOn({
    page: () => page.promise,
    set,
    txn: ({ then }: { then: { key: Buffer; value: Buffer }[] }) => set(then[0]!.key, then[0]!.value),
  });
  await db.open();
  db.keys();
  const bytes = Buffer.from('x');
  const options = { keyEncoding: 'buffer', valueEncoding: 'buffer' };
  const writes = [db.put(bytes, bytes, options), db.batch([{ type: 'put', key: bytes, value: bytes }], options)];
  bytes.fill('y');
  await db.get('x');
  const sentBefore = [...sent];
  page.resolve({ entries: [] });
  await Promise.all(writes);
  expect([sentBefore, sent]).toEqual([[], ['level/{db}/x x', 'level/{db}/x x']]);
});
