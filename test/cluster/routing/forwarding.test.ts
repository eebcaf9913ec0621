/** A forwarded request and its outcome arrive with every field, so that all nodes give the same response. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { buildPartitionMap, type PartitionMap } from '../../../src/cluster/map/partition-map.ts';
import { decodeOutcome, encodeForward, encodeOutcome, forwardRpc } from '../../../src/cluster/routing/forwarding.ts';
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { verdicts } from '../../../src/core/kv/range-comparisons.ts';
import type { KeyRange, KeyValue, RangePage, ValueRecord } from '../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import { decodePayload, encodePayload } from '../../../src/network/transport/payloads.ts';
import { WireReader } from '../../../src/network/transport/wire.ts';
import { put, transaction } from '../../core/kv/partition.ts';
import { keyThat } from '../../core/kv/split-partition.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';

/** Requires a generator for every field, so a new field does not compile until it is covered here. */
function fields<T>(model: { [Name in keyof Required<T>]: fc.Arbitrary<T[Name] | undefined> }): fc.Arbitrary<T> {
  return fc.record(model as Record<string, fc.Arbitrary<unknown>>).map((value) => {
    return Object.fromEntries(Object.entries(value).filter(([, field]) => field !== undefined)) as T;
  });
}

type Request<Type> = Extract<KvRequest, { type: Type }>;
type Outcome<Type> = Extract<KvOutcome, { type: Type }>;

