/**
 * Golden bytes of the on-disk formats. A change here would make existing directories unreadable, so it needs a new
 * version byte and a reader for the old one.
 */
import { describe, expect, test } from 'vitest';
import { crc32 } from 'node:zlib';
import { Scratch } from '../../../src/base/bytes.ts';
import { emptyMachineState } from '../../../src/core/kv/machine.ts';
import type { LogIndex, ReplicaId, Term } from '../../../src/core/raft/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { encodeMark } from '../../../src/storage/high-water.ts';
import {
  decodeTombstone,
  decodeEntry,
  decodeHardState,
  decodeLogStart,
  decodeReplica,
  decodeSequence,
  encodeTombstone,
  encodeEntry,
  encodeHardState,
  encodeLogStart,
  encodeReplica,
  encodeSequence,
} from '../../../src/storage/format/records.ts';
import { type EncodedRecord } from '../../../src/storage/format/sealing.ts';
import {
  decodeConfigurationRecord,
  decodeStateHeaders,
  decodeStagedSnapshot,
  decodeUnswept,
  encodeConfigurationRecord,
  encodeStateMarker,
  encodeStateHeaders,
  encodeStagedSnapshot,
  encodeUnswept,
  headerRowBytes,
  writeHeaderRow,
} from '../../../src/storage/format/state-records.ts';
import { decodeExpiryEntry, encodeExpiryEntry } from '../../../src/storage/format/expiry-record.ts';
import {
  idempotencyTable,
  sessionHorizonName,
  sessionHorizonTable,
} from '../../../src/storage/system-tables/idempotency.ts';
import { restoreRowName, restoreTable } from '../../../src/storage/system-tables/restore.ts';
import {
  decodeIndexEntry,
  decodeRow,
  encodeIndexEntry,
  encodeRow,
} from '../../../src/storage/system-tables/system-table.ts';
import { commitHorizonTable, onlyRowName } from '../../../src/storage/system-tables/transactions.ts';
import { decodeValue, encodeValue } from '../../../src/storage/format/value-record.ts';
import { bytes, present } from '../building.ts';

const scratch = new Scratch();
const digest = Buffer.from(Array.from({ length: 16 }, (_, position) => position));
const sealedRestore = { phase: 'sealed', attempt: 259, servedGeneration: 2, backupId: 'ab' } as const;
const session = { at: 259, sequence: 9, results: new Map([[2, { digest, result: { type: 'not_found' } as const }]]) };
const anyChecksum: unknown = expect.any(Number);
const partition = 0x01020304 as PartitionId;
const entry = { index: 258 as LogIndex, term: 7 as Term, kind: 1 as const, body: bytes('put') };
const value = {
  value: bytes('world'),
  contentType: 'text/plain',
  revision: 258,
  generation: 1,
  expiresAt: 1_800_000_000_000,
};

const machineState = {
  appliedIndex: 258,
  appliedTerm: 7,
  logTime: 1_700_000_000_000,
  keys: 2,
  bytes: 2 ** 53 - 1,
  expiring: 1,
  remembered: 3,
};

/** A machine state, as u64 fields. */
const goldenHead =
  '0000000000000102 0000000000000007 0000018bcfe56800 0000000000000002 001fffffffffffff' +
  '0000000000000001 0000000000000003 0000000000000001 0000000000000001 0000000000000011';

const written: Record<
  string,
  {
    encode: () => EncodedRecord;
    decode: (key: Buffer, value: Buffer) => unknown;
    key: string;
    value: string;
    content: unknown;
  }
