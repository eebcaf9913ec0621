/** The lease steps of one partition, and their encodings. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { changesOf } from '../../../../src/core/kv/changes.ts';
import { commandHeaderBytes, decodeCommand, encodeCommand, isLeaseRenewal } from '../../../../src/core/kv/command.ts';
import type { LeaseStep } from '../../../../src/core/kv/commands/lease.ts';
import { anyCommand } from '../../../../src/core/kv/commands/table.ts';
import {
  formatLeaseId,
  leaseGraceMs,
  leaseRecordsMax,
  parseLeaseId,
  unknownLease,
} from '../../../../src/core/kv/leases.ts';
import { decodeResult, encodeResult } from '../../../../src/core/kv/result-codec.ts';
import { attachmentTable, leaseTable } from '../../../../src/storage/system-tables/leases.ts';
import { increment, Partition, put, touch, transaction } from '../partition.ts';

const lease = { home: 1, revision: 1 };
const remote = { home: 2, revision: 259 };
const rejected = { type: 'rejected', reason: 'lease_not_found' };
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

function run(partition: Partition, step: LeaseStep, logTime = 1000) {
  return partition.apply({ type: 'lease', ...step }, { logTime });
}

/** The lease ends at log time 6000. */
function withLease(): Partition {
  const partition = new Partition();
  run(partition, { step: 'grant', home: 1, ttlMs: 5000, owner: 'ada' });
  return partition;
}

function revoke(partition: Partition, ...keys: string[]) {
  run(partition, { step: 'end', ids: [lease], owner: undefined });
  return run(partition, { step: 'detach', keys: keys.map((key) => Buffer.from(key)), forget: [lease] });
}

test('a renewal moves the deadline and changes no key', () => {
  const partition = withLease();
  partition.apply(put('k', 'v', { lease }));
  const { result, events, writes } = run(partition, { step: 'renew', ids: [lease, remote], owner: 'ada' }, 3000);
  const record = { id: lease, state: 'active', revision: 1, ttlMs: 5000, expiresAt: 8000, owner: 'ada', stubs: [] };
  expect(result).toEqual({ type: 'leases', records: [record] });
  expect(events).toEqual([]);
  expect(writes.map(({ type }) => type)).toEqual(['lease']);
});

test.each([
  [6000 + leaseGraceMs - 1, 'active'],
  [6000 + leaseGraceMs, 'ended'],
])('a renewal at %i leaves the lease %s', (logTime, state) => {
  const { result } = run(withLease(), { step: 'renew', ids: [lease], owner: undefined }, logTime);
  expect(result).toMatchObject({ records: [{ state }] });
});

test.each([
  [5999, 'active'],
  [6000, 'ended'],
])('an expiry at %i leaves the lease %s', (logTime, state) => {
  expect(run(withLease(), { step: 'expire', ids: [lease] }, logTime).result).toMatchObject({ records: [{ state }] });
});

test.each(['renew', 'end'] as const)('%s by another owner writes nothing', (step) => {
  expect(run(withLease(), { step, ids: [lease], owner: 'bob' }, 2000).writes).toEqual([]);
});

test('an ended lease accepts no renewal, registration or key', () => {
  const partition = withLease();
  run(partition, { step: 'end', ids: [lease], owner: 'ada' });
  expect(run(partition, { step: 'renew', ids: [lease], owner: 'ada' }).writes).toEqual([]);
  expect(run(partition, { step: 'register', id: lease, partition: 2 }).writes).toEqual([]);
  expect(partition.apply(put('k', 'v', { lease }))).toMatchObject({ result: rejected, writes: [] });
});

test('only the stub that was opened becomes active, and it never opens again', () => {
  const partition = new Partition();
  const activate = (revision: number) => run(partition, { step: 'activate', id: remote, revision });
  const putKey = () => partition.apply(put('k', 'v', { lease: remote })).result;
  run(partition, { step: 'open', id: remote, owner: '' });
  expect(putKey()).toEqual(rejected);
  activate(1);
  expect(putKey()).toMatchObject({ type: 'put' });
  expect(run(partition, { step: 'expire', ids: [remote] }).writes).toEqual([]);

  run(partition, { step: 'end', ids: [remote], owner: undefined });
  expect([activate(1).writes, run(partition, { step: 'open', id: remote, owner: '' }).writes]).toEqual([[], []]);
  run(partition, { step: 'detach', keys: [Buffer.from('k')], forget: [remote] });
  expect(activate(1).writes).toEqual([]);
  run(partition, { step: 'open', id: remote, owner: '' });
  expect(activate(1).writes).toEqual([]);
  expect(putKey()).toEqual(rejected);
});

