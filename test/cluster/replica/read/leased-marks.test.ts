import { expect, it } from 'vitest';
import type { KeyRange, KeyValue, StateReader, ValueRecord } from '../../../../src/core/kv/types.ts';
import { markLeased } from '../../../../src/cluster/replica/read/leased-marks.ts';

const range = { from: Buffer.of(), to: undefined, reverse: false, limit: 9, bytesMax: 100, keysOnly: false };

function item(key: string, revision: number, value = 'v'): KeyValue {
  const record = { value: Buffer.from(value), contentType: '', revision, incarnation: 1, expiresAt: 0 };
  return { key: Buffer.from(key), record };
}

/** Marks `page` as if the state had become `now` since it was read. `attached` has the revisions of attachments. */
function marked(page: KeyValue[], now: KeyValue[], attached: Record<string, number>, more: Partial<KeyRange> = {}) {
  const get = (key: Uint8Array): ValueRecord | undefined => now.find((one) => String(one.key) === String(key))?.record;
  const state = { get, header: get, attachment: (key: Uint8Array) => ({ revision: attached[String(key)] }) };
  return markLeased(state as unknown as StateReader, { values: page, moreAfter: undefined }, { ...range, ...more });
}

it('marks a key only if its attachment names the revision of its value', () => {
  const page = [item('a', 1), item('b', 2), item('c', 3)];
  expect(marked(page, page, { a: 1, b: 1 }).values).toEqual([{ ...page[0], leased: true }, page[1], page[2]]);
});

it('never shows a leased value as permanent because it was deleted or replaced after the page was read', () => {
  const page = [item('released', 1), item('renewed', 2), item('replaced', 3)];
  const now = [item('renewed', 4), item('replaced', 5, 'new')];
  expect(marked(page, now, { renewed: 4 }).values).toEqual([{ ...now[0], leased: true }, now[1]]);
  expect(marked([item('replaced', 3, '')], now, {}, { keysOnly: true }).values).toEqual([item('replaced', 5, '')]);
});

it('ends the page before a value that has outgrown it', () => {
  const page = [item('a', 1), item('b', 2)];
  const now = [item('a', 1), item('b', 3, 'x'.repeat(100))];
  expect(marked(page, now, {})).toEqual({ values: [page[0]], moreAfter: Buffer.from('a') });
});

it('keeps a folder whose first key was deleted', () => {
  const folding = { delimiter: Buffer.from('/'), prefixBytes: 0 };
  expect(marked([item('a/1', 1, '')], [], {}, { folding }).values).toHaveLength(1);
});
