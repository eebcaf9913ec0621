import { expect, test } from 'vitest';
import type { Change } from '../../../src/core/kv/changes.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { ListingChecker } from '../../tools/simulator/checkers/listing-checker.ts';
import { WatchChecker } from '../../tools/simulator/checkers/watch-checker.ts';

const partition = 1 as PartitionId;
const key = Buffer.from('k');

function putAt(revision: number): Extract<Change, { type: 'put' }> {
  return { type: 'put', key, value: Buffer.from(`v${revision}`), contentType: '', revision, generation: 1 };
}

/** Entries 1 to 3 each put the key, and the watch begins after the first. */
function list(revisions: readonly number[], syncedAt: number): void {
  const checker = new WatchChecker();
  const apply = (index: number): void =>
    checker.applied({ partition, index, term: 1, revisionBase: 0 }, [
      { type: 'put', key, record: { ...putAt(index), expiresAt: 0 }, expiresBefore: 0 },
    ]);
  apply(1);
  const listing = new ListingChecker(checker, [partition], () => false);
  [2, 3].forEach(apply);
  for (const revision of revisions) listing.event(partition, putAt(revision));
  listing.synced({ positions: new Map([[partition, { generation: 1, index: syncedAt, done: 0 }]]) });
}

test('a listing may begin at any version, and follows the key from there', () => {
  expect(() => list([1], 1)).not.toThrow();
  expect(() => list([2, 3], 3)).not.toThrow();
});

test.each([
  ['omits a key', [], 1, 'with nothing for "k"'],
  ['ends with an outdated value', [1], 2, 'instead of the put at revision 2'],
  ['skips a change', [1, 3], 3, 'instead of the put at revision 2'],
  ['repeats a change', [2, 2], 2, 'instead of the put at revision 3'],
  ['predates the watch', [], 0, 'began after entry 1'],
])('a listing that %s is a violation', (_what, revisions, syncedAt, message) => {
  expect(() => list(revisions, syncedAt)).toThrow(message);
});
