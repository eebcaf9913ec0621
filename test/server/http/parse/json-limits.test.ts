/** JSON that would be expensive to parse is refused unparsed. */
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { measureJson } from '../../../../src/server/http/parse/json-limits.ts';
import { expectProblem } from '../expect-response.ts';
import { put, startServer } from '../json-requests.ts';

const deep = '['.repeat(50_000) + ']'.repeat(50_000);
const wide = `[${'{},'.repeat(50_000)}{}]`;
const routes = ['/v1/batch', '/v1/txn', '/v1/cluster/nodes', '/v1/cluster/partitions/1/leader'];

it.each([
  ...routes.map((path) => [path, '16 levels', 'invalid_request', deep] as const),
  ...routes.map((path) => [path, '32768 values', 'invalid_request', `{"ops":${wide}}`] as const),
  ['/set', '1000 bytes', 'value_too_large', `{"key":"k","value":${deep}}`],
  ['/set', '1000 bytes', 'value_too_large', `{"key":"k","value":${wide}}`],
  ['/set', '32768 values', 'invalid_request', `{${'"a":0,'.repeat(50_000)}"a":0}`],
] as const)('%s refuses more than %s', async (path, limit, code, body) => {
  const { post } = await startServer({ valueBytesMax: 1000 });
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const answer = await post(path, body);
  expect(parse.mock.calls.some(([text]) => text === body)).toBe(false);
  expect(expectProblem(answer, code).detail).toContain(limit);
});

it('accepts the largest transaction', async () => {
  const { post } = await startServer();
  const compare = Array(1000).fill({ key: 'k', exists: true, revision: 1, etag: '"1-1"', value: '' });
  const then = Array(1000).fill(put('k', '[[,"\\', { ttl: 1, contentType: 'a/b' }));
  expect((await post('/v1/txn', { compare, then, else: then })).status).toBe(200);
});

it('refuses an oversized condition by its length', async () => {
  const { post } = await startServer();
  const answer = await post('/v1/batch', { ops: [put('k', 'x', { ifMatch: '"",'.repeat(50_000) })] });
  expect(expectProblem(answer, 'invalid_request').detail).toContain('16384 characters');
});

it('does not echo an oversized TTL', async () => {
  const { post } = await startServer();
  const answer = await post('/v1/batch', { ops: [put('k', 'x', { ttl: 'x'.repeat(50_000) })] });
  expect(expectProblem(answer, 'invalid_ttl').detail.length).toBeLessThan(400);
});

it('measures any JSON as a walk over the parsed value does', async () => {
  const isNested = (value: unknown): value is object => typeof value === 'object' && value !== null;
  const children = (value: unknown): unknown[] => (isNested(value) ? Object.values(value) : []);
  const depth = (value: unknown): number => (isNested(value) ? 1 + Math.max(0, ...children(value).map(depth)) : 0);
  const count = (value: unknown): number => children(value).reduce<number>((sum, one) => sum + 1 + count(one), 0);
  const stringUnit = fc.constantFrom(...'"\\[]{}, é\n'.split(''));
  const property = fc.property(fc.jsonValue({ stringUnit }), fc.nat(2), (value, indent) => {
    const nested = children(value).filter(isNested);
    expect(measureJson(Buffer.from(JSON.stringify(value, null, indent)))).toEqual({
      depth: depth(value),
      values: count(value),
      outerValues: children(value).length,
      nestedBytes: Buffer.byteLength(nested.map((one) => JSON.stringify(one)).join('')),
    });
  });
  await fc.assert(property, { numRuns: 500 });
});
