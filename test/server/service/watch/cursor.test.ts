/** Watch cursors survive a round trip, and any other text is refused. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  formatCursor,
  nameOf,
  parseCursor,
  type Positions,
  type WatchCursor,
  type WatchPosition,
  type WatchTarget,
} from '../../../../src/server/service/watch/cursor.ts';
import { isListingCursor } from '../../../../src/api/watch-cursor.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';

const orders: WatchTarget = { type: 'prefix', bytes: Buffer.from('orders/') };

function positionsOf(...list: (readonly [number, WatchPosition])[]): Positions {
  return new Map(list.map(([id, position]) => [id as PartitionId, position]));
}

const cluster = 7;
const of = (positions: Positions): WatchCursor => ({ cluster, positions });

const target: fc.Arbitrary<WatchTarget> = fc.record({
  type: fc.constantFrom('prefix', 'key'),
  bytes: fc.uint8Array({ maxLength: 20 }),
});
const number = fc.oneof(fc.maxSafeNat(), fc.nat(300), fc.constantFrom(127, 128, 2 ** 32, 2 ** 49, 2 ** 53 - 1));
const positions = fc
  .uniqueArray(fc.tuple(fc.nat(4095), fc.record({ generation: number, index: number, done: number })), {
    selector: ([id]) => id,
    maxLength: 8,
  })
  .map((list) => positionsOf(...list));

/** A cursor of `orders` with these bytes after its digest. */
function cursorWith(...bytes: number[]): string {
  return Buffer.from([1, ...nameOf(orders), cluster, ...bytes]).toString('base64url');
}

describe('a cursor of whole transactions', () => {
  const place = fc.record({ generation: fc.nat(3), index: fc.nat(), done: fc.nat(3) });
  const distances = fc.uniqueArray(fc.integer({ min: 1, max: 1000 }));
  const places = fc.uniqueArray(fc.tuple(fc.nat(4095), place, distances), { selector: ([id]) => id });

  test('survives a round trip', async () => {
    await fc.assert(
      fc.property(places, fc.boolean(), (list, isSyncDue) => {
        const sent = list.filter(([, , after]) => after.length > 0);
        const overtaking = new Map(
          sent.map(([id, { index }, after]) => [id as PartitionId, new Set(after.map((one) => index + one))]),
        );
        const cursor = { ...of(positionsOf(...list.map(([id, at]) => [id, at] as const))), overtaking, isSyncDue };
        const text = formatCursor(nameOf(orders), cursor);
        expect([parseCursor(orders, text), isListingCursor(text)]).toEqual([cursor, isSyncDue]);
      }),
    );
  });

  test.each([[[]], [[cluster, 1, 1, 5, 0]], [[cluster, 1, 1, 5, 0, 2, 1]]])(
    'is refused if it ends after %j',
    (numbers) => {
      expect(parseCursor(orders, Buffer.from([3, ...nameOf(orders), ...numbers]).toString('base64url'))).toBe(
        'malformed',
      );
    },
  );
});

describe('a cursor', () => {
  test('survives a round trip', async () => {
    await fc.assert(
      fc.property(target, positions, (watched, places) => {
        expect(parseCursor(watched, formatCursor(nameOf(watched), of(places)))).toEqual(of(places));
      }),
    );
  });

  // Clients keep cursors across upgrades, so these must stay readable.
  test('has a fixed encoding', () => {
    const places = positionsOf(
      [1, { generation: 1, index: 5, done: 0 }],
      [300, { generation: 2, index: 2 ** 53 - 1, done: 3 }],
    );
    const cursor = 'AcDT8fwu8QurBwEBBQCsAgL_________DwM';
    expect(formatCursor(nameOf(orders), of(places))).toBe(cursor);
    expect(parseCursor(orders, cursor)).toEqual(of(places));
  });

  test.each([
    [0, [0x00]],
    [127, [0x7f]],
    [128, [0x80, 0x01]],
    [2 ** 53 - 1, [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f]],
  ])('encodes the number %d as fixed bytes', (index, bytes) => {
    const places = positionsOf([1, { generation: 1, index, done: 0 }]);
    expect(formatCursor(nameOf(orders), of(places))).toBe(cursorWith(1, 1, ...bytes, 0));
    expect(parseCursor(orders, cursorWith(1, 1, ...bytes, 0))).toEqual(of(places));
  });

  test('is valid only for its own target', async () => {
    await fc.assert(
      fc.property(target, target, positions, (one, other, places) => {
        fc.pre(one.type !== other.type || Buffer.compare(one.bytes, other.bytes) !== 0);
        expect(parseCursor(other, formatCursor(nameOf(one), of(places)))).toBe('of_another');
      }),
    );
  });
});

describe('an invalid cursor', () => {
  test.each([
    ['nothing', ''],
    ['a version alone', 'AQ'],
    ['another version', Buffer.from([2, ...nameOf(orders)]).toString('base64url')],
    ['half a name', Buffer.from([1, ...nameOf(orders).subarray(0, 7)]).toString('base64url')],
    ['another spelling of the same bytes', `${cursorWith(1, 1, 5, 0)}=`],
    ['characters of the other base64', cursorWith(1, 1, 0xff, 0x7f, 0xff, 0x7f).replaceAll('_', '/')],
    ['three numbers', cursorWith(1, 1, 5)],
    ['five numbers', cursorWith(1, 1, 5, 0, 1)],
    ['a number that is cut short', cursorWith(1, 1, 5, 0, 0x80)],
    ['2^53', cursorWith(1, 1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10, 0)],
    ['a number without an end', cursorWith(1, 1, ...Array<number>(40).fill(0x80), 0, 0)],
    ['characters that are none', 'AfW3 JqI'],
  ])('is refused: %s', (_what, text) => {
    expect(parseCursor(orders, text)).toBe('malformed');
  });

  test('never throws, and yields only safe integers', async () => {
    const bytes = fc.uint8Array({ maxLength: 60 });
    const texts = fc.oneof(
      fc.string(),
      bytes.map((some) => Buffer.from(some).toString('base64url')),
      bytes.map((some) => cursorWith(...some)),
    );
    await fc.assert(
      fc.property(texts, (text) => {
        const parsed = parseCursor(orders, text);
        if (typeof parsed === 'string') return;
        for (const numbers of parsed.positions.values()) {
          expect(Object.values(numbers).every((one) => Number.isSafeInteger(one) && one >= 0)).toBe(true);
        }
      }),
      { numRuns: 1000 },
    );
  });
});

test('the cursor of a listing keeps its key, is recognized by clients, and is refused when cut within the key', async () => {
  const property = fc.property(target, positions, fc.uint8Array({ maxLength: 1025 }), (watched, places, suffix) => {
    const cursor = { ...of(places), unlistedSuffix: Buffer.from(suffix) };
    const text = formatCursor(nameOf(watched), cursor);
    expect(parseCursor(watched, text)).toEqual(cursor);
    expect([text, formatCursor(nameOf(watched), of(places))].map(isListingCursor)).toEqual([true, false]);
    for (const bytes of [10, 13 + (suffix.length >> 1)]) {
      expect(parseCursor(watched, Buffer.from(text, 'base64url').toString('base64url', 0, bytes))).toBe('malformed');
    }
  });
  await fc.assert(property);
});