> = {
  'log entry': {
    encode: () => encodeEntry(scratch, partition, entry, 0xdeadbeef),
    decode: decodeEntry,
    key: '01020304 04 0000000000000102',
    //      version, kind, term, predecessor's checksum, body
    value: '01 01 0000000000000007 deadbeef 707574',
    content: { entry, previousChecksum: 0xdeadbeef, checksum: anyChecksum },
  },
  'hard state': {
    encode: () => encodeHardState(scratch, partition, { currentTerm: 7 as Term, votedFor: 3 as ReplicaId }),
    decode: decodeHardState,
    key: '01020304 01',
    value: '01 0000000000000007 0000000000000003',
    content: { currentTerm: 7, votedFor: 3 },
  },
  replica: {
    encode: () => encodeReplica(scratch, partition, 5 as ReplicaId),
    decode: decodeReplica,
    key: '01020304 0c',
    value: '01 0000000000000005',
    content: 5,
  },
  tombstone: {
    encode: () =>
      encodeTombstone(scratch, partition, {
        through: 5 as ReplicaId,
        firstIndex: 259 as LogIndex,
        lastIndex: 300 as LogIndex,
        configuration: bytes('who'),
      }),
    decode: decodeTombstone,
    key: '01020304 00',
    value: '01 0000000000000005 0000000000000103 000000000000012c 77686f',
    content: { through: 5, firstIndex: 259, lastIndex: 300, configuration: bytes('who') },
  },
  'log start': {
    encode: () =>
      encodeLogStart(scratch, partition, {
        firstIndex: 259 as LogIndex,
        previousTerm: 7 as Term,
        previousChecksum: 0xdeadbeef,
      }),
    decode: decodeLogStart,
    key: '01020304 02',
    value: '01 0000000000000103 0000000000000007 00000000deadbeef',
    content: { firstIndex: 259, previousTerm: 7, previousChecksum: 0xdeadbeef },
  },
  "two groups' machine states, one without a configuration of its own": {
    encode: () => {
      const rows = Buffer.alloc(2 * headerRowBytes);
      writeHeaderRow(rows, 0, partition, { machineState, area: 1, configurationIndex: 17 as LogIndex });
      const empty = { machineState: emptyMachineState, area: 0, configurationIndex: undefined } as const;
      writeHeaderRow(rows, headerRowBytes, 65 as PartitionId, empty);
      return encodeStateHeaders(scratch, 2, rows);
    },
    decode: decodeStateHeaders,
    key: 'ffffffff 0e 0000000000000002',
    //      version; of each: partition, applied index, applied term, log time, keys, bytes,
    //      expiring keys, results, live area, has a configuration, its index
    value: `01 0000000001020304 ${goldenHead} 0000000000000041 ${'0000000000000000'.repeat(10)}`,
    content: new Map([
      [partition, { machineState, area: 1, configurationIndex: 17 }],
      [65, { machineState: emptyMachineState, area: 0, configurationIndex: undefined }],
    ]),
  },
  configuration: {
    encode: () => encodeConfigurationRecord(scratch, partition, { index: 17 as LogIndex, body: bytes('members') }),
    decode: decodeConfigurationRecord,
    key: '01020304 07',
    //      version, index, body
    value: '01 0000000000000011 6d656d62657273',
    content: { index: 17, body: bytes('members') },
  },
  'staged snapshot': {
    encode: () =>
      encodeStagedSnapshot(scratch, partition, {
        machineState,
        area: 1,
        configuration: { index: 17 as LogIndex, body: bytes('members') },
      }),
    decode: decodeStagedSnapshot,
    key: '01020304 08',
    //      version, the machine state's counters, area, configuration's index and body
    value:
      '01 0000000000000102 0000000000000007 0000018bcfe56800 0000000000000002 001fffffffffffff' +
      '0000000000000001 0000000000000003 0000000000000001 0000000000000011 6d656d62657273',
    content: { machineState, area: 1, configuration: { index: 17, body: bytes('members') } },
  },
  'staged snapshot without a configuration of its own': {
    encode: () => encodeStagedSnapshot(scratch, partition, { machineState, area: 0, configuration: undefined }),
    decode: decodeStagedSnapshot,
    key: '01020304 08',
    value:
      '01 0000000000000102 0000000000000007 0000018bcfe56800 0000000000000002 001fffffffffffff' +
      '0000000000000001 0000000000000003 0000000000000000 0000000000000000',
    content: { machineState, area: 0, configuration: undefined },
  },
  'sweeping mark': {
    encode: () => encodeUnswept(scratch, partition, bytes('key')),
    decode: decodeUnswept,
    key: '01020304 09',
    //      version, the key at which the sweep resumes
    value: '01 6b6579',
    content: bytes('key'),
  },
  'value with everything': {
    encode: () => encodeValue(scratch, partition, 0, bytes('hello'), value),
    decode: decodeValue,
    key: '01020304 05 03 68656c6c6f',
    //      version, flags, revision, generation, expiry time, content type, value
    value: '01 03 0000000000000102 00000001 000001a3185c5000 000a 746578742f706c61696e 776f726c64',
    content: value,
  },
  'value of the other area': {
    encode: () => encodeValue(scratch, partition, 1, bytes('h'), { ...value, contentType: '', expiresAt: 0 }),
    decode: decodeValue,
    key: '01020304 0a 03 68',
    value: '01 00 0000000000000102 00000001 776f726c64',
    content: { ...value, contentType: '', expiresAt: 0 },
  },
  'value, bare and empty': {
    encode: () =>
      encodeValue(scratch, partition, 0, bytes('h'), { ...value, value: bytes(''), contentType: '', expiresAt: 0 }),
    decode: decodeValue,
    key: '01020304 05 03 68',
    value: '01 00 0000000000000102 00000001',
    content: { ...value, value: bytes(''), contentType: '', expiresAt: 0 },
  },
  'idempotency record': {
    encode: () =>
      encodeRow(
        scratch,
        { partition, area: 0 },
        idempotencyTable,
        bytes('name'),
        idempotencyTable.encode({ at: 259, digest, result: { type: 'not_found' } }),
      ),
    decode: (key, value) => decodeRow(idempotencyTable, key, value),
    key: '01020304 05 00 6e616d65',
    //      version, log time, digest, result
    value: '01 0000000000000103 000102030405060708090a0b0c0d0e0f 03',
    content: { at: 259, digest, result: { type: 'not_found' } },
  },
  'session record': {
    encode: () =>
      encodeRow(scratch, { partition, area: 0 }, idempotencyTable, bytes('\0s'), idempotencyTable.encode(session)),
    decode: (key, value) => decodeRow(idempotencyTable, key, value),
    key: '01020304 05 00 0073',
    //      version, tag, log time, sequence number, position, digest, length, result
    value: '01 ff 0000000000000103 00000009 0002 000102030405060708090a0b0c0d0e0f 00000001 03',
    content: session,
  },
  'session horizon': {
    encode: () =>
      encodeRow(
        scratch,
        { partition, area: 0 },
        sessionHorizonTable,
        sessionHorizonName,
        sessionHorizonTable.encode(259),
      ),
    decode: (key, value) => decodeRow(sessionHorizonTable, key, value),
    key: '01020304 05 0400',
    value: '01 0000000000000103',
    content: 259,
  },
  'commit horizon': {
    encode: () =>
      encodeRow(scratch, { partition, area: 0 }, commitHorizonTable, onlyRowName, commitHorizonTable.encode(259)),
    decode: (key, value) => decodeRow(commitHorizonTable, key, value),
    key: '01020304 05 040e',
    value: '01 0000000000000103',
    content: 259,
  },
  restore: {
    encode: () =>
      encodeRow(scratch, { partition, area: 0 }, restoreTable, restoreRowName, restoreTable.encode(sealedRestore)),
    decode: (key, value) => decodeRow(restoreTable, key, value),
    key: '01020304 05 0408',
    //      version, phase, attempt, generation, length, backup id
    value: '01 03 0000000000000103 00000002 02 6162',
    content: sealedRestore,
  },
  'idempotency index entry': {
    encode: () => encodeIndexEntry(scratch, { partition, area: 1 }, idempotencyTable, { at: 259, name: bytes('name') }),
    decode: (key, value) => decodeIndexEntry(idempotencyTable, key, value),
    //    log time, name
    key: '01020304 0a 01 0000000000000103 6e616d65',
    value: '01',
    content: { at: 259, name: bytes('name') },
  },
  'expiry index entry': {
    encode: () =>
      encodeExpiryEntry(
        scratch,
        { partition, area: 0 },
        { key: bytes('h'), expiresAt: 260, revision: 258, generation: 1 },
      ),
    decode: decodeExpiryEntry,
    //    expiry time, key
    key: '01020304 05 02 0000000000000104 68',
    //      version, revision, generation
    value: '01 0000000000000102 00000001',
    content: { key: bytes('h'), expiresAt: 260, revision: 258, generation: 1 },
  },
  'batch sequence': {
    encode: () =>
      encodeSequence(scratch, {
        sequence: 66,
        firstSequence: 2,
        startCount: 5,
        batchBytes: 4096,
        previousChecksum: 0xdeadbeef,
      }),
    decode: decodeSequence,
    key: 'ffffffff 06 0000000000000042',
    //      version, first sequence kept, start count, batch bytes, predecessor's checksum
    value: '01 0000000000000002 0000000000000005 0000000000001000 00000000deadbeef',
    content: {
      sequence: 66,
      firstSequence: 2,
      startCount: 5,
      batchBytes: 4096,
      previousChecksum: 0xdeadbeef,
      checksum: anyChecksum,
    },
  },
};

