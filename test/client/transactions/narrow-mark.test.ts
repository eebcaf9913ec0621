/** The client's narrowing of a mark agrees with the server's format. */
import { expect, test, vi } from 'vitest';
import type { KeyRange } from '../../../src/client/keys/key-range.ts';
import { KeySpace } from '../../../src/client/keys/key-space.ts';
import type { FetchedPage } from '../../../src/client/keys/scan.ts';
import { narrowMark } from '../../../src/client/transactions/narrow-mark.ts';
import { TransactionScans } from '../../../src/client/transactions/range-reads.ts';
import { WriteBuffer } from '../../../src/client/transactions/write-buffer.ts';
import { formatMark } from '../../../src/server/service/scan/mark.ts';

type Bounds = readonly [from: string, to?: string];

function markOf([from, to]: Bounds, partitions?: readonly number[]): string {
  const bounds = { from: Buffer.from(from), to: to === undefined ? undefined : Buffer.from(to) };
  const positions = [{ generation: 1, index: 300, expiresAt: 5000 }];
  return formatMark({ ...bounds, cluster: 7, positions, ...(partitions && { partitions }) });
}

test.each<[Bounds, KeyRange, Bounds | undefined]>([
  [['b', 'e'], { end: 'cc' }, ['b', 'cc']],
  [['b', 'e'], { start: 'cc' }, ['cc', 'e']],
  [['b', 'e'], { start: 'a', end: 'f' }, ['b', 'e']],
  [[''], { end: 'c' }, ['', 'c']],
  [[''], { start: 'c' }, ['c']],
  [['{t}', '{t~'], { prefix: '{t}', end: '{t}c' }, ['{t}', '{t}c']],
  [['a{t}', 'b'], { prefix: 'a', end: 'a{t}c' }, undefined],
  [['b', 'e'], { end: 'b' }, undefined],
])('%j within %j is %j', (whole, part, expected) => {
  for (const partitions of [undefined, [9]]) {
    expect(narrowMark(markOf(whole, partitions), part)).toBe(expected && markOf(expected, partitions));
  }
});

test('a mark of an unknown version, or with truncated bounds, is left to the node', () => {
  const bytes = Buffer.from(markOf(['b', 'e']), 'base64url');
  const truncated = Array.from({ length: 12 }, (_, length) => bytes.subarray(0, length));
  for (const mark of [Buffer.from(bytes.with(0, 3)), ...truncated]) {
    expect(narrowMark(mark.toString('base64url'), { end: 'c' })).toBeUndefined();
  }
});

test('a scan that stops early makes no second request', async () => {
  const items = ['a', 'b'].map((key) => ({ key: Buffer.from(key) }));
  const fetch = vi.fn(() => Promise.resolve({ items, mark: markOf(['n/\0', 'n0']) } as unknown as FetchedPage));
  const keys = KeySpace.root.child('n/');
  const reads = new TransactionScans({
    pages: { count: 0 },
    keys,
    buffer: new WriteBuffer(),
    fetch,
    checkOpen: () => undefined,
    waitForEventLoopTurn: () => Promise.resolve(),
  });
  await reads.scan({}).next();
  expect(await reads.end()).toMatchObject([{ marks: [markOf(['n/\0', 'n/a\0'])] }]);
  expect(fetch).toHaveBeenCalledOnce();
});

const read = { key: 'a', etag: '"1-1"' };

test.each([
  ['is unchanged', { items: [read] }, 'second'],
  ['has a new version', { items: [{ ...read, etag: '"1-2"' }] }, 'first'],
  ['has a new expiry time', { items: [{ ...read, expiresAt: new Date(5000) }] }, 'first'],
  ['has lost its key', { items: [] }, 'first'],
  ['has another key in its place', { items: [{ ...read, key: 'A' }] }, 'first'],
  ['has more keys than it had', { items: [read], cursor: 'next' }, 'first'],
])('a part that is read again takes the new mark only if nothing has changed: it %s', async (_, again, mark) => {
  // The client cannot take the expiry time of the unread key out of the first mark.
  const first = { items: [read, { key: 'b', expiresAt: new Date(5000) }], mark: 'first' };
  const fetch = vi
    .fn()
    .mockResolvedValueOnce(first)
    .mockResolvedValueOnce({ ...again, mark: 'second' });
  const reads = new TransactionScans({
    pages: { count: 0 },
    keys: KeySpace.root,
    buffer: new WriteBuffer(),
    fetch,
    checkOpen: () => undefined,
    waitForEventLoopTurn: () => Promise.resolve(),
  });
  await reads.scan({}).next();
  expect(await reads.end()).toMatchObject([{ marks: [mark] }]);
});

test.each([
  ['none', ['first', 'again']],
  ['b', ['first', 'second']],
  ['c', ['first', 'second']],
])('only the last page is read again, and all its passed keys are compared: %s changes', async (changed, marks) => {
  const items = (...keys: string[]) => keys.map((key) => ({ ...read, key }));
  const again = items('b', 'c').map((item) => (item.key === changed ? { ...item, etag: '"1-2"' } : item));
  const fetch = vi
    .fn()
    .mockResolvedValueOnce({ items: items('a'), cursor: 'next', mark: 'first' })
    .mockResolvedValueOnce({ items: [...items('b', 'c'), { key: 'd', expiresAt: new Date(5000) }], mark: 'second' })
    .mockResolvedValueOnce({ items: again, mark: 'again' });
  const keys = KeySpace.root;
  const reads = new TransactionScans({
    pages: { count: 0 },
    keys,
    buffer: new WriteBuffer(),
    fetch,
    checkOpen: () => undefined,
    waitForEventLoopTurn: () => Promise.resolve(),
  });
  for await (const { key } of reads.scan({})) if (String(key) === 'c') break;
  expect(await reads.end()).toMatchObject([{ marks }]);
  // The new mark begins where the first page ended, and not at the first key of its own.
  expect(fetch.mock.lastCall?.[1]).toMatchObject({ start: Buffer.from('a\0'), end: Buffer.from('c\0') });
});
