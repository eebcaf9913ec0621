/** Batching, failures and crashes, with the test controlling when each batch becomes durable. */
import { describe, expect, test } from 'vitest';
import type { LogIndex } from '../../src/core/raft/types.ts';
import { openNodeStorage } from '../../src/storage/node-storage.ts';
import { MemoryDatabase, openMemoryStorage, type MemoryStorage } from '../tools/simulator/memory-storage.ts';
import {
  bodies,
  bytes,
  del,
  entries,
  entry,
  hardState,
  logWrite,
  machineState,
  p1,
  p2,
  put,
  read,
  value,
} from './building.ts';
import { testConfig } from './config.ts';

const nothing = (): void => undefined;

/** A clock whose timers the test fires. */
function manualClock() {
  const waiting = new Set<() => void>();
  return {
    after: (_delayMs: number, callback: () => void) => {
      waiting.add(callback);
      return () => void waiting.delete(callback);
    },
    waiting,
    pass: () => {
      const due = [...waiting];
      waiting.clear();
      for (const callback of due) callback();
    },
  };
}

/** With one log entry, whose write is in flight. */
async function storageAtWork(config = testConfig) {
  const clock = manualClock();
  const storage = await openMemoryStorage({ automatic: false, after: clock.after, config });
  storage.appendLog(logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }), nothing);
  storage.flush();
  return { clock, storage };
}

const underWay = (storage: MemoryStorage): string[] =>
  (['log', 'state'] as const).filter((name) => storage.hasBatchInFlight(name));

describe('log writes', () => {
  test('one batch is in flight at a time, and later writes of all groups share the next', async () => {
    const storage = await openMemoryStorage({ automatic: false, config: testConfig });
    const durable: string[] = [];
    const write = (name: string, partition: typeof p1, from: number): void => {
      storage.appendLog(logWrite(partition, { hardState: hardState(1), entries: entries(from, from, 1) }), () =>
        durable.push(name),
      );
      storage.flush();
    };
    write('first', p1, 1);
    write('second', p2, 1);
    write('third', p1, 2);
    await storage.completeBatch('log');
    expect(durable).toEqual(['first']);
    await storage.completeBatch('log');
    expect(durable).toEqual(['first', 'second', 'third']);
    expect(underWay(storage)).toEqual([]);
  });

  test('a write is acknowledged only after the high-water mark covers it', async () => {
    const events: string[] = [];
    const storage = await openNodeStorage({
      databases: { log: new MemoryDatabase(new Map(), true), state: new MemoryDatabase(new Map(), true) },
      highWater: {
        read: () => undefined,
        write: ({ sequence }) => void events.push(`mark ${sequence}`),
        close: nothing,
      },
      config: testConfig,
      startCount: 1,
      after: manualClock().after,
      onFailure: (error) => expect.unreachable(String(error)),
    });
    storage.appendLog(logWrite(p1, { hardState: hardState(1) }), () => events.push('acknowledged'));
    await storage.close();
    expect(events).toEqual(['mark 1', 'acknowledged']);
  });

  test('nothing is written before the end of the turn', async () => {
    const storage = await openMemoryStorage({ automatic: false, config: testConfig });
    storage.appendLog(logWrite(p1, { hardState: hardState(1) }), nothing);
    expect(underWay(storage)).toEqual([]);
    storage.flush();
    expect(underWay(storage)).toEqual(['log']);
  });

  test('writes queued by durability callbacks share the next batch', async () => {
    const storage = await openMemoryStorage({ automatic: false, config: testConfig });
    const durable: string[] = [];
    for (const partition of [p1, p2]) {
      storage.appendLog(logWrite(partition, { hardState: hardState(1) }), () => {
        storage.appendLog(logWrite(partition, { hardState: hardState(2) }), () => durable.push(`of ${partition}`));
        storage.flush();
      });
    }
    storage.flush();
    await storage.completeBatch('log');
    await storage.completeBatch('log');
    expect(durable).toEqual(['of 1', 'of 2']);
  });
});

