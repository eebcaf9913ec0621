/**
 * Every field of a forwarded request, of a delegated task and of their responses arrives. The samples are `Complete`, so
 * `tsc -p test` reports a new field that has no value here.
 */
import { decode } from '@msgpack/msgpack';
import { describe, expect, test } from 'vitest';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { LeaderTask } from '../../../src/cluster/routing/delegation.ts';
import { forwardRpc, type ForwardedRequest } from '../../../src/cluster/routing/forwarding.ts';
import type { KvOutcome, KvRequest } from '../../../src/cluster/routing/requests.ts';
import { readManyRpc, type SharedRequest } from '../../../src/cluster/routing/shared-read-messages.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Rpc } from '../../../src/network/rpc/rpc.ts';
import { decode as decodeAs } from '../../../src/network/rpc/schema.ts';
import { encodePayload } from '../../../src/network/transport/payloads.ts';
import { endLeasesTask, type LeasesToEnd } from '../../../src/server/service/leases/end-messages.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { deletePageTask, type DelegatedPage } from '../../../src/server/service/prefix-delete/page-messages.ts';
import { get, put } from '../../core/kv/partition.ts';

/** With every optional field, and without brands. Commands and results have codecs, and tests, of their own. */
type Complete<T> = T extends number
  ? number
  : T extends NodeId
    ? string
    : T extends Uint8Array | string | boolean
      ? T
      : {
          readonly [Name in keyof T]-?: Name extends 'share' | 'result' ? T[Name] : Complete<NonNullable<T[Name]>>;
        };

type Request<Type, Omitted extends string = never> = Complete<
  Extract<KvRequest, { type: Type }> extends infer One ? (One extends unknown ? Omit<One, Omitted> : never) : never
>;
type Outcome<Type, Omitted extends string = never> = Complete<Omit<Extract<KvOutcome, { type: Type }>, Omitted>>;

const nodes = [{ nodeId: 'n1', http: 'http://n1:1', peer: 'n1:1' }];
const map = buildPartitionMap({ partitions: 1, replicationFactor: 1, nodes });
const forward = forwardRpc(map);
const overWire = (message: unknown): unknown => decode(Buffer.from(encodePayload(message)));

// No two numbers and no two keys are equal, so a swap shows too.
const [key, from, to, other] = ['key', 'from', 'to', 'other'].map((text) => Buffer.from(text)) as [
  Buffer,
  Buffer,
  Buffer,
  Buffer,
];
const [partition, splits, logTime, detail, failOnStall] = [1, 2, 3, 'why', true] as const;
const point = { generation: 4, index: 5 };
const lease = { home: 6, revision: 7 };
const ranges = [{ from, to, ...point, expiresAt: 8 }];
const observation = { ...point, versions: [9, 10] };
const body = encodeCommand(put('key', 'value'));
const folding = { delimiter: other, prefixBytes: 12 };
const flags = { markLeased: true, stopsAtLock: true, countOnly: true, reportsPoint: true } as const;
const range = { from, to, reverse: true, limit: 13, bytesMax: 14, keysOnly: true, folding, ...flags };
const share = { type: 'transaction', compare: [], then: [get('key')], otherwise: [get('other')] } as const;
const leaseRead = { type: 'leases', partition, splits, isTentative: true } as const;

const reads = [
  { type: 'read', key, failOnStall } satisfies Request<'read'>,
  // Only a node that leads reads a range tentatively.
  { type: 'range', partition, range, splits, failOnStall } satisfies Request<'range', 'isTentative'>,
  { type: 'point', partition, ignoresIntents: true, reportsLocks: true, keys: { from, to } } satisfies Request<'point'>,
  // An id with a serial belongs to a commit in two rounds, which compares no ranges.
  { own: lease, ...({ type: 'unchanged', partition, ranges, splits } satisfies Request<'unchanged', 'own'>) },
  {
    type: 'collect',
    partition,
    share,
    readBytesMax: 15,
    previous: observation,
    failOnStall,
  } satisfies Request<'collect'>,
  { ...leaseRead, query: { type: 'list', after: 16, limit: 17 } } satisfies Request<'leases'>,
  { ...leaseRead, query: { type: 'records', ids: [lease] } } satisfies Request<'leases'>,
  { ...leaseRead, query: { type: 'keys', ids: [lease], includeObsolete: true } } satisfies Request<'leases'>,
];
const others = [
  // The caller enforces the staleness limit.
  { type: 'stale', key, stalenessMsMax: Infinity } satisfies Request<'stale'>,
  { type: 'write', key, body, failOnStall } satisfies Request<'write'>,
  { type: 'write', partition, body, failOnStall } satisfies Request<'write', 'ifUnchanged'>,
  { type: 'write', partition, body, failOnStall, ifUnchanged: { ranges, splits } } satisfies Request<'write'>,
];

const origin = { partition, term: 18, nodeId: 'n2' };
const record = { value: other, contentType: 'a/b', revision: 19, generation: 20, expiresAt: 21 };
const child = { partition: 22, from: 23, to: 24, index: 25, revision: 26, start: point };
const lineage = { revisionBase: 27, children: [child] };
const page = { values: [{ key, record, leased: true as const }], moreAfter: from, lockedAt: to, counted: 28, point };
const values = { type: 'values', origin, page, logTime } satisfies Outcome<'values'>;
const collected = { ...observation, isUnchanged: true };
const result = { type: 'value', record } as const;
const done = { type: 'done', origin, result, logTime, replayed: true, collected } satisfies Outcome<'done'>;
const position = { type: 'point', origin, point, locked: [{ from, to }], lineage } as const;
const stale = { origin, record, logTime, stalenessMs: 29, estimated: true };