test('the end of a lease deletes exactly the attached versions, and notifies watchers', () => {
  const partition = withLease();
  const keys = ['kept', 'touched', 'overwritten', 'incremented', 'twice', 'undone'];
  for (const key of keys.slice(0, 4)) partition.apply(put(key, '1', { lease }));
  partition.apply(put('undone', '0'));
  partition.apply(transaction(touch('touched', 60_000), put('overwritten', '2'), increment('incremented')));
  partition.apply(transaction(put('twice', '1', { lease }), put('twice', '2')));
  expect(partition.apply(transaction(put('undone', 'x', { lease }), increment('undone'))).writes).toEqual([]);

  const { kept } = revoke(partition, ...keys, 'kept');
  expect([...partition.records.keys()].toSorted()).toEqual(['incremented', 'overwritten', 'twice', 'undone']);
  expect([partition.attachments.size, partition.leases.size, partition.leaseCount]).toEqual([0, 0, 0]);
  const detach = { type: 'lease', step: 'detach', keys: keys.map((key) => Buffer.from(key)), forget: [] } as const;
  const changes = changesOf({ index: 9, body: encodeCommand(detach) }, kept);
  expect(changes.map(({ type, key }) => `${type} ${Buffer.from(key).toString()}`)).toEqual([
    'delete kept',
    'delete touched',
  ]);
});

test('a put with keepLease stays attached only if the current version is, even to a lease that has ended', () => {
  const partition = withLease();
  const keeping = (key: string) => put(key, '2', { keepLease: true });
  const keys = ['kept', 'touched', 'late', 'detached', 'overwritten', 'same entry', 'new'];
  for (const key of keys.slice(0, 5)) partition.apply(put(key, '1', { lease }));
  partition.apply(put('detached', '1'));
  for (const key of ['kept', 'kept', 'detached', 'new']) partition.apply(keeping(key));
  partition.apply(transaction(touch('touched', 60_000), keeping('touched')));
  partition.apply(transaction(put('overwritten', '1'), keeping('overwritten')));
  partition.apply(transaction(put('same entry', '1', { lease }), keeping('same entry')));
  run(partition, { step: 'end', ids: [lease], owner: undefined });
  expect(partition.apply(keeping('late')).result).toMatchObject({ type: 'put' });

  revoke(partition, ...keys);
  expect([...partition.records.keys()].toSorted()).toEqual(['detached', 'new', 'overwritten']);
  expect(partition.attachments.size).toBe(0);
});

test.each([put('k', '2', { keepLease: true }), increment('k', 1n, { keepLease: true })])(
  'a prepared $type with keepLease does not save a key whose lease has ended since',
  (keeping) => {
    const partition = withLease();
    const id = { home: 2, revision: 7 };
    const share = transaction(put('k', '1', { lease }), keeping, put('other', '3'));
    const limits = { timeoutMs: 1000, readBytesMax: 1, waits: false, failsEarly: false, request: undefined };
    partition.apply({ type: 'two_phase', step: 'prepare', id, share, ...limits });
    revoke(partition);
    partition.apply({ type: 'two_phase', step: 'finish', id, revision: 2, branch: 'then' });
    expect([...partition.records.keys()]).toEqual(['other']);
  },
);

test('an increment stays attached only with keepLease', () => {
  const partition = withLease();
  const keeping = (key: string) => increment(key, 1n, { keepLease: true });
  const keys = ['kept', 'late', 'detached', 'same entry', 'new'];
  for (const key of keys.slice(0, 3)) partition.apply(put(key, '1', { lease }));
  partition.apply(transaction(increment('detached')));
  for (const key of ['kept', 'kept', 'detached', 'new']) partition.apply(transaction(keeping(key)));
  partition.apply(transaction(put('same entry', '1', { lease }), keeping('same entry')));
  run(partition, { step: 'end', ids: [lease], owner: undefined });
  expect(partition.apply(transaction(keeping('late'))).result).toMatchObject({ results: [{ type: 'value' }] });

  revoke(partition, ...keys);
  expect([...partition.records.keys()].toSorted()).toEqual(['detached', 'new']);
  expect(partition.attachments.size).toBe(0);
});

test('keepLease is bit 5 of an increment too, which is otherwise encoded as released', () => {
  for (const [operation, flags] of [
    [increment('k'), '00'],
    [increment('k', 1n, { keepLease: true }), '20'],
  ] as const) {
    expect(hex(encodeCommand(transaction(operation)))).toContain(`04${flags}00016b0000000000000001`);
    expect(decodeCommand(encodeCommand(transaction(operation))).command).toEqual(transaction(operation));
  }
});

test('keepLease is bit 5 of the flags', () => {
  const keeping = put('k', 'v', { keepLease: true, contentType: '' });
  expect(hex(encodeCommand(keeping).subarray(commandHeaderBytes))).toBe('012000016b000076');
  expect(decodeCommand(encodeCommand(keeping)).command).toEqual(keeping);
});

