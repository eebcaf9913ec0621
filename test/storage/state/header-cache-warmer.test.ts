/** The header cache is warmed after a start, during writes, and then returns current headers without a read. */
import { expect, test } from 'vitest';
import { valueKey } from '../../../src/storage/format/keys.ts';
import type { GroupState } from '../../../src/storage/state/group-state.ts';
import { openMemoryStorage, type MemoryStorage } from '../../tools/simulator/memory-storage.ts';
import {
  append,
  bytes,
  del,
  entries,
  hardState,
  installOf,
  logWrite,
  machineState,
  p1,
  present,
  put,
  settled,
  stage,
  transferFrom,
} from '../building.ts';
import { testConfig } from '../config.ts';

const pauseMs = 7;
const config = { ...testConfig, stateFlushDelayMs: 0, headerReadPauseMs: pauseMs };
const names = Array.from({ length: 10 }, (_, number) => `key ${number}`);

/** Manually ended pauses, for the warmer only. */
class PausesByHand {
  #waiting: (() => void) | undefined;

  readonly after = (delayMs: number, callback: () => void): (() => void) => {
    if (delayMs < pauseMs) {
      const soon = setImmediate(callback);
      return () => clearImmediate(soon);
    }
    this.#waiting = callback;
    return () => {
      this.#waiting = undefined;
    };
  };

  /** Ends the current pause and runs until the next. False if there was none. */
  async end(): Promise<boolean> {
    const callback = this.#waiting;
    this.#waiting = undefined;
    callback?.();
    for (let turn = 0; turn < 5; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    return callback !== undefined;
  }
}

/** A restarted storage that has all names at revision 1. */
async function restarted(pauses: PausesByHand): Promise<MemoryStorage> {
  const first = await openMemoryStorage({ automatic: true, config });
  await append(first, logWrite(p1, { hardState: hardState(1), entries: entries(1, 9, 1) }));
  first.stageState(
    p1,
    names.map((name) => put(name, 'old')),
    machineState(1),
  );
  await settled(first);
  return first.crash({ after: pauses.after });
}

/** The cached revisions of all names, read while the database is emptied. */
function known(storage: MemoryStorage, asked = names): (number | undefined)[] {
  const kept = new Map(storage.records.state);
  storage.records.state.clear();
  const revisions = asked.map((name) => storage.state(p1).header(bytes(name))?.revision);
  for (const [key, value] of kept) storage.records.state.set(key, value);
  return revisions;
}

test('both stored and absent keys are known', async () => {
  const pauses = new PausesByHand();
  const storage = await restarted(pauses);
  while (await pauses.end()) continue;
  // Any database read would report corruption.
  const other = valueKey(p1, 0, bytes('other')).toString('latin1');
  storage.records.state.set(other, Buffer.alloc(30));
  expect(storage.state(p1).header(bytes('other'))).toBeUndefined();
  storage.records.state.delete(other);
  expect(known(storage)).toEqual(names.map(() => 1));
  await storage.close();
});

test('a concurrent write takes precedence over the scan', async () => {
  for (let pieces = 0; pieces <= 5; pieces += 1) {
    const pauses = new PausesByHand();
    const storage = await restarted(pauses);
    for (let piece = 0; piece < pieces; piece += 1) await pauses.end();
    storage.stageState(
      p1,
      [put('key 1', 'new', 2), del('key 2'), put('key 8', 'new', 2), del('key 9')],
      machineState(2),
    );
    if (pieces % 2 === 0) await settled(storage);
    while (await pauses.end()) continue;
    await settled(storage);
    expect(known(storage), `${pieces} pieces before`).toEqual([1, 2, undefined, 1, 1, 1, 1, 1, 2, undefined]);
    await storage.close();
  }
});

test('an installed snapshot is scanned too, and the scan of the old state stops', async () => {
  const source = await openMemoryStorage({ automatic: true, config });
  await append(source, logWrite(p1, { hardState: hardState(2), entries: entries(1, 12, 2) }));
  const held = names.slice(2, 7);
  source.stageState(
    p1,
    held.map((name) => put(name, 'sent', 5)),
    { ...machineState(12, 2), keys: 5, bytes: 5 * 'key 2sent'.length },
  );
  await settled(source);
  const transfer = await transferFrom(source, p1);
  for (const pieces of [0, 2, 20]) {
    const pauses = new PausesByHand();
    const storage = await restarted(pauses);
    for (let piece = 0; piece < pieces; piece += 1) await pauses.end();
    await stage(storage, p1, transfer);
    await append(storage, installOf(p1, transfer));
    while (await pauses.end()) continue;
    expect(known(storage)).toEqual(names.map((name) => (held.includes(name) ? 5 : undefined)));
    await storage.close();
  }
});

test('a corrupt record ends the scan, and is reported to the reader that needs it', async () => {
  const pauses = new PausesByHand();
  const storage = await restarted(pauses);
  const key = valueKey(p1, 0, bytes('key 4')).toString('latin1');
  const stored = present(storage.records.state.get(key));
  stored[stored.length - 6] = 1;
  while (await pauses.end()) continue;
  expect(() => storage.state(p1).header(bytes('key 4'))).toThrow('value of key "key 4" is corrupt');
  expect(storage.state(p1).header(bytes('key 9'))?.revision).toBe(1);
  await storage.close();
});

test('closing does not wait for a pause', async () => {
  const pauses = new PausesByHand();
  const storage = await restarted(pauses);
  await pauses.end();
  await storage.close();
  expect(await pauses.end()).toBe(false);
});

test('if not all headers fit, the cached ones are correct', async () => {
  const pauses = new PausesByHand();
  const first = await openMemoryStorage({ automatic: true, config });
  await append(first, logWrite(p1, { hardState: hardState(1), entries: entries(1, 9, 1) }));
  const many = Array.from({ length: 2000 }, (_, number) => `key ${number}`);
  first.stageState(
    p1,
    many.map((name, number) => put(name, 'old', number + 1)),
    machineState(1),
  );
  await settled(first);
  const storage = await first.crash({ after: pauses.after, config: { ...config, headerCacheBytes: 16 * 1024 } });
  while (await pauses.end()) continue;
  const state = storage.state(p1);
  expect(many.map((name) => present(state.header(bytes(name))).revision)).toEqual(many.map((_, number) => number + 1));
  expect(state.header(bytes('other'))).toBeUndefined();
  await storage.close();
});

const numbered = (count: number): string[] => Array.from({ length: count }, (_, number) => `name ${number}`);

/** A new storage with these keys. By default, its cache holds about 570. */
async function written(pauses: PausesByHand, keys: string[], headerCacheBytes = 16 * 1024): Promise<MemoryStorage> {
  const storage = await openMemoryStorage({
    automatic: true,
    after: pauses.after,
    config: { ...config, headerCacheBytes },
  });
  await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 9, 1) }));
  storage.stageState(
    p1,
    keys.map((name) => put(name, 'old')),
    machineState(1),
  );
  await settled(storage);
  return storage;
}

