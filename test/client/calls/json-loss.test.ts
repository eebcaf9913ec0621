/** A value is refused if JSON cannot hold a part of it. */
import { runInNewContext } from 'node:vm';
import { afterEach, expect, it, vi } from 'vitest';
import { jsonText } from '../../../src/client/keys/json-text.ts';
import { ok, startStub, written } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

class Secret {
  readonly #text = 'hidden';
  get text(): string {
    return this.#text;
  }
}

class Point {
  x = 1;
}

class Filters {
  declare readonly name?: string;
}

const refusalOf = (field: string): unknown =>
  expect.objectContaining({ code: 'invalid_argument', message: expect.stringContaining(field) as string });

it.each<[string, unknown]>([
  ['value.tags (Set)', { tags: new Set(['a']) }],
  ['value (Map)', new Map([['a', 1]])],
  ['value.rules[1].pattern (RegExp)', { rules: [{}, { pattern: /a/ }] }],
  ['value.error (TypeError)', { error: Object.assign(new TypeError('lost'), { code: 'kept' }) }],
  ['value.samples (Float32Array)', { samples: new Float32Array(2) }],
  ['value.bytes (Buffer)', { bytes: Buffer.from('a') }],
  ['value.memory (ArrayBuffer)', { memory: new ArrayBuffer(1) }],
  ['value.query (URLSearchParams)', { query: new URLSearchParams('a=1') }],
  ['value.later (Promise)', { later: Promise.resolve(1) }],
  ['value.secret (Secret)', { secret: new Secret() }],
  ['value (NaN)', NaN],
  ['value["a b"] (-Infinity)', { 'a b': -Infinity }],
  ['value.run (function)', { run: () => 1 }],
  ['value.name (symbol)', { name: Symbol('a') }],
  ['value[1] (undefined)', [1, undefined]],
  ['value.holes[0] (undefined)', { holes: Array<number>(1) }],
  ['value.at (Invalid Date)', { at: new Date(NaN) }],
  ['value.own.ids (Set)', { own: { toJSON: () => ({ ids: new Set([1]) }) } }],
  ['value.point.y (NaN)', { point: Object.assign(new Point(), { y: NaN }) }],
  ['value.foreign (Set)', runInNewContext('({ foreign: new Set([1]) })')],
  ['value.ids (Map Iterator)', { ids: new Map([['a', 1]]).keys() }],
  ['value.boxed (NaN)', { boxed: Object(NaN) as unknown }],
  ['value.id (bigint)', { id: 1n }],
  ['value.inherited (Object)', { inherited: Object.create({ a: 1 }) as unknown }],
])('refuses %s, every time', (field, value) => {
  for (let n = 0; n < 2; n += 1) expect(() => jsonText(value)).toThrow(refusalOf(field));
});

it.each<[unknown, string]>([
  [new Set(), '[...set]'],
  [new Map(), 'Object.fromEntries(map)'],
  [Buffer.from('a'), 'base64'],
  [[NaN], 'null'],
  [[Promise.resolve()], 'Await'],
])('names the remedy for %o', (value, remedy) => {
  expect(() => jsonText(value)).toThrow(refusalOf(remedy));
});

it('accepts values that lose nothing, and calls toJSON once', () => {
  const toJSON = vi.fn(() => 'text');
  const shared = { absent: undefined, list: [null, -0, '', {}, []] };
  const deep = Array.from({ length: 200 }).reduce((inner: object) => ({ inner }), {});
  const others: unknown[] = [
    new Date(),
    new URL('http://a/'),
    new Point(),
    new Filters(),
    Object.create(null),
    Object(1),
    deep,
  ];
  for (const value of [shared, ...others, runInNewContext('({ a: {}, b: [], c: new Date() })')]) {
    expect(jsonText([value, value])).toBe(JSON.stringify([value, value]));
    expect(jsonText([value, Object.assign(new Set([1]), { toJSON })])).toBe(JSON.stringify([value, 'text']));
  }
  expect(toJSON).toHaveBeenCalledTimes(others.length + 2);
});

it('refuses a cycle', () => {
  const cycle: Record<string, unknown> = {};
  cycle['left'] = cycle['right'] = cycle;
  expect(() => jsonText(cycle)).toThrow(refusalOf('circular'));
});

it('sends nothing for setJson and tx.setJson', async () => {
  const committed = ok({ succeeded: true, results: [{ status: 200, revision: 7, etag: '"1-7"' }] });
  const node = await startStub(({ method }) => (method === 'PUT' ? written : committed));
  toClose.push(node);
  const store = storeOf(node.url);
  await expect(store.setJson('k', { direct: new Set(['a']) })).rejects.toEqual(refusalOf('value.direct'));
  const committing = store.transaction((tx) => tx.setJson('k', { buffered: new Map([['a', 1]]) }));
  await expect(committing).rejects.toEqual(refusalOf('value.buffered'));
  expect(node.requests).toEqual([]);
});