test('detach leaves an active lease and its keys, including a key that moved to it', () => {
  const partition = withLease();
  const second = { home: 1, revision: 2 };
  run(partition, { step: 'grant', home: 1, ttlMs: 5000, owner: '' });
  partition.apply(put('k', 'first', { lease }));
  partition.apply(put('k', 'second', { lease: second }));
  revoke(partition, 'k');
  expect(run(partition, { step: 'detach', keys: [Buffer.from('k')], forget: [second, lease] }).writes).toEqual([]);
  expect([partition.value('k'), partition.leaseCount]).toEqual(['second', 1]);
});

test('a full partition rejects grants and stubs', () => {
  const partition = new Partition();
  partition.leaseCount = leaseRecordsMax;
  const full = { result: { type: 'rejected', reason: 'too_many_leases' }, writes: [] };
  expect(run(partition, { step: 'grant', home: 1, ttlMs: 1000, owner: '' })).toMatchObject(full);
  expect(run(partition, { step: 'open', id: remote, owner: '' })).toMatchObject(full);
});

const remoteHex = '00000002 0000000000000103';

test.each<[LeaseStep, string]>([
  [{ step: 'grant', home: 2, ttlMs: 1000, owner: 'a' }, '00 00000002 000003e8 0161'],
  [{ step: 'renew', ids: [remote], owner: 'a' }, `01 0001 ${remoteHex} 01 0161`],
  [{ step: 'end', ids: [remote], owner: undefined }, `02 0001 ${remoteHex} 00`],
  [{ step: 'expire', ids: [remote] }, `03 0001 ${remoteHex}`],
  [{ step: 'open', id: remote, owner: '' }, `04 ${remoteHex} 00`],
  [{ step: 'register', id: remote, partition: 3 }, `05 ${remoteHex} 00000003`],
  [{ step: 'activate', id: remote, revision: 4 }, `06 ${remoteHex} 0000000000000004`],
  [{ step: 'detach', keys: [Buffer.from('k')], forget: [remote] }, `07 0001 00016b 0001 ${remoteHex}`],
])('%o has its stored encoding', (step, expected) => {
  const command = { type: 'lease', ...step } as const;
  const body = encodeCommand(command);
  expect(hex(body.subarray(commandHeaderBytes))).toBe(`13 ${expected}`.replaceAll(' ', ''));
  expect(decodeCommand(body).command).toEqual(command);
  expect(() => decodeCommand(body.subarray(0, -1))).toThrow('truncated');
  expect(isLeaseRenewal(body)).toBe(step.step === 'renew');
  expect(anyCommand.grows(command)).toBe(step.step === 'grant' || step.step === 'open');
});

test('a leased put, the rows and the results have their stored encodings', () => {
  const leased = put('k', 'v', { lease: remote, keepTtl: true, contentType: '' });
  expect(hex(encodeCommand(leased).subarray(commandHeaderBytes))).toBe(
    `01 18 00016b ${remoteHex} 0000 76`.replaceAll(' ', ''),
  );
  expect(decodeCommand(encodeCommand(leased)).command).toEqual(leased);

  const record = {
    id: remote,
    state: 'ended',
    revision: 4,
    ttlMs: 1000,
    expiresAt: 5,
    owner: 'a',
    stubs: [3],
  } as const;
  const recordHex = `${remoteHex} 02 0000000000000004 000003e8 0000000000000005 0161 0001 00000003`.replaceAll(' ', '');
  expect(hex(leaseTable.encode(record))).toBe(recordHex);
  expect(hex(attachmentTable.encode({ lease: remote, recordRevision: 4, revision: 5 }))).toBe(
    `${remoteHex} 0000000000000004 0000000000000005`.replaceAll(' ', ''),
  );
  const results = [
    [{ type: 'leases', records: [record] }, `160001${recordHex}`],
    [{ type: 'keys', more: true, keys: [Buffer.from('k')] }, '1701000100016b'],
  ] as const;
  for (const [result, expected] of results) {
    expect(hex(encodeResult(result))).toBe(expected);
    expect(decodeResult(encodeResult(result))).toEqual(result);
  }
});

test('an id has one spelling, and all other text names an unknown lease', async () => {
  const id = fc.record({
    home: fc.integer({ min: 1, max: 1e8 }),
    revision: fc.maxSafeNat().map((n) => Math.max(1, n)),
  });
  await fc.assert(
    fc.property(
      id,
      fc.string({ unit: fc.constantFrom(...Array.from('0019-- .e\n')), maxLength: 24 }),
      (lease, text) => {
        expect(parseLeaseId(formatLeaseId(lease))).toEqual(lease);
        const parsed = parseLeaseId(text);
        expect(parsed === unknownLease || formatLeaseId(parsed) === text).toBe(true);
      },
    ),
    { numRuns: 500 },
  );
});