const is = <const T>(value: T): fc.Arbitrary<T> => fc.constant(value);
const maybe = <T>(value: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> => fc.option(value, { nil: undefined, freq: 2 });
const flag = maybe(is(true));
const count = fc.maxSafeNat();
const positive = fc.integer({ min: 1, max: 1000 });
const bytes = fc.uint8Array({ maxLength: 8 }).map((array) => Buffer.from(array));
const key = bytes.filter(({ length }) => length > 0);
const detail = fc.string({ unit: 'grapheme' });
const partition = is(3 as PartitionId);
const term = positive as fc.Arbitrary<Term>;
const nodeId = is('n2' as NodeId);
const origin = fc.record({ partition, term, nodeId });
const bounds = fc.record({ from: bytes, to: maybe(bytes) });
const body = is(encodeCommand(put('k', 'v')));
const version = { revision: count, generation: positive };
const record = fields<ValueRecord>({ value: bytes, contentType: detail, expiresAt: count, ...version });
const ids = fc.array(fc.record({ home: positive, revision: count }));

const range = fields<KeyRange>({
  from: bytes,
  to: maybe(bytes),
  reverse: fc.boolean(),
  limit: positive,
  bytesMax: count,
  keysOnly: fc.boolean(),
  folding: maybe(fc.record({ delimiter: key, prefixBytes: count })),
  markLeased: flag,
  stopsAtLock: flag,
  reportsPoint: flag,
});

const requests = fc.oneof(
  fields<Request<'read'>>({ type: is('read'), key, failOnStall: flag }),
  fields<Request<'stale'>>({ type: is('stale'), key, stalenessMsMax: is(Infinity) }),
  fields<Request<'range'>>({ type: is('range'), partition, range, failOnStall: flag }),
  fields<Request<'point'>>({
    ...{ type: is('point'), partition },
    ...{ ignoresIntents: flag, reportsLocks: flag, keys: maybe(bounds) },
  }),
  fields<Request<'unchanged'>>({
    ...{ type: is('unchanged'), partition, own: maybe(fc.record({ home: positive, revision: count })) },
    ranges: fc.array(fc.record({ from: bytes, to: maybe(bytes), generation: count, index: count, expiresAt: count }), {
      minLength: 1,
    }),
  }),
  fields<Request<'leases'>>({
    type: is('leases'),
    partition,
    query: fc.oneof(
      fc.record({ type: is('records'), ids }),
      fc.record({ type: is('list'), after: count, limit: positive }),
      fc.record({ type: is('keys'), ids, includeObsolete: fc.boolean() }),
    ),
  }),
  fields<Extract<Request<'write'>, { key: unknown }>>({
    type: is('write'),
    key: is(Buffer.from('k')),
    body,
    failOnStall: flag,
  }),
  fields<Extract<Request<'write'>, { partition: unknown }>>({ type: is('write'), partition, body, failOnStall: flag }),
);

const operationResult = fc.oneof(
  fc.record({ type: is('put'), ...version, created: fc.boolean(), expiresAt: count }),
  fc.record({ type: is('deleted'), revision: count }),
  fc.record({ type: is('value'), record }),
  fc.record({ type: is('condition_failed'), current: maybe(fc.record(version)) }),
  fc.record({ type: fc.constantFrom('not_found', 'key_reused', 'session_expired') }),
);
const results = fc.array(operationResult);
const trial = fc.record({ type: is('transaction'), succeeded: fc.boolean(), results });
const result = fc.oneof(
  operationResult,
  trial,
  fc.record({ type: is('batch'), results }),
  fc.record({ type: is('prepared'), revision: count, holds: fc.boolean(), then: trial, otherwise: trial }),
  fc.record({ type: is('keys'), keys: fc.array(key), more: fc.boolean() }),
);
const point = fc.record({ generation: positive, index: count });
const page = fields<RangePage>({
  values: fc.array(fields<KeyValue>({ key, record, leased: flag })),
  moreAfter: maybe(key),
  lockedAt: maybe(key),
  point: maybe(point),
});
const read = { origin, record: maybe(record), logTime: count };

const outcomes: [KvRequest['type'], fc.Arbitrary<KvOutcome>][] = [
  ['read', fields<Outcome<'value'>>({ type: is('value'), ...read })],
  [
    'stale',
    fields<Outcome<'stale_value'>>({ type: is('stale_value'), ...read, stalenessMs: count, estimated: fc.boolean() }),
  ],
  ['range', fields<Outcome<'values'>>({ type: is('values'), origin, page, logTime: count })],
  [
    'point',
    fields<Omit<Outcome<'point'>, 'verdict'>>({ type: is('point'), origin, point, locked: maybe(fc.array(bounds)) }),
  ],
  ['unchanged', fc.record({ type: is('point'), origin, point, verdict: fc.constantFrom(...verdicts) })],
  ['write', fields<Outcome<'done'>>({ type: is('done'), origin, result, logTime: count, replayed: fc.boolean() })],
  [
    'write',
    fc.oneof(
      fields<Outcome<'conflict'>>({ type: is('conflict'), partition, key: maybe(key), stalled: flag }),
      fields<Outcome<'restoring'>>({ type: is('restoring'), partition }),
      fields<Outcome<'not_leader'>>({
        type: is('not_leader'),
        partition,
        hint: fc.record({ nodeId, term }),
        http: detail,
      }),
      // `congested` describes the sender's own connection, so it does not travel.
      fields<Omit<Outcome<'overloaded'>, 'congested'>>({
        type: is('overloaded'),
        partition,
        detail,
        retryAfterMs: count,
      }),
      fc.record({
        type: fc.constantFrom('no_leader', 'disk_full', 'partition_stopped', 'unknown', 'in_progress'),
        partition,
        detail,
      }),
      is({ type: 'shutting_down' }),
    ),
  ],
];

const overTheWire = (payload: unknown): unknown =>
  decodePayload(new WireReader(Buffer.from(encodePayload(payload)), 0));
const rpc = forwardRpc({
  partitionOf: () => ({ id: 3 }),
  partition: (id: number) => ({ id }),
} as unknown as PartitionMap);

test('requests', async () => {
  await fc.assert(
    fc.property(fc.record({ request: requests, hops: positive, remainingMs: count }), (sent) => {
      expect(rpc.decodeRequest(overTheWire(encodeForward(sent)))).toEqual(sent);
    }),
    { numRuns: 300 },
  );
});

test('a write with ranges travels as write_if', () => {
  const ranges = [{ from: Buffer.from('a'), to: Buffer.from('b'), generation: 1, index: 9, expiresAt: 0 }];
  const write = { type: 'write', partition: 3 as PartitionId, body: encodeCommand(put('k', 'v')) } as const;
  const sent = { request: { ...write, ifUnchanged: { ranges, splits: 0 } }, hops: 1, remainingMs: 100 };
  expect(encodeForward(sent)['type']).toBe('write_if');
  expect(rpc.decodeRequest(overTheWire(encodeForward(sent)))).toEqual(sent);
});

describe.each([
  ['a key', { key: Buffer.from(keyThat('stays')) }],
  ['a partition', { partition: 1 }],
])('a write that is addressed to %s', (_, address) => {
  const twoPartitions = forwardRpc(buildPartitionMap({ ...bootstrap(3), partitions: 2 }));
  const own = put(keyThat('stays'), 'v');

  test.each([
    ['accepted with its own keys', encodeCommand(transaction(own)), true],
    ['refused with a key of another partition', encodeCommand(transaction(own, put(keyThat('moves'), 'v'))), false],
    ['refused with a truncated command', encodeCommand(transaction(own)).subarray(0, -1), false],
    [
      'refused with a command that only a leader proposes',
      encodeCommand({ type: 'sweep', expire: [], forget: [] }),
      false,
    ],
  ])('is %s', (_name, command, isAccepted) => {
    const decoded = twoPartitions.decodeRequest({
      type: 'write',
      ...address,
      body: command,
      hops: 1,
      remainingMs: 100,
    });
    expect(decoded !== undefined).toBe(isAccepted);
  });
});

test.each(outcomes)('outcomes of a %s', async (asked, outcome) => {
  await fc.assert(
    fc.property(outcome, (sent) => {
      expect(decodeOutcome(overTheWire(encodeOutcome(sent)), asked)).toEqual(sent);
    }),
  );
});

test('a position with malformed locked ranges is refused, not taken for one without locks', () => {
  const sent = { type: 'point', origin: { partition: 3, term: 1, nodeId: 'n2' }, point: { incarnation: 1, index: 9 } };
  expect(decodeOutcome(sent, 'point')).toEqual({ ...sent, point: { generation: 1, index: 9 } });
  for (const locked of ['k', [{ from: 'k', to: null }]]) {
    expect(decodeOutcome({ ...sent, locked }, 'point')).toBeUndefined();
  }
});
