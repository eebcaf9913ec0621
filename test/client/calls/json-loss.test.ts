/** The application is warned when JSON cannot hold a part of its value. */
import { runInNewContext } from 'node:vm';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { jsonText } from '../../../src/client/keys/json-text.ts';
import { ok, startStub, written } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

let warnings: string[];
beforeEach(() => {
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((message, options) => {
    expect(options).toEqual({ type: 'FlotillaWarning', code: 'FLOTILLA_JSON_DATA_LOSS' });
    warnings.push(String(message));
  });
});
afterEach(async () => {
  vi.restoreAllMocks();
  await closeAll();
});

class Secret {
  readonly #text = 'hidden';
  get text(): string {
    return this.#text;
  }
}

class Point {
  x = 1;
}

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
  ['value.one (Set), value.other (Map)', { one: new Set(), other: new Map() }],
])('warns once about %s, and writes what JSON.stringify does', (field, value) => {
  for (let n = 0; n < 2; n += 1) expect(jsonText(value)).toBe(JSON.stringify(value));
  expect(warnings).toEqual([expect.stringContaining(`: ${field}.`)]);
});

it('counts the items of an array as one field', () => {
  jsonText({ rows: Array.from({ length: 1000 }, () => ({ ratio: NaN })) });
  jsonText({ rows: [{}, { ratio: NaN }] });
  expect(warnings).toEqual([expect.stringContaining(': value.rows[0].ratio (NaN).')]);
});

it('is silent about values that lose nothing, and calls toJSON once', () => {
  const toJSON = vi.fn(() => 'text');
  const shared = { absent: undefined, list: [null, -0, '', {}, []] };
  const deep = Array.from({ length: 200 }).reduce((inner: object) => ({ inner }), {});
  const others: unknown[] = [new Date(), new URL('http://a/'), new Point(), Object.create(null), Object(1), deep];
  for (const value of [shared, ...others, runInNewContext('({ a: {}, b: [], c: new Date() })')]) {
    expect(jsonText([value, value])).toBe(JSON.stringify([value, value]));
    expect(jsonText([value, Object.assign(new Set([1]), { toJSON })])).toBe(JSON.stringify([value, 'text']));
  }
  expect([warnings, toJSON.mock.calls.length]).toEqual([[], others.length + 2]);
});

it('refuses a cycle without a warning', () => {
  const cycle: Record<string, unknown> = { lost: NaN };
  cycle['left'] = cycle['right'] = cycle;
  expect(() => jsonText(cycle)).toThrow('circular');
  delete cycle['lost'];
  expect(() => jsonText(cycle)).toThrow('circular');
  expect(warnings).toEqual([]);
});

it('warns in setJson and tx.setJson, which still write', async () => {
  const committed = ok({ succeeded: true, results: [{ status: 200, revision: 7, etag: '"1-7"' }] });
  const node = await startStub(({ method }) => (method === 'PUT' ? written : committed));
  toClose.push(node);
  const store = storeOf(node.url);
  await store.setJson('k', { direct: new Set(['a']) });
  await store.transaction((tx) => tx.setJson('k', { buffered: new Map([['a', 1]]) }));
  expect(warnings).toEqual([expect.stringContaining('value.direct'), expect.stringContaining('value.buffered')]);
  expect(node.requests[0]!.body).toBe('{"direct":{}}');
});
