/** A mirror's backlog takes bounded memory, and compacting it does not change its result. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { compactedBytesMin, MirrorBacklog } from '../../../src/client/watch/mirror-backlog.ts';
import type { EntryUpdate } from '../../../src/client/watch/mirror-entries.ts';
import type { MirrorEntry } from '../../../src/client/connect.ts';

const value = new Uint8Array(compactedBytesMin / 8);
const put = (name: string, revision = 0): EntryUpdate => ({
  type: 'put',
  name,
  entry: { value, revision } as MirrorEntry,
});
const removal = (name: string): EntryUpdate => ({ type: 'delete', name, entry: undefined });

function resultOf(names: readonly string[], updates: readonly EntryUpdate[]): Map<string, number> {
  const revisions = new Map(names.map((name) => [name, -1]));
  for (const { name, entry } of updates) {
    if (entry === undefined) revisions.delete(name);
    else revisions.set(name, entry.revision);
  }
  return revisions;
}

test('a short backlog keeps every change', () => {
  const updates = [put('a', 1), put('a', 2), put('b', 3), removal('b')];
  const backlog = new MirrorBacklog(new Set());
  for (const update of updates) backlog.add([update]);
  expect(backlog.updates.map((update) => updates.indexOf(update))).toEqual([0, 1, 2, 3]);
});

test.each([
  { writes: 'overwrite one key', updatesOf: () => [put('a')] },
  { writes: 'create and remove keys', updatesOf: (count: number) => [put(`${count}`), removal(`${count}`)] },
])('a backlog does not grow with writes that $writes', ({ updatesOf }) => {
  const backlog = new MirrorBacklog(new Set());
  for (let count = 0; count < 1000; count += 1) backlog.add(updatesOf(count));
  expect(backlog.updates.length).toBeLessThan(20);
});

test('a backlog of new keys is compacted only each time that it has doubled', () => {
  const backlog = new MirrorBacklog(new Set());
  const lists = new Set<unknown>();
  for (let count = 0; count < 1000; count += 1) {
    backlog.add([put(`${count}`)]);
    lists.add(backlog.updates);
  }
  expect(lists.size).toBeLessThan(10);
});

test('any backlog has the result of all its changes', async () => {
  const names = fc.constantFrom('a', 'b', 'c', 'd');
  const steps = fc.array(fc.tuple(names, fc.boolean()), { maxLength: 100, size: 'max' });
  await fc.assert(
    fc.property(fc.uniqueArray(names), steps, (mirrored, script) => {
      const updates = script.map(([name, isPut], at) => (isPut ? put(name, at) : removal(name)));
      const backlog = new MirrorBacklog(new Set(mirrored));
      for (const update of updates) backlog.add([update]);
      expect(resultOf(mirrored, backlog.updates)).toEqual(resultOf(mirrored, updates));
    }),
  );
});
