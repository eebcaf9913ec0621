/** Uses a table unlike the idempotency table: a longer prefix that sorts after values, no counter, and mutable rows. */
import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Scratch } from '../../../src/base/bytes.ts';
import type { RowPage } from '../../../src/core/ports/storage.ts';
import { areaEnd, areaKey } from '../../../src/storage/format/keys.ts';
import { nothingCounted } from '../../../src/storage/format/record-family.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { recordFamilies } from '../../../src/storage/state/area-records.ts';
import { readRange } from '../../../src/storage/state/range-read.ts';
import { encodeRowWrite, GroupTables } from '../../../src/storage/system-tables/group-tables.ts';
import { attachmentTable, leaseTable } from '../../../src/storage/system-tables/leases.ts';
import {
  deleteRow,
  familiesOf,
  putRow,
  type RowWrite,
  type SystemTable,
} from '../../../src/storage/system-tables/system-table.ts';
import { bytes, p1, present } from '../building.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

const deadlines: SystemTable<number> = {
  name: 'deadline',
  prefix: Buffer.of(4, 0),
  timeIndex: { prefix: Buffer.of(4, 1), timeOf: (deadline) => deadline },
  encode: (deadline) => Buffer.of(deadline),
  decode: (fields) => fields.u8(),
};
const place = { partition: p1, area: 1 } as const;

async function openTables() {
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: testConfig,
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  onTestFinished(() => database.close().then(() => fs.rmSync(directory, { recursive: true })));
  const tables = new GroupTables(database, place, nothingCounted);
  const stage = (ordinal: number, ...writes: RowWrite[]) => {
    for (const write of writes) tables.stage(ordinal, write, nothingCounted);
    return async function flush(): Promise<void> {
      const batch = database.batch();
      for (const write of writes) encodeRowWrite(write, place, batch, new Scratch());
      await batch.write();
      for (const write of writes) tables.durable(ordinal, write);
    };
  };
  return { database, tables, stage };
}

test('a replaced or deleted row takes its index entry with it, and shows its newest version meanwhile', async () => {
  const { database, tables, stage } = await openTables();
  const [a, b, c] = [bytes('a'), bytes('b'), bytes('c')];
  const flushes = [
    stage(1, putRow(deadlines, a, 10), putRow(deadlines, b, 20), putRow(deadlines, c, 30)),
    stage(2, putRow(deadlines, a, 40, 10), deleteRow(deadlines, b, 20), putRow(deadlines, c, 30, 30)),
  ];
  for (const flush of [() => Promise.resolve(), ...flushes]) {
    await flush();
    expect([a, b, c].map((name) => tables.get(deadlines, name))).toEqual([40, undefined, 30]);
    expect(await tables.byTime(deadlines, { after: undefined, through: Infinity, limit: 9 })).toEqual([
      { at: 30, name: c },
      { at: 40, name: a },
    ]);
  }
  const stored: string[] = [];
  for await (const [key, value] of database.scan({ from: areaKey(p1, 1, bytes('')), to: areaEnd(p1, 1) })) {
    expect(present(familiesOf(deadlines)[present(key[6])]).verify(key, value)).toEqual(nothingCounted);
    stored.push(key.toString('hex', 5));
  }
  expect(stored).toEqual(['040061', '040063', '0401000000000000001e63', '0401000000000000002861']);
});

test.each([1, 2, 3, 9])('pages of %i rows show each row once, whether it is staged or durable', async (limit) => {
  const { tables, stage } = await openTables();
  await stage(1, ...['b', 'c', 'd', 'f'].map((name) => putRow(deadlines, bytes(name), 1)))();
  const added = ['a', 'e', 'g'].map((name) => putRow(deadlines, bytes(name), 2));
  const flush = stage(2, ...added, putRow(deadlines, bytes('d'), 3, 1), deleteRow(deadlines, bytes('c'), 1));
  const readAll = async (): Promise<string[]> => {
    const found: string[] = [];
    for (let from: Uint8Array | undefined = bytes(''); from !== undefined;) {
      const { rows, next }: RowPage<number> = await tables.byName(deadlines, { from, limit });
      found.push(...rows.map(({ name, row }) => `${Buffer.from(name).toString()}${row}`));
      from = next;
    }
    return found.sort();
  };
  const expected = ['a2', 'b1', 'd3', 'e2', 'f1', 'g2'];
  expect(await readAll()).toEqual(expected);
  const [during] = await Promise.all([readAll(), flush()]);
  expect([during, await readAll()]).toEqual([expected, expected]);
});

test.each([false, true])('a scan of all values does not reach a table after them (reverse: %s)', async (reverse) => {
  const { database, stage } = await openTables();
  await stage(1, putRow(deadlines, bytes('a'), 10))();
  const all = { from: bytes(''), to: undefined, limit: 9, bytesMax: 99, keysOnly: false, expiredBy: 0, expiredMax: 1 };
  expect((await readRange({ database, ...place, staged: [] }, { ...all, reverse })).values).toEqual([]);
});

test("no record family has a prefix that starts with another family's", () => {
  const prefixes = recordFamilies.map(({ prefix }) => prefix.toString('hex'));
  for (const prefix of prefixes) expect(prefixes.filter((other) => other.startsWith(prefix))).toEqual([prefix]);
});

test('hot rows read the same from memory, after eviction, after a delete and after a snapshot', async () => {
  const { tables, stage } = await openTables();
  const hot: SystemTable<string> = {
    name: 'hot',
    prefix: Buffer.of(4, 9),
    isHot: () => true,
    encode: (text) => Buffer.from(text),
    decode: (fields) => fields.rest().toString(),
  };
  const [a, b, c] = [bytes('a'), bytes('b'), bytes('c')];
  const large = 'é'.repeat(100_000);
  await stage(1, putRow(hot, a, 'one'), putRow(hot, b, 'two'), putRow(hot, c, 'three'))();
  await stage(2, putRow(hot, a, large), deleteRow(hot, b))();
  expect([a, b, c].map((name) => tables.get(hot, name))).toEqual([large, undefined, 'three']);
  await stage(3, ...Array.from({ length: 1000 }, (_, n) => putRow(hot, bytes(`n${n}`), 'é'.repeat(50))))();
  expect([c, bytes('n999')].map((name) => tables.get(hot, name))).toEqual(['three', 'é'.repeat(50)]);
  tables.install({ partition: p1, area: 0 }, nothingCounted);
  expect(tables.get(hot, bytes('n999'))).toBeUndefined();
});

test('a lease and an attachment that were just written are read without the database', async () => {
  const { database, tables, stage } = await openTables();
  const id = { home: 1, revision: 1 };
  const lease = { id, state: 'active', revision: 1, ttlMs: 1000, expiresAt: 2000, owner: 'o', stubs: [2] } as const;
  const attachment = { lease: id, recordRevision: 1, revision: 2 };
  const name = bytes('a');
  await stage(1, putRow(leaseTable, name, lease), putRow(attachmentTable, name, attachment))();
  const get = vi.spyOn(database, 'get');
  expect([tables.get(leaseTable, name), tables.get(attachmentTable, name)]).toEqual([lease, attachment]);
  expect(get).not.toHaveBeenCalled();
});
