/** The `changes` call: valid messages survive a round trip, and malformed ones are refused. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  changesRpc,
  decodeChanges,
  encodeChanges,
  encodeChangesRequest,
  type ChangesResponse,
} from '../../../../src/server/service/watch/changes-messages.ts';
import { KeyRanges } from '../../../../src/core/kv/key-ranges.ts';
import { revisionOf } from '../../../../src/core/kv/revision.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { decodePayload, encodePayload } from '../../../../src/network/transport/payloads.ts';
import { WireReader } from '../../../../src/network/transport/wire.ts';

const { decodeRequest: decodeChangesRequest } = changesRpc;
const partition = 7 as PartitionId;
const question = { partition, after: { generation: 2, index: 40 }, bytesMax: 65_536, waitMs: 5000 };
const version = { generation: 2, revision: revisionOf(2, 41) };
const key = Buffer.from([0xff, 0x00]);
const answer: ChangesResponse = {
  type: 'changes',
  entries: [
    {
      index: 41,
      changes: [
        { type: 'put', key, value: Buffer.from('v'), contentType: 'text/plain', ...version },
        { type: 'delete', key: Buffer.from('a'), ...version },
        { type: 'expire', key: Buffer.from('b'), ...version },
      ],
    },
    {
      index: 43,
      changes: [{ type: 'put', key, value: Buffer.alloc(0), contentType: '', ...version, revision: revisionOf(2, 43) }],
    },
  ],
  through: { generation: 2, index: 50 },
};

test('a request survives a round trip, without extra fields', () => {
  expect(decodeChangesRequest({ ...encodeChangesRequest(question), more: 1 })).toEqual(question);
});

test.each<[string, unknown]>([
  ['nothing', null],
  ['a list', [encodeChangesRequest(question)]],
  ['bytes', Buffer.from('question')],
  ['no partition', { ...encodeChangesRequest(question), partition: undefined }],
  ['a partition beyond 32 bits', { ...encodeChangesRequest(question), partition: 2 ** 32 }],
  ['an incarnation that is a text', { ...encodeChangesRequest(question), incarnation: '2' }],
  ['an index below 0', { ...encodeChangesRequest(question), index: -1 }],
  ['an index beyond 2^53', { ...encodeChangesRequest(question), index: 2 ** 53 }],
  ['no bound on bytes', { ...encodeChangesRequest(question), bytesMax: Infinity }],
  ['half a millisecond', { ...encodeChangesRequest(question), waitMs: 0.5 }],
])('%s is not a valid request', (_what, payload) => {
  expect(decodeChangesRequest(payload)).toBeUndefined();
});

test('responses survive a round trip, also over the wire', () => {
  const answers: ChangesResponse[] = [
    answer,
    { ...answer, entries: [] },
    { ...answer, finishedThrough: 0 },
    { ...answer, locked: new KeyRanges([{ from: Buffer.from('a'), to: Buffer.from('b') }]), lockedSince: 7 },
    ...(
      [
        { type: 'local' },
        { type: 'participant', id: '1-40', begunBy: 39 },
        { type: 'home', id: '1-40-3', begunBy: 41, participants: 2 },
      ] as const
    ).map((transaction) => ({ ...answer, entries: [{ ...answer.entries[0]!, transaction }, answer.entries[1]!] })),
    { type: 'too_old', detail: 'the log begins at 60' },
    { type: 'not_here' },
  ];
  for (const one of answers) {
    expect(decodeChanges(encodeChanges(one))).toEqual(one);
    expect(decodeChanges(decodePayload(new WireReader(Buffer.from(encodePayload(encodeChanges(one))), 0)))).toEqual(
      one,
    );
  }
});

test.each([
  { transactions: 7 },
  { transactions: [[]] },
  { transactions: [[41, 5, 40]] },
  { transactions: [[41, '1-40']] },
  { transactions: [[41, '1-40', 42]] },
  { transactions: [[41, '1-40', 40, -1]] },
  { locked: ['a'] },
  { lockedSince: -1 },
  { finishedThrough: '3' },
  { finishedThrough: 1e6 },
])('a response with %j is refused', (fields) => {
  expect(decodeChanges({ ...encodeChanges(answer), ...fields })).toBeUndefined();
});

const bytes = fc.uint8Array({ maxLength: 4 }).map((array) => Buffer.from(array));
const anyVersion = fc.oneof(
  fc.constant(version),
  fc.record({ generation: fc.integer({ min: 1, max: 3 }), revision: fc.maxSafeNat() }),
);
const anyChange = fc
  .tuple(
    fc.oneof(
      fc.record({ type: fc.constant('put' as const), key: bytes, value: bytes, contentType: fc.string() }),
      fc.record({ type: fc.constantFrom('delete' as const, 'expire' as const), key: bytes }),
    ),
    anyVersion,
  )
  .map(([change, ofWrite]) => ({ ...change, ...ofWrite }));
const anyAnswer = fc.array(anyChange).map((changes) => ({ ...answer, entries: [{ index: 41, changes }] }));

test('every field of a change arrives, including a version that is not that of its entry', async () => {
  await fc.assert(
    fc.property(anyAnswer, (sent) => {
      const wire = Buffer.from(encodePayload(encodeChanges(sent)));
      expect(decodeChanges(decodePayload(new WireReader(wire, 0)))).toEqual(sent);
    }),
  );
});

test('the version comes last, and is sent only if the entry does not imply it', () => {
  const value = Buffer.from('v');
  const prepared = { generation: 1, revision: 30 };
  const changes = [
    { type: 'put', key, value, contentType: '', ...version },
    { type: 'put', key, value, contentType: '', ...prepared },
    { type: 'delete', key, ...prepared },
  ] as const;
  expect(encodeChanges({ ...answer, entries: [{ index: 41, changes }] }).entries).toEqual([
    [41, ['put', key, value, ''], ['put', key, value, '', 1, 30], ['delete', key, 1, 30]],
  ]);
});

const encoded = encodeChanges(answer);
const put = ['put', key, Buffer.from('v'), 'text/plain'];

test.each<[string, unknown]>([
  ['nothing', undefined],
  ['a list', [encoded]],
  ['a type that is none', { ...encoded, type: 'sung' }],
  ['what a node says to a question that makes no sense', { type: 'malformed' }],
  ['too old without a word why', { type: 'too_old' }],
  ['no incarnation', { ...encoded, incarnation: undefined }],
  ['an index that is no whole number', { ...encoded, index: 1.5 }],
  ['entries that are no list', { ...encoded, entries: { 0: [41] } }],
  ['an entry that is no list', { ...encoded, entries: [41] }],
  ['an entry without an index', { ...encoded, entries: [[]] }],
  ['an index below 0', { ...encoded, entries: [[-1, put]] }],
  ['a change that is no list', { ...encoded, entries: [[41, 'put']] }],
  ['a change of another type', { ...encoded, entries: [[41, ['move', key]]] }],
  ['a key that is a text', { ...encoded, entries: [[41, ['delete', 'a']]] }],
  ['a put without a value', { ...encoded, entries: [[41, put.slice(0, 2)]] }],
  ['a put without a content type', { ...encoded, entries: [[41, put.slice(0, 3)]] }],
  ['half a version', { ...encoded, entries: [[41, [...put, 2]]] }],
  ['a revision that is a text', { ...encoded, entries: [[41, ['delete', key, 2, '40']]] }],
  ['one bad change among good ones', { ...encoded, entries: [[41, put, ['delete'], put]] }],
  ['one bad entry among good ones', { ...encoded, entries: [[41, put], null, [43, put]] }],
])('%s is not a valid response', (_what, payload) => {
  expect(decodeChanges(payload)).toBeUndefined();
});

test('decoding never throws', async () => {
  const leaf = fc.oneof(fc.constantFrom('put', 'delete', 'changes'), fc.integer(), fc.uint8Array({ maxLength: 4 }));
  const payload = fc.oneof(
    fc.anything(),
    fc.record({
      type: fc.constantFrom('changes', 'too_old', 'not_here'),
      incarnation: fc.oneof(fc.nat(), fc.anything()),
      index: fc.oneof(fc.nat(), fc.anything()),
      entries: fc.array(fc.oneof(fc.anything(), fc.array(fc.oneof(leaf, fc.array(leaf))))),
    }),
  );
  await fc.assert(
    fc.property(payload, (some) => {
      decodeChangesRequest(some);
      const decoded = decodeChanges(some);
      // Any message that is accepted survives a round trip.
      if (decoded !== undefined) expect(decodeChanges(encodeChanges(decoded))).toEqual(decoded);
    }),
    { numRuns: 1000 },
  );
});