describe('after a log batch, the notified replicas run first', () => {
  /** With one write reported as durable, and another waiting. */
  async function storageBetweenBatches() {
    const turns: (() => void)[] = [];
    const storage = await openMemoryStorage({
      automatic: false,
      afterTurn: (callback) => turns.push(callback),
      config: testConfig,
    });
    const durable: string[] = [];
    const write = (name: string, partition: typeof p1): void =>
      storage.appendLog(logWrite(partition, { hardState: hardState(1) }), () => durable.push(name));
    write('first', p1);
    storage.flush();
    write('meanwhile', p2);
    await storage.completeBatch('log');
    expect(durable).toEqual(['first']);
    return { storage, durable, write, endTurn: () => turns.splice(0).forEach((end) => end()) };
  }

  test('and their writes share the next batch with those already queued', async () => {
    const { storage, durable, write, endTurn } = await storageBetweenBatches();
    expect(underWay(storage)).toEqual([]);
    write('in the turn', p1);
    storage.flush();
    endTurn();
    await storage.completeBatch('log');
    expect(durable).toEqual(['first', 'meanwhile', 'in the turn']);
  });

  test('and queued writes are flushed even if they add none', async () => {
    const { storage, endTurn } = await storageBetweenBatches();
    endTurn();
    expect(underWay(storage)).toEqual(['log']);
  });

  test('but a closing storage does not wait for them', async () => {
    const { storage, durable } = await storageBetweenBatches();
    const closed = storage.close();
    await storage.completeBatch('log');
    await closed;
    expect(durable).toEqual(['first', 'meanwhile']);
  });
});

