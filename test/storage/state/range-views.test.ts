/** A view of a range shows the state at its opening, and retains data only once that range has changed. */
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import type { StateWrite } from '../../../src/core/kv/types.ts';
import type { RangeView, RangeViewOptions } from '../../../src/core/ports/storage.ts';
import { openMemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { append, bytes, del, hardState, logWrite, machineState, p1, put, record, settled } from '../building.ts';

const bounds = { from: bytes('k/'), to: bytes('k0') };
const page = { ...bounds, reverse: false, keysOnly: false, limit: 40, bytesMax: 10_000, expiredMax: 100 };

async function openGroup() {
  const storage = await openMemoryStorage({ automatic: true });
  await append(storage, logWrite(p1, { hardState: hardState(1) }));
  const views: RangeView[] = [];
  let index = 0;
  return {
    storage,
    apply: (...writes: StateWrite[]): void => storage.stageState(p1, writes, machineState((index += 1))),
    open: (options: Partial<RangeViewOptions> = {}): RangeView => {
      views.push(storage.openRangeView(p1, { bounds, expiredBy: 0, hashMax: undefined, ...options }));
      return views.at(-1)!;
    },
    close: async (): Promise<void> => {
      for (const view of views) view.close();
      await storage.close();
    },
  };
}

async function group() {
  const opened = await openGroup();
  onTestFinished(() => opened.close());
  return opened;
}

async function readAll(view: RangeView, countOnly = false): Promise<{ entries: string[]; count: number }> {
  const found = { entries: [] as string[], count: 0 };
  for (let from: Uint8Array | undefined = bounds.from; from !== undefined;) {
    const part = await view.values({ ...page, from, ...(countOnly && { keysOnly: true, countOnly }) });
    found.entries.push(...part.values.map(({ key, record: { value } }) => `${String(key)}=${String(value)}`));
    found.count += (part.counted ?? 0) + part.values.length;
    from = part.moreAfter && Buffer.concat([part.moreAfter, Buffer.of(0)]);
  }
  return found;
}

test('is pinned by the first write within its bounds, and by no other', async () => {
  const { apply, open } = await group();
  apply(put('k/a', 'old'));
  const view = open();
  apply(put('k', ''), put('k0', ''));
  expect([view.pinnedBytes, view.unchangedThrough]).toEqual([undefined, 2]);
  apply(put('other', ''), put('k/b', 'new'), del('k/a'));
  apply(put('other', ''));
  expect([view.pinnedBytes! > 0, view.unchangedThrough]).toEqual([true, 2]);
  expect((await readAll(view)).entries).toEqual(['k/a=old']);
  expect([view.lookUp(bytes('k/a'))?.record.value, view.lookUp(bytes('k/b'))]).toEqual([bytes('old'), undefined]);
});

test('shows its amendments, and omits the keys that had expired, whether it is pinned or not', async () => {
  const { apply, open } = await group();
  const timed = (key: string, expiresAt: number): StateWrite => {
    return { type: 'put', key: bytes(key), record: { ...record('v'), expiresAt }, expiresBefore: 0 };
  };
  apply(timed('k/expired', 50), timed('k/live', 51), put('k/moved', 'v'));
  const [plain, amended] = [open({ expiredBy: 50 }), open({ expiredBy: 50, amendments: [del('k/moved')] })];
  expect((await readAll(plain)).entries).toEqual(['k/live=v', 'k/moved=v']);
  expect((await readAll(amended)).entries).toEqual(['k/live=v']);
  expect([(await readAll(plain, true)).count, (await readAll(amended, true)).count]).toEqual([2, 1]);
  expect([plain, amended].map((view) => view.lookUp(bytes('k/expired')))).toEqual([undefined, undefined]);
});

test('only the newest views stay unpinned, because every write is compared with those', async () => {
  const { open } = await group();
  const views = Array.from({ length: 70 }, () => open());
  expect(views.map(({ pinnedBytes }) => pinnedBytes !== undefined)).toEqual(views.map((_, at) => at < 6));
});

test('fails once it is closed, because it would no longer notice a write', async () => {
  const { open } = await group();
  const view = open();
  view.close();
  await expect(view.values(page)).rejects.toThrow('closed');
  expect(() => view.lookUp(bytes('k/a'))).toThrow('closed');
});

test('lists and counts the keys of its opening, whatever is written, counted and flushed around it', async () => {
  const number = fc.nat(1500);
  const changes = fc.array(fc.record({ n: number, deletes: fc.boolean() }), { maxLength: 30 });
  const property = fc.asyncProperty(number, changes, changes, changes, async (keys, before, amended, after) => {
    const { storage, apply, open, close } = await openGroup();
    const model = new Map<string, string>();
    const writesOf = (list: typeof before, value: string, shown?: typeof model): StateWrite[] =>
      list.map(({ n, deletes }) => {
        if (deletes) shown?.delete(`k/${n}`);
        else shown?.set(`k/${n}`, value);
        return deletes ? del(`k/${n}`) : put(`k/${n}`, value);
      });
    const first = Array.from({ length: keys }, (_, n) => ({ n, deletes: false }));
    apply(put('a', ''), put('z', ''), ...writesOf(first, 'first', model));
    await settled(storage);
    // A count divides the keys into spans, whose sums the view keeps.
    await readAll(open(), true);
    apply(...writesOf(before, 'staged', model));
    const view = open({ amendments: writesOf(amended, 'amended', model) });
    apply(...writesOf(after, 'later'));
    await settled(storage);
    const expected = [...model.keys()].sort().map((key) => `${key}=${model.get(key)}`);
    expect((await readAll(view)).entries).toEqual(expected);
    expect((await readAll(view, true)).count).toBe(expected.length);
    await close();
  });
  await fc.assert(property, { numRuns: 12 });
});