test('a cache that has overflowed is filled again once the keys fit', async () => {
  const pauses = new PausesByHand();
  const many = numbered(2000);
  const storage = await written(pauses, many);
  while (await pauses.end()) continue;
  storage.stageState(
    p1,
    many.slice(400).map((name) => del(name)),
    machineState(2),
  );
  await settled(storage);
  while (await pauses.end()) continue;
  expect(new Set(known(storage, many.slice(0, 400)))).toEqual(new Set([1]));
  await storage.close();
});

test('keys that are evicted during a pass do not count as absent when a refill becomes due before its end', async () => {
  const pauses = new PausesByHand();
  const kept = numbered(300);
  const storage = await (await written(new PausesByHand(), kept)).crash({ after: pauses.after });
  // The delay of the start, and the first of two pages.
  await pauses.end();
  await pauses.end();
  const passing = numbered(2000).map((name) => `passing ${name}`);
  storage.stageState(p1, [...passing.map((name) => put(name, 'v', 2)), ...passing.map(del)], machineState(2));
  await pauses.end();
  expect(kept.filter((name) => storage.state(p1).header(bytes(name)) === undefined)).toEqual([]);
  await storage.close();
});

test('the headers of a replaced state make room for those of its successor', async () => {
  const many = numbered(450);
  const source = await openMemoryStorage({ automatic: true, config });
  await append(source, logWrite(p1, { hardState: hardState(2), entries: entries(1, 12, 2) }));
  const counts = { keys: many.length, bytes: many.join('').length + many.length };
  source.stageState(
    p1,
    many.map((name) => put(name, 'v', 5)),
    { ...machineState(12, 2), ...counts },
  );
  await settled(source);
  const transfer = await transferFrom(source, p1);
  const pauses = new PausesByHand();
  const storage = await written(pauses, many);
  await stage(storage, p1, transfer);
  await append(storage, installOf(p1, transfer));
  await settled(storage);
  while (await pauses.end()) continue;
  expect(new Set(known(storage, many))).toEqual(new Set([5]));
  await storage.close();
});

test('spans are divided only after a bulk load, and then no timer remains', async () => {
  const pauses = new PausesByHand();
  const storage = await written(pauses, numbered(2048), 1 << 20);
  const { spans } = (storage.state(p1) as GroupState).keys;
  // The first round ends without a page, and the second has yet to read one.
  await pauses.end();
  await pauses.end();
  expect(spans.all).toHaveLength(1);
  while (await pauses.end()) continue;
  expect(spans.all.map(({ keys }) => keys)).toEqual([...Array<number>(6).fill(256), 512]);
  await storage.close();
});