function fromHex(hex: string): Buffer {
  return Buffer.from(hex.replaceAll(' ', ''), 'hex');
}

/** Content, then the CRC-32 over key and content. */
function sealed(key: Buffer, content: Buffer): Buffer {
  const checksum = Buffer.alloc(4);
  checksum.writeUInt32BE(crc32(Buffer.concat([key, content])));
  return Buffer.concat([content, checksum]);
}

describe.each(Object.entries(written))('%s', (_name, golden) => {
  const key = fromHex(golden.key);
  const stored = sealed(key, fromHex(golden.value));

  test('is written as these bytes', () => {
    const record = golden.encode();
    expect(record.key.toString('hex')).toBe(key.toString('hex'));
    expect(record.value.toString('hex')).toBe(stored.toString('hex'));
    expect(record.checksum).toBe(stored.readUInt32BE(stored.length - 4));
  });

  test('is read back from them', () => {
    expect(golden.decode(key, stored)).toEqual(golden.content);
  });

  test('is rejected with any bit flipped, when truncated, or under another key', () => {
    const refused = (wrongKey: Buffer, wrongValue: Buffer): void =>
      expect(() => golden.decode(wrongKey, wrongValue)).toThrow(expect.objectContaining({ name: 'StorageCorruption' }));
    for (let bit = 0; bit < 8 * stored.length; bit += 1) refused(key, turned(stored, bit));
    for (let length = 0; length < stored.length; length += 1) refused(key, stored.subarray(0, length));
    for (let bit = 0; bit < 8 * key.length; bit += 1) refused(turned(key, bit), stored);
  });

  test('is rejected with an unknown version, which the error names', () => {
    const newer = sealed(key, Buffer.concat([Buffer.from([2]), fromHex(golden.value).subarray(1)]));
    expect(() => golden.decode(key, newer)).toThrow('has version 2, but this node supports up to 1');
  });
});