describe('staged state', () => {
  test('accumulates until its delay has passed, regardless of log writes', async () => {
    const { clock, storage } = await storageAtWork();
    await storage.completeBatch('log');
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    storage.flush();
    storage.stageState(p1, [put('b', 'one')], machineState(1));
    storage.appendLog(logWrite(p1, { hardState: hardState(2) }), nothing);
    storage.flush();
    await storage.completeBatch('log');
    expect([underWay(storage), clock.waiting.size]).toEqual([[], 1]);
    clock.pass();
    expect([underWay(storage), clock.waiting.size]).toEqual([['state'], 0]);
    await storage.completeBatch('state');
    expect(storage.pendingBytes()).toBe(0);
    const stored = await storage.crash();
    expect([value(stored, p1, 'a'), value(stored, p1, 'b')]).toEqual(['one', 'one']);
  });

  test('replaces a value that was read before, durable or not', async () => {
    const { clock, storage } = await storageAtWork();
    await storage.completeBatch('log');
    const settle = async (): Promise<void> => {
      storage.flush();
      clock.pass();
      await storage.completeBatch('state');
    };
    const seen: (string | undefined)[] = [];
    const look = (): void => void seen.push(value(storage, p1, 'a'), value(storage, p1, 'a'));
    for (const [revision, text] of ['one', 'two', 'six'].entries()) {
      storage.stageState(p1, [put('a', text, revision + 1)], machineState(1));
      look();
      await settle();
      look();
    }
    storage.stageState(p1, [del('a')], machineState(1));
    look();
    await settle();
    look();
    const each = ['one', 'two', 'six', undefined].flatMap((text) => [text, text, text, text]);
    expect(seen).toEqual(each);
  });

  test('is flushed at once when it is large', async () => {
    const { clock, storage } = await storageAtWork({ ...testConfig, batchBytesMax: 10_000 });
    await storage.completeBatch('log');
    storage.stageState(p1, [put('a', 'x'.repeat(6000))], machineState(1));
    storage.flush();
    expect([underWay(storage), clock.waiting.size]).toEqual([['state'], 0]);
  });

  test('waits for its log write even when overdue', async () => {
    const { clock, storage } = await storageAtWork();
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    storage.flush();
    clock.pass();
    expect(underWay(storage)).toEqual(['log']);
    await storage.completeBatch('log');
    expect(underWay(storage)).toEqual(['state']);
  });

  test('waits only for the log writes that were queued before it', async () => {
    const { clock, storage } = await storageAtWork();
    await storage.completeBatch('log');
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    storage.appendLog(logWrite(p1, { entries: entries(2, 2, 1) }), nothing);
    storage.stageState(p1, [put('a', 'two')], machineState(2));
    storage.flush();
    clock.pass();
    expect(underWay(storage)).toEqual(['log', 'state']);
    await storage.completeBatch('state');
    const early = await storage.openCopy();
    expect([value(early, p1, 'a'), early.group(p1).machineState.appliedIndex]).toEqual(['one', 1]);
    expect(value(storage, p1, 'a')).toBe('two');
    await storage.completeBatch('log');
    clock.pass();
    await storage.completeBatch('state');
    expect(value(await storage.crash(), p1, 'a')).toBe('two');
  });

  test('keeps the change record of an entry whose compaction was queued later and is lost in a crash', async () => {
    const { clock, storage } = await storageAtWork();
    storage.appendLog(logWrite(p1, { entries: entries(2, 2, 1) }), nothing);
    await storage.completeBatch('log');
    await storage.completeBatch('log');
    storage.stageState(p1, [], machineState(1), undefined, bytes('changes of entry 1'));
    storage.flush();
    clock.pass();
    await storage.completeBatch('state');

    storage.stageState(p1, [], machineState(2));
    storage.appendLog(logWrite(p1, { compact: 1 }), nothing);
    storage.flush();
    clock.pass();
    await storage.completeBatch('state');
    const after = await storage.crash();
    expect([after.log(p1).firstIndex(), after.keptChanges(p1, 1 as LogIndex)]).toEqual([
      1,
      bytes('changes of entry 1'),
    ]);
  });

  test('gets a new delay if the first ends while a state batch is in flight', async () => {
    const { clock, storage } = await storageAtWork();
    await storage.completeBatch('log');
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    storage.flush();
    clock.pass();
    storage.stageState(p1, [put('a', 'two')], machineState(1));
    storage.flush();
    await storage.completeBatch('state');
    expect([underWay(storage), clock.waiting.size]).toEqual([[], 1]);
    clock.pass();
    await storage.completeBatch('state');
    expect(value(await storage.crash(), p1, 'a')).toBe('two');
  });

  test('is never durable ahead of the entries that it covers, wherever batches are cut', async () => {
    const { clock, storage } = await storageAtWork({ ...testConfig, batchBytesMax: 3000 });
    for (let index = 2; index <= 30; index += 1) {
      const body = Buffer.alloc(200 + ((index * 977) % 1500), index);
      const one = { ...entry(index, 1), body };
      storage.appendLog(logWrite(p1, { hardState: hardState(1), entries: [one] }), nothing);
      storage.stageState(
        p1,
        [put(`k${index}`, 'v'.repeat((index * 613) % 900), index), put('last', String(index))],
        machineState(index),
      );
    }
    let batches = 0;
    for (let turn = 0; storage.pendingBytes() > 0; turn += 1) {
      clock.pass();
      storage.flush();
      const [one, other] = turn % 3 === 0 ? (['state', 'log'] as const) : (['log', 'state'] as const);
      if (!storage.hasBatchInFlight(one) && !storage.hasBatchInFlight(other)) continue;
      await storage.completeBatch(storage.hasBatchInFlight(one) ? one : other);
      batches += 1;
      // A crash here must open: recovery refuses state ahead of the log.
      const crashed = await storage.openCopy();
      const { appliedIndex } = crashed.group(p1).machineState;
      expect(appliedIndex).toBeLessThanOrEqual(crashed.log(p1).lastIndex());
      const keys = Array.from({ length: 29 }, (_, offset) => value(crashed, p1, `k${offset + 2}`) !== undefined);
      expect(keys).toEqual(keys.map((_, offset) => offset + 2 <= appliedIndex));
      expect(value(crashed, p1, 'last')).toBe(appliedIndex === 0 ? undefined : String(appliedIndex));
    }
    expect(batches).toBeGreaterThan(10);
    expect((await storage.crash()).group(p1).machineState.appliedIndex).toBe(30);
  });

  test('waits for its entry even when the storage closes', async () => {
    const { storage } = await storageAtWork();
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    const closed = storage.close();
    expect(underWay(storage)).toEqual(['log']);
    await storage.completeBatch('log');
    await storage.completeBatch('state');
    await closed;
  });

  test('within one batch only the last value of a key and the last machine state are written', async () => {
    const { clock, storage } = await storageAtWork();
    storage.appendLog(logWrite(p1, { entries: entries(2, 9, 1) }), nothing);
    for (let index = 1; index <= 9; index += 1) storage.stageState(p1, [put('a', `v${index}`)], machineState(index));
    await storage.completeBatch('log');
    await storage.completeBatch('log');
    clock.pass();
    await storage.completeBatch('state');
    const stored = await storage.crash();
    expect([value(stored, p1, 'a'), stored.group(p1).machineState.appliedIndex]).toEqual(['v9', 9]);
  });
});

