/** A key that is written repeatedly costs one record per batch. */
import { expect, test } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import type { DatabaseBatch, StateDatabase } from '../../../src/storage/database.ts';
import { GroupState } from '../../../src/storage/state/group-state.ts';
import { CountsBudget } from '../../../src/storage/state/counts-budget.ts';
import { HeaderCache } from '../../../src/storage/state/header-cache.ts';
import { emptyGroup } from '../../../src/storage/recovery.ts';
import { StatePrefetcher } from '../../../src/storage/state/prefetcher.ts';
import { StateHeaders } from '../../../src/storage/state/state-headers.ts';
import { KeyIndexBudget } from '../../../src/storage/state/key-index.ts';
import { ValueCache } from '../../../src/storage/state/value-cache.ts';
import { decodeValue } from '../../../src/storage/format/value-record.ts';
import { machineState, p1, put } from '../building.ts';

const changes = [[put('b', 'b1'), put('a', 'a1')], [put('c', 'c2')], [put('a', 'a3')], [put('d', 'd4')]];

test.each([
  { batchEnd: 4, expected: ['b1', 'c2', 'a3', 'd4'] },
  { batchEnd: 2, expected: ['b1', 'a1', 'c2'] },
])('a batch up to change $batchEnd omits only the values that it overwrites', ({ batchEnd, expected }) => {
  const shared = {
    headers: new HeaderCache(0, [1, 2]),
    values: new ValueCache(0),
    keys: new KeyIndexBudget(0),
    counts: new CountsBudget(0),
    upkeep: { insertedKeys: 0, requestDividing: () => undefined },
    prefetcher: new StatePrefetcher(undefined, () => undefined),
    stateHeaders: new StateHeaders(new Map()),
  };
  const state = new GroupState({} as StateDatabase, emptyGroup(p1), shared);
  const besides = { configuration: undefined, kept: undefined, logStart: undefined };
  const staged = changes.map((writes, at) => state.stage(at + 1, writes, machineState(at + 1), besides));
  const written: string[] = [];
  const batch = { put: (key, value) => void written.push(decodeValue(key, value).value.toString()) } as DatabaseBatch;
  for (const change of staged.slice(0, batchEnd)) state.encode(change, batchEnd, batch, new Scratch());
  expect(written).toEqual(expected);
});
