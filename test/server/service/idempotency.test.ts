/** A retry across an upgrade replays only if its name and digest are those of the release. Never change these bytes. */
import { expect, test } from 'vitest';
import { dedupFor, withMarks } from '../../../src/server/service/idempotency.ts';

const key = Buffer.from('key');
const value = Buffer.from('value');
const version = { generation: 1, revision: 42 };
const conditions = { match: [version], noneMatch: undefined };
const put = { type: 'put', key, value, contentType: 'text/plain', ttlMs: 60_000, conditions } as const;
const remove = { type: 'delete', key, conditions: { match: 'any', noneMatch: undefined } } as const;
const get = { type: 'get', key } as const;
const compare = [{ key, exists: true, revision: 42, version, value }];
const transaction = { type: 'transaction', compare, then: [put, remove], otherwise: [get] } as const;

test.each([
  [put, '6aa4363c4543f1e0c86b80991f91e4cc'],
  [remove, 'd4c839280e8c462df0d2d7291b58df1e'],
  [get, 'b7db33421a67fb80bee15aefa8b7ee38'],
  [transaction, '701a2213e7087391da2e197c1bc67e50'],
])('the digest of a $type is that of commit d795091', (request, digest) => {
  expect(Buffer.from(dedupFor('k')(request).digest).toString('hex')).toBe(digest);
});

test('marks change the digest of a transaction only if there are any', () => {
  const dedup = dedupFor('k')(transaction);
  expect(withMarks(dedup, [])).toEqual(dedup);
  const digests = [[], ['ab'], ['a', 'b'], ['ac']].map((marks) => Buffer.from(withMarks(dedup, marks).digest));
  expect(new Set(digests.map((digest) => digest.toString('hex'))).size).toBe(4);
});

test('the name is the idempotency key, followed by the position in a batch', () => {
  expect(dedupFor('k')(put).name).toEqual(Buffer.from('k'));
  expect(dedupFor('k')(get, 3).name).toEqual(Buffer.from([0x6b, 0, 0x33]));
});

test('requests of different scopes, slots, sequence numbers or positions never share a name', () => {
  const session = `flotilla-session:${'0123456789abcdef'.repeat(2)}`;
  const keys = ['k', 'ak', `${session}:1:1`, `${session}:11:1`, `${session}:1:2`, `${session}:1:1:7`, `${session}:x`];
  const names = keys.flatMap((one) =>
    ['', 'a', '1'].flatMap((scope) => [1, 2].map((position) => dedupFor(one, scope)(put, position).name)),
  );
  expect(new Set(names.map((name) => Buffer.from(name).toString('hex'))).size).toBe(names.length);
});

test('a session key with a position names that operation of the batch', () => {
  const batch = `flotilla-session:${'0123456789abcdef'.repeat(2)}:4:9`;
  expect(dedupFor(`${batch}:3`)(put, 0)).toEqual(dedupFor(batch)(put, 3));
});
