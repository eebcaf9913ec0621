/** Scrub messages: valid ones survive a round trip, and malformed ones are refused. */
import { expect, test } from 'vitest';
import {
  digestBeginRpc,
  digestDiffersRpc,
  digestEndRpc,
  digestResultRpc,
  encodeDigestResult,
} from '../../../src/cluster/scrub/digest-messages.ts';
import { refused } from '../../../src/network/rpc/refusal.ts';

const id = { partition: 0, from: 1, to: 2, term: 3, index: 4 };
const sum = Buffer.alloc(32, 7);
const taken = { type: 'taken', term: 3, version: 1, sum, records: 5, bytes: 600, miscounted: undefined } as const;

const decodeDigestId = digestBeginRpc.decodeRequest;
const decodeDigestEnd = digestEndRpc.decodeRequest;
const decodeDigestDiffers = digestDiffersRpc.decodeRequest;
const decodeDigestResultResponse = (payload: unknown) => digestResultRpc.decodeResponse(payload, id as never);
const decodeDigestBeginResponse = (payload: unknown) => digestBeginRpc.decodeResponse(payload, id as never);
const decodeDigestDiffersResponse = (payload: unknown) => digestDiffersRpc.decodeResponse(payload, id as never);

test('requests are decoded, without extra fields', () => {
  expect(decodeDigestId({ ...id, more: 1 })).toEqual(id);
  expect(decodeDigestEnd({ ...id, compared: true, more: 1 })).toEqual({ ...id, compared: true });
  const differs = { ...id, version: 1, sum, holders: [1, 3] };
  expect(decodeDigestDiffers({ ...differs, more: 1 })).toEqual(differs);
});

test.each([
  ['nothing', null],
  ['a list', [id]],
  ['no partition', { ...id, partition: undefined }],
  ['the number that stands for the node itself', { ...id, partition: 0xffff_ffff }],
  ['a replica 0', { ...id, to: 0 }],
  ['a term 0', { ...id, term: 0 }],
  ['an index that is no whole number', { ...id, index: 1.5 }],
])('a request with %s is malformed', (_what, payload) => {
  expect(decodeDigestId(payload)).toBeUndefined();
  expect(decodeDigestEnd(Array.isArray(payload) ? payload : { ...payload, compared: true })).toBeUndefined();
  expect(decodeDigestDiffers(payload)).toBeUndefined();
});

test.each([
  [{ ...id }],
  [{ ...id, version: 1, sum: 'text', holders: [1] }],
  [{ ...id, version: 1, sum: Buffer.alloc(65), holders: [1] }],
  [{ ...id, version: -1, sum, holders: [1] }],
  [{ ...id, version: 1, sum, holders: [0] }],
  [{ ...id, version: 1, sum, holders: 1 }],
  [{ ...id, version: 1, sum, holders: Array.from({ length: 1001 }, () => 1) }],
])('a differs message with %j is malformed', (payload) => {
  expect(decodeDigestDiffers(payload)).toBeUndefined();
});

test('responses are decoded', () => {
  for (const type of ['begun', 'busy', 'passed']) expect(decodeDigestBeginResponse({ type })).toEqual({ type });
  expect(decodeDigestResultResponse(encodeDigestResult({ type: 'reading' }))).toEqual({ type: 'reading' });
  for (const miscounted of [undefined, '1 key, and 2 are counted']) {
    const answer = { ...taken, miscounted };
    expect(decodeDigestResultResponse(encodeDigestResult(answer))).toEqual(answer);
  }
  expect(decodeDigestDiffersResponse({ type: 'believed' })).toEqual({ type: 'believed' });
  const refusal = refused('r'.repeat(1000));
  expect(refusal.reason).toHaveLength(500);
  for (const decode of [decodeDigestBeginResponse, decodeDigestResultResponse, decodeDigestDiffersResponse]) {
    expect(decode(refusal)).toEqual(refusal);
    expect([decode(null), decode('begun'), decode({ type: 'sung' }), decode({ type: 'refused' })]).toEqual(
      Array.from({ length: 4 }),
    );
  }
});

test.each([
  { term: 'x' },
  { sum: 'text' },
  { sum: Buffer.alloc(65) },
  { records: -1 },
  { bytes: 0.5 },
  { miscounted: 7 },
  { version: null },
])('a digest with %j is malformed', (change) => {
  expect(decodeDigestResultResponse({ ...encodeDigestResult(taken), ...change })).toBeUndefined();
});