describe('a failed batch', () => {
  test('is reported once; nothing after it is acknowledged, written or retried', async () => {
    const failures: unknown[] = [];
    const durable: string[] = [];
    const storage = await openMemoryStorage({
      automatic: false,
      onFailure: (error) => failures.push(error),
      config: testConfig,
    });
    storage.appendLog(logWrite(p1, { hardState: hardState(1) }), () => durable.push('lost'));
    storage.flush();
    storage.appendLog(logWrite(p2, { hardState: hardState(1) }), () => durable.push('queued'));
    const error = new Error('no space left on device');
    await storage.failBatch('log', error);
    storage.appendLog(logWrite(p2, { hardState: hardState(2) }), () => durable.push('later'));
    storage.stageState(p1, [put('a', 'one')], machineState(0, 0));
    storage.flush();
    expect(failures).toEqual([error]);
    expect(durable).toEqual([]);
    expect(underWay(storage)).toEqual([]);
    await storage.close();
    expect((await storage.crash()).group(p1).hardState.currentTerm).toBe(0);
  });

  test('is the only one reported if the batch of the other database fails too', async () => {
    const failures: unknown[] = [];
    const clock = manualClock();
    const storage = await openMemoryStorage({
      config: testConfig,
      automatic: false,
      after: clock.after,
      onFailure: (error) => failures.push(error),
    });
    storage.stageState(p1, [], machineState(0, 0));
    storage.appendLog(logWrite(p1, { hardState: hardState(1) }), nothing);
    storage.flush();
    clock.pass();
    const first = new Error('no space left for the log');
    await storage.failBatch('log', first);
    await storage.failBatch('state', new Error('no space left for the state'));
    expect(failures).toEqual([first]);
  });

  test('of the state stops the log too, and closing waits for the other batch', async () => {
    const failures: unknown[] = [];
    const durable: string[] = [];
    const clock = manualClock();
    const storage = await openMemoryStorage({
      config: testConfig,
      automatic: false,
      after: clock.after,
      onFailure: (error) => failures.push(error),
    });
    storage.appendLog(logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }), nothing);
    storage.flush();
    await storage.completeBatch('log');
    storage.stageState(p1, [put('a', 'one')], machineState(1));
    storage.flush();
    clock.pass();
    storage.appendLog(logWrite(p1, { entries: entries(2, 2, 1) }), () => durable.push('told'));
    storage.flush();
    expect(underWay(storage)).toEqual(['log', 'state']);
    const error = new Error('input/output error');
    await storage.failBatch('state', error);
    let closed = false;
    const closing = storage.close().then(() => {
      closed = true;
    });
    await Promise.resolve();
    expect(closed).toBe(false);
    await storage.completeBatch('log');
    await closing;
    expect([failures, durable]).toEqual([[error], []]);
  });
});

test('a crash leaves what was durable and nothing else', async () => {
  const { clock, storage } = await storageAtWork();
  storage.appendLog(logWrite(p1, { entries: entries(2, 3, 1) }), nothing);
  storage.stageState(p1, [put('a', 'one')], machineState(2));
  await storage.completeBatch('log');
  await storage.completeBatch('log');
  storage.flush();
  clock.pass();
  await storage.completeBatch('state');
  let acknowledged = false;
  storage.appendLog(logWrite(p1, { hardState: hardState(2), truncate: 3, entries: entries(3, 5, 2) }), () => {
    acknowledged = true;
  });
  storage.stageState(p1, [put('a', 'two')], machineState(4, 2));
  storage.flush();
  const after = await storage.crash();
  expect(after.group(p1).hardState).toEqual(hardState(1));
  expect(read(after, p1, 1, 9)).toEqual(bodies(entries(1, 3, 1)));
  expect([value(after, p1, 'a'), after.group(p1).machineState]).toEqual(['one', machineState(2)]);
  expect(acknowledged).toBe(false);
});
