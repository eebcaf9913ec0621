/** Values with a TTL and idempotency records, with their time indexes: staged, durable, reopened and in a snapshot. */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { MachineState, RememberedResult, StateWrite } from '../../src/core/kv/types.ts';
import type { Storage } from '../../src/core/ports/storage.ts';
import type { LogIndex } from '../../src/core/raft/types.ts';
import {
  append,
  bytes,
  entries,
  hardState,
  installOf,
  logWrite,
  p1,
  present,
  record,
  settled,
  stage,
  stateOf,
  transferFrom,
} from './building.ts';
import type { StorageHarness } from './contract.ts';

const allTimes = { after: undefined, through: Infinity, limit: 100 };
const text = (name: Uint8Array): string => Buffer.from(name).toString();

/** Always the same revision and value, as `touch` writes them. */
function expiring(expiresAt: number, expiresBefore: number): StateWrite {
  return { type: 'put', key: bytes('k'), record: { ...record('v', 1), expiresAt }, expiresBefore };
}

function resultAt(at: number): RememberedResult {
  return { at, digest: Buffer.alloc(16, at), result: { type: 'deleted', revision: at } };
}

const remember = (name: string, at: number): StateWrite => ({
  type: 'remember',
  name: bytes(name),
  remembered: resultAt(at),
});
const forget = (name: string, at: number): StateWrite => ({ type: 'forget', name: bytes(name), at });

export function recordFamilyContract(name: string, makeHarness: () => StorageHarness): void {
  describe(`storage contract, record families: ${name}`, () => {
    let harness: StorageHarness;
    let storage: Storage;
    let appliedIndex: number;

    beforeEach(async () => {
      harness = makeHarness();
      storage = await harness.open({ stateFlushDelayMs: 5 });
      await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 20, 1) }));
      appliedIndex = 0;
    });
    afterEach(() => harness.cleanUp());

    function apply(writes: readonly StateWrite[], counts: Partial<MachineState>): void {
      appliedIndex += 1;
      storage.stageState(p1, writes, { ...stateOf({ k: 'v' }, appliedIndex), ...counts });
    }

    /** Installing also compares the snapshot's records with its counters, which reveals a leftover index entry. */
    async function inEveryPhase(check: () => Promise<void>): Promise<void> {
      await check();
      await settled(storage);
      await check();
      storage = await harness.reopen();
      await check();
      const transfer = await transferFrom(storage, p1);
      storage = await harness.open({ stateFlushDelayMs: 5 });
      await stage(storage, p1, transfer);
      await append(storage, installOf(p1, transfer));
      await check();
    }

    test.each([
      ['extended', [100, 200]],
      ['shortened', [200, 100]],
      ['unchanged', [100, 100]],
      ['added', [0, 100]],
      ['removed', [100, 0]],
      ['changed and changed back in one batch', [100, 200, 100]],
      ['changed twice in one batch', [100, 200, 300]],
    ])('a TTL is %s under the same revision', async (_, [first = 0, ...later]) => {
      apply([expiring(first, 0)], { expiring: Math.sign(first) });
      await settled(storage);
      // Fills the header cache and the value cache.
      expect(storage.state(p1).get(bytes('k'))?.expiresAt).toBe(first);
      let expiresAt = first;
      for (const next of later) {
        apply([expiring(next, expiresAt)], { expiring: Math.sign(next) });
        expiresAt = next;
      }
      await inEveryPhase(async () => {
        expect(storage.state(p1).header(bytes('k'))).toMatchObject({ revision: 1, expiresAt });
        expect(storage.state(p1).get(bytes('k'))).toEqual({ ...record('v', 1), expiresAt });
        const indexed = (await storage.expiringKeys(p1, allTimes)).map((due) => ({ ...due, key: text(due.key) }));
        expect(indexed).toEqual(expiresAt === 0 ? [] : [{ key: 'k', expiresAt, revision: 1, generation: 1 }]);
      });
    });

    test('idempotency records are found by name and in time order', async () => {
      apply([expiring(0, 0), remember('a', 30), remember('b', 10), remember('c', 20)], { remembered: 3 });
      await settled(storage);
      apply([forget('c', 20), forget('b', 10), remember('b', 40), remember('d', 30)], { remembered: 3 });
      apply([], { remembered: 3 });
      await inEveryPhase(async () => {
        const expected = [resultAt(30), resultAt(40), undefined, resultAt(30)];
        for (const expectedAt of [undefined, 10, 30]) {
          const found = ['a', 'b', 'c', 'd'].map((one) => storage.state(p1).remembered(bytes(one), expectedAt));
          expect(found).toEqual(expected);
        }
        const inOrder = await storage.rememberedResults(p1, allTimes);
        expect(inOrder.map((one) => `${one.at} ${text(one.name)}`)).toEqual(['30 a', '30 d', '40 b']);
      });
    });

    test('the commit horizon is kept', async () => {
      expect(storage.state(p1).transactions().commitHorizon).toBe(0);
      apply([expiring(0, 0), { type: 'commit_horizon', revision: 2 ** 44 + 7 }], {});
      await inEveryPhase(() =>
        Promise.resolve(expect(storage.state(p1).transactions().commitHorizon).toBe(2 ** 44 + 7)),
      );
    });

    test('the locks of every slot are kept, and a released one stays released', async () => {
      const keys = ['a', 'b', 'c'];
      const intents = keys.map((key, slot): StateWrite => {
        const id = { home: 2, revision: slot + 1 };
        const share = Buffer.alloc(0);
        return {
          type: 'transaction',
          slot,
          record: {
            type: 'intent',
            id,
            at: 1,
            timeoutMs: 1000,
            revision: 1,
            generation: 1,
            keys: [bytes(key)],
            share,
          },
        };
      });
      const locked = () => keys.filter((key) => storage.state(p1).transactions().isLocked(bytes(key)));
      expect(locked()).toEqual([]);
      apply([expiring(0, 0), { type: 'slot_count', count: 3 }, ...intents], {});
      apply([{ type: 'transaction', slot: 1, record: undefined }], {});
      await inEveryPhase(() => Promise.resolve(expect(locked()).toEqual(['a', 'c'])));
    });

    // Replicas of different versions exchange both, so these values never change.
    test('a state with every family has this snapshot and this digest', async () => {
      apply([expiring(100, 0), remember('a', 30), remember('b', 10)], { expiring: 1, remembered: 2 });
      const reading = present(await present(storage.openBarrier(p1, 1 as LogIndex)).reached);
      await reading.read(Infinity);
      const { sum, records, miscounted } = reading.digest();
      reading.close();
      expect({ records, miscounted }).toEqual({ records: 6, miscounted: undefined });
      expect(Buffer.from(sum).toString('hex')).toBe('c7c1a2c2f1c6365c8fb9ffa3dc0144365b868e308bad964925c7bcb6b4b65e11');
      const { chunks } = await transferFrom(storage, p1);
      expect(createHash('sha256').update(Buffer.concat(chunks)).digest('hex')).toBe(
        'bf7cd22a429ec1c9310a518bc9ee8e7798e1da200234841ef53c8b73cc9de447',
      );
    });
  });
}
