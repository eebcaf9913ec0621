/** What abandoned and long-lived views may cost a node. */
import { expect, test } from 'vitest';
import { snapshotLimits } from '../../../../src/api/limits.ts';
import type { NodeId, PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import { ViewRegistry } from '../../../../src/server/service/snapshots/view-registry.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

const partition = 1 as PartitionId;
const bounds = { from: Buffer.from('a'), to: Buffer.from('c') };
const position = { generation: 1, index: 10, logTime: 500 };

function node() {
  const clock = new VirtualClock();
  const disk = { spareBytes: 1000, isLow: false };
  const registry = new ViewRegistry({ clock, spareDiskBytes: () => disk.spareBytes, isDiskLow: () => disk.isLow });
  const open = new Set<string>();
  const add = (id: string, { owner = '', pinnedBytes }: { owner?: string; pinnedBytes?: number } = {}): void => {
    open.add(id);
    const view = { unchangedThrough: 12, pinnedBytes, close: () => void open.delete(id) };
    const origin = { partition, term: 1 as Term, nodeId: 'n1' as NodeId };
    registry.add({ id, owner, bounds, position, view: view as never, origin, logTimeNow: 500 });
  };
  const use = (id: string) => registry.find(id, partition, bounds, position);
  return { clock, disk, registry, open, add, use };
}

test('a view serves only the states and keys that it shows', () => {
  const { registry, add } = node();
  add('s');
  const serves = (change: object, within = bounds) =>
    registry.find('s', partition, within, { ...position, ...change }) !== undefined;
  expect([serves({}), serves({ index: 12 }), serves({}, { ...bounds, from: Buffer.from('b') })]).not.toContain(false);
  const others = [{ index: 9 }, { index: 13 }, { generation: 2 }, { logTime: 501 }].map((change) => serves(change));
  expect([...others, serves({}, { ...bounds, to: Buffer.from('d') })]).not.toContain(true);
});

test('an unused view is closed after a minute, a used one at its greatest age, and no timer is left', async () => {
  const { clock, registry, open, add, use } = node();
  add('abandoned');
  add('used');
  await clock.advance(snapshotLimits.idleMsMax - 1000);
  expect([...open]).toEqual(['abandoned', 'used']);
  while (use('used') !== undefined) await clock.advance(snapshotLimits.idleMsMax - 1000);
  expect(clock.monotonicMs()).toBeGreaterThanOrEqual(snapshotLimits.ageMsMax);
  expect([open.size, registry.openViews, clock.pendingTimers()]).toEqual([0, 0, 0]);
  expect(registry.closed).toMatchObject({ idle: 1, age: 1 });
});

test("a flood of one token's snapshots closes its own unused ones, and not those of another token", () => {
  const { registry, open, add, use } = node();
  add('modest', { owner: 'other' });
  for (let n = 0; n < snapshotLimits.viewsMax - 1; n += 1) add(`flood ${n}`, { owner: 'greedy' });
  use('flood 0');
  add('one more', { owner: 'greedy' });
  expect(['modest', 'flood 0', 'flood 1', 'one more'].map((id) => open.has(id))).toEqual([true, true, false, true]);
  expect(registry.openViews).toBe(snapshotLimits.viewsMax);
});

test('pinned views are closed until their memory is within the limit', async () => {
  const { clock, open, add } = node();
  add('unpinned');
  for (const id of ['first', 'second', 'third']) add(id, { pinnedBytes: snapshotLimits.memoryBytesMax / 2 });
  await clock.advance(1000);
  expect([...open]).toEqual(['unpinned', 'second', 'third']);
});

test.each([
  ['is low', { isLow: true }, ['unpinned']],
  ['has lost half of its spare space', { spareBytes: 499 }, ['unpinned']],
  ['has lost less', { spareBytes: 500 }, ['unpinned', 'pinned']],
])('when the disk %s', async (_, change, left) => {
  const { clock, disk, open, add } = node();
  add('unpinned');
  add('pinned', { pinnedBytes: 1 });
  await clock.advance(1000);
  Object.assign(disk, change);
  await clock.advance(snapshotLimits.lowDiskMsMax - 1000);
  expect(open.size).toBe(2);
  await clock.advance(1000);
  expect([...open]).toEqual(left);
});