test('the state marker has fixed bytes', () => {
  const key = fromHex('01020304 03');
  const mark = encodeStateMarker(scratch, partition);
  expect([mark.key, mark.value]).toEqual([key, sealed(key, fromHex('02'))]);
});

test.each([
  ['value of key "h" has fields beyond its end', '01020304 05 03 68', '01 02 0000000000000102 00000001 ffff 61'],
  [
    'machine states has the invalid flag 2: expected 0 or 1',
    'ffffffff 0e 0000000000000000',
    `01 ${'0000000000000000'.repeat(8)} 0000000000000002 ${'0000000000000000'.repeat(2)}`,
  ],
  [
    'staged snapshot has the invalid flag 3: expected 0 or 1',
    '01020304 08',
    `01 ${'0000000000000000'.repeat(7)} 0000000000000003 ${'0000000000000000'.repeat(2)}`,
  ],
])('%s: a valid checksum is not enough', (message, hexKey, hex) => {
  const key = fromHex(hexKey);
  const decode = { 5: decodeValue, 8: decodeStagedSnapshot, 14: decodeStateHeaders }[key[4] as 5 | 8 | 14];
  expect(() => decode(key, sealed(key, fromHex(hex)))).toThrow(message);
});

function turned(bytes: Buffer, bit: number): Buffer {
  const copy = Buffer.from(bytes);
  copy[bit >> 3] = present(copy[bit >> 3]) ^ (1 << (bit & 7));
  return copy;
}

test('the checksums have these fixed values', () => {
  const checksums = Object.values(written).map((golden) => golden.encode().checksum.toString(16));
  expect(checksums).toMatchInlineSnapshot(`
    [
      "6c19e0ac",
      "8898d5a4",
      "96828cca",
      "e0c4eeca",
      "ac44241c",
      "884111cd",
      "5ac9b0d8",
      "7a3d3d64",
      "76a4108d",
      "d95328b4",
      "de5afad",
      "fb97c7d1",
      "b7abe109",
      "fd56384e",
      "34fd43ed",
      "e99e5432",
      "f7576481",
      "700d8c82",
      "df6c7e80",
      "d01f3fdf",
      "78188a75",
    ]
  `);
});

test('a slot of the high-water mark', () => {
  //      "FHW1", batch, checksum of its sequence record, checksum of all that
  expect(encodeMark({ sequence: 66, checksum: 0xdeadbeef }).toString('hex')).toMatchInlineSnapshot(
    `"464857310000000000000042deadbeef73e44129"`,
  );
});