const outcomes: readonly (readonly [asked: KvRequest['type'], outcome: { readonly type: string }])[] = [
  ['read', { type: 'value', origin, record, logTime } satisfies Outcome<'value'>],
  ['stale', { type: 'stale_value', ...stale } satisfies Outcome<'stale_value'>],
  ['range', values],
  ['point', position satisfies Outcome<'point', 'verdict'>],
  ['unchanged', { ...position, verdict: 'changed' } satisfies Outcome<'point'>],
  ['collect', done],
  ['write', { type: 'not_leader', partition, hint: { nodeId: 'n3', term: 30 }, http: 'http://n3' }],
  ['write', { type: 'no_leader', partition, detail, moved: lineage }],
  ['write', { type: 'overloaded', partition, detail, retryAfterMs: 31 } satisfies Outcome<'overloaded', 'congested'>],
  ['write', { type: 'conflict', partition, key, stalled: true } satisfies Outcome<'conflict', 'ranges'>],
  ['write', { type: 'conflict', partition, ranges: 'changed' }],
  ['write', { type: 'conflict', partition, ranges: 'uncertain' }],
  ['write', { type: 'restoring', partition }],
  ['write', { type: 'shutting_down' }],
  ...['disk_full', 'partition_stopped', 'unknown', 'in_progress'].map(
    (type) => ['write', { type, partition, detail }] as const,
  ),
].map((sample) => sample as [KvRequest['type'], { readonly type: string }]);

function sendRequest<Sent, Response>(rpc: Rpc<Sent, Response>, request: unknown): unknown {
  return rpc.decodeRequest(overWire(rpc.encodeRequest?.(request as Sent)));
}

function sendResponse<Sent, Response>(rpc: Rpc<Sent, Response>, request: unknown, response: unknown): unknown {
  return rpc.decodeResponse(overWire(rpc.encodeResponse?.(response as Response)), request as Sent);
}

describe('forward', () => {
  test.each([...reads, ...others])('carries request %#, a $type', (request) => {
    const envelope: Complete<Omit<ForwardedRequest, 'request'>> = {
      hops: 32,
      remainingMs: 33,
      child: 34,
      termStamp: 35,
    };
    expect(sendRequest(forward, { request, ...envelope })).toEqual({ request, ...envelope });
  });

  test.each(outcomes)('carries outcome %#, of a %s', (type, outcome) => {
    expect(sendResponse(forward, { request: { type } }, outcome)).toEqual(outcome);
  });
});

describe('read.many', () => {
  const readMany = readManyRpc('n1' as NodeId, map);

  test('carries each read, and does not take a different one for a repeat', () => {
    const envelope: Complete<Omit<SharedRequest, 'reads'>> = { termStamp: 32, remainingMs: 33, bytesMax: 34 };
    const plain = { type: 'point', partition };
    const similar = [plain, { ...plain, partition: 2 }, { ...plain, reportsLocks: true }, plain];
    const request = { reads: [...reads, ...similar], ...envelope };
    expect(sendRequest(readMany, request)).toEqual(request);
  });

  test('carries each outcome, and every field of a page without values', () => {
    const pages = [{}, { point }, { moreAfter: key }, { lockedAt: key }, { counted: 1 }].map(
      (fields) => ['range', { ...values, page: { values: [], ...fields } }] as const,
    );
    const samples = [...outcomes, ...pages];
    const request = { reads: samples.map(([type]) => ({ type, partition })) };
    const response = { nodeId: origin.nodeId, termStamp: 32, outcomes: samples.map(([, outcome]) => outcome) };
    expect(sendResponse(readMany, request, response)).toEqual(response);
  });
});

describe('a delegated task carries its input and its result:', () => {
  function expectCarried<Input, Result>(task: LeaderTask<Input, Result>, input: object, results: readonly object[]) {
    expect(decodeAs(task.input, overWire(input))).toEqual(input);
    for (const sent of results)
      expect(decodeAs(task.result, overWire(task.encodeResult(sent as Result)))).toEqual(sent);
  }

  test('lease.end', () => {
    const ended = { id: lease, revision: 32, state: 'ended', ttlMs: 33, expiresAt: 34 };
    const records = [{ ...ended, owner: 'ada', stubs: [35] }];
    const codes = [
      'no_leader',
      'overloaded',
      'partition_stopped',
      'restoring',
      'shutting_down',
      'outcome_unknown',
    ] as const;
    const results = [{ records }, ...codes.map((code) => ({ records, failure: refusal(code, detail) }))];
    // The empty owner is that of a caller without a token, which must not count as an administrator.
    for (const owner of ['ada', '']) {
      expectCarried(endLeasesTask, { ids: [lease], owner } satisfies Complete<LeasesToEnd>, results);
    }
  });

  test('prefix.delete', () => {
    const fence = { term: 32, revision: 33 };
    const input = { from, to, splits, limit: 34, stopsAtLock: true, fence } satisfies Complete<DelegatedPage>;
    expectCarried(deletePageTask, input, [{ listing: values }, { listing: values, deletion: done }]);
  });
});
