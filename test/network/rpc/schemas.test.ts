/** What holds for the schema of every peer call. `peer-codecs.test.ts` pins the bytes. */
import { decode } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isFields, type Fields } from '../../../src/base/shapes.ts';
import { encodePayload } from '../../../src/network/transport/payloads.ts';
import { leaderSamples } from './leader-samples.ts';
import { nodeSamples } from './node-samples.ts';
import { samples as sharedSamples } from './peer-samples.ts';
import { served, servedCalls } from './served-calls.ts';

/** These have codecs, and tests, of their own. `view.read` wraps that of `read.many`. */
const handWritten = /^(forward|read\.many|view\.read)( |$)/;
const samples = [...sharedSamples, ...nodeSamples, ...leaderSamples].filter(({ name }) => !handWritten.test(name));

const overWire = (message: unknown): unknown => decode(Buffer.from(encodePayload(message)));
const hexOf = (message: unknown): string => Buffer.from(encodePayload(message)).toString('hex');

type Path = readonly string[];

function* partsOf(value: unknown, path: Path = []): Generator<readonly [Path, unknown]> {
  yield [path, value];
  if (!isFields(value) && !Array.isArray(value)) return;
  for (const [name, part] of Object.entries(value)) yield* partsOf(part, [...path, name]);
}

function replaced(value: unknown, [name, ...rest]: Path, part: unknown): unknown {
  if (name === undefined) return part;
  const copy = Array.isArray(value) ? [...(value as unknown[])] : { ...(value as Fields) };
  return Object.assign(copy, { [name]: replaced((value as Fields)[name], rest, part) });
}

/** Every part of every sample, as it arrives. */
const parts = samples.flatMap((sample) => {
  const payload = overWire(sample.encode(sample.message));
  return Array.from(partsOf(payload), ([path, part]) => ({ sample, payload, path, part }));
});

const anyValue = fc.oneof(
  fc.constantFrom(undefined, null, NaN, Infinity, -1, 0, 2 ** 32, 2 ** 53, '', [], {}),
  fc.anything({ maxDepth: 1, key: fc.constantFrom('type', 'length', 'keys') }),
  fc.uint8Array({ maxLength: 20 }),
  fc.constantFrom(...parts).map(({ part }) => part),
);

test('every call that a node serves has a sample', () => {
  const names = [...servedCalls.keys()].filter((name) => !handWritten.test(name));
  expect(names.filter((name) => !samples.some((sample) => sample.name === `${name} request`))).toEqual([]);
});

test('a message with any wrong part is refused, or decodes to a message that is valid', async () => {
  const property = fc.property(fc.constantFrom(...parts), anyValue, ({ sample, payload, path }, wrong) => {
    const message = sample.decode(overWire(replaced(payload, path, wrong)));
    if (message === undefined) return;
    expect(overWire(sample.encode(sample.decode(overWire(sample.encode(message)))))).toEqual(
      overWire(sample.encode(message)),
    );
  });
  await fc.assert(property, { numRuns: 5000 });
});

test('a field that a later release adds changes no other', async () => {
  // The keys of these maps are data.
  const records = parts.filter(({ path, part }) => isFields(part) && !/label|roundTrips/.test(path.at(-1) ?? ''));
  const property = fc.property(fc.constantFrom(...records), anyValue, ({ sample, payload, path }, added) => {
    const message = sample.decode(overWire(replaced(payload, [...path, 'later'], added)));
    expect(message).toMatchObject(sample.message as object);
  });
  await fc.assert(property, { numRuns: 2000 });
});

test('a call to a leader, and its response, keep their bytes when a third node passes them on', () => {
  for (const { name, message, decode: decodeMessage } of leaderSamples) {
    if (!isFields(message) || /^(lease|prefix)\./.test(name)) continue;
    const decoded = decodeMessage(overWire(message)) as Fields;
    expect(hexOf(decoded['payload'] ?? decoded), name).toBe(hexOf(message['payload'] ?? message));
  }
});

const hex = 'a'.repeat(32);
const address = { http: 'http://n1:1', peer: 'n1:2', incarnation: 1, nonce: hex };
const relayed = { to: 'n2', kind: 'status' };
const penalty = { nodeId: 'n2', cause: 'slow' };

test.each([
  ['member.address', address, { ...address, labelEdits: {} }],
  [
    'level.raise',
    { clusterId: hex, levels: { promised: 2, active: 3 } },
    { clusterId: hex, levels: { promised: 2, active: 2 } },
  ],
  ['member.seen', null, { clusterId: null }],
  ['status.relay', { ...relayed, timeoutMs: 60_001 }, { ...relayed, payload: null, timeoutMs: 60_000 }],
  [
    'leaders.penalties',
    [{ ...penalty, remainingMs: 120_001 }, { cause: 'later' }],
    [{ ...penalty, remainingMs: 120_000 }],
  ],
])('a request for %s gets its defaults and limits: %j', (name, sent, expected) => {
  expect(served(name).decodeRequest(sent)).toEqual(expected);
});

test.each([
  ['auth.sync', { plaintext: [] }, { required: false, promised: false, plaintext: [] }],
  ['member.seen', { seen: { incarnation: 1 } }, { seen: { incarnation: 1, nonce: '' } }],
  ['split.status', { type: 'answer', answer: { phase: 'later' } }, { type: 'not_leader', hint: null, hasRun: true }],
  [
    'split.status',
    { type: 'answer', answer: { phase: 'copy', progress: NaN } },
    { type: 'answer', answer: { phase: 'copy', progress: NaN, blockedBy: null, slowsWrites: false } },
  ],
])('a response to %s gets its defaults: %j', (name, sent, expected) => {
  expect(served(name).decodeResponse(sent, null)).toEqual(expected);
});
