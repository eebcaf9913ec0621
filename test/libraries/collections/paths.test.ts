/** Indexed fields that are named like a property of an array, a string or every object. */
import { expect, it } from 'vitest';
import { withFieldOf } from '../../../src/libraries/collections/fields.ts';
import { indexKeys, keptEntries } from '../../../src/libraries/collections/layout.ts';

function indexed(field: string, record: unknown, { multiEntry }: { multiEntry: boolean }): unknown[] {
  const index = indexKeys('albums', 'index', { fields: [field], multiEntry });
  expect(index.issuesOf('id', record)).toEqual([]);
  return index.entriesOf('id', record).flatMap((entry) => index.valuesOf('id', record, entry));
}

it.each<[string, unknown, unknown[]]>([
  ['a.length', [{ length: 200 }, {}, { length: 300 }], [200, 300]],
  ['a.length', [[{ length: 200 }]], [200]],
  ['a.length.ms', [{ length: { ms: 200 } }], [200]],
  ['a.b.length', [{ b: [{ length: 200 }] }, { b: [] }], [200]],
  ['a.length', [], []],
  ['a.length', [{}], []],
  ['a.length', [null], []],
  ['a.length', ['text', {}], []],
  ['a.length', ['text'], [1]],
  ['a.b.length', [{ b: ['x', 'y'] }, { b: [] }], [2, 0]],
  ['a.b.length', [{ b: [{ by: 'x' }] }], [1]],
  ['a.b.0', [{ b: [{ 1: 5 }] }], []],
  ['a.length', 'text', []],
  ['a.0', 'text', []],
  ['a.0', [{ 0: 5 }, { 0: 6 }], [5, 6]],
  ['a.0', [{ 1: 5 }], []],
  ['a.0', [5, 6], [5]],
  ['a.constructor', [{ constructor: 'Lotus' }, {}], ['Lotus']],
  ['a.constructor.name', {}, []],
  ['a.__proto__.length', [], []],
  ['a.getTime', new Date(0), []],
])('indexes the elements at %s of %j as %j', (field, a, values) => {
  expect(indexed(field, { a }, { multiEntry: true })).toEqual(values);
});

it.each<[string, unknown, unknown[]]>([
  ['a.length', { length: 200 }, [200]],
  ['a.length', [{ length: 200 }], [1]],
  ['a.0.length', [[{ length: 200 }]], [1]],
  ['a.0.name', [{ 0: 5, name: 'x' }], ['x']],
  ['a.length', ['x', 'y'], [2]],
  ['a.0.name', [{ name: 'x' }, { name: 'y' }], ['x']],
])('indexes the single value at %s of %j as %j', (field, a, values) => {
  expect(indexed(field, { a }, { multiEntry: false })).toEqual(values);
});

it.each<[[string, string], unknown, unknown, string[]]>([
  [
    ['a', 'b.length'],
    ['js', 'go'],
    ['x', 'y'],
    ['js 2', 'go 2'],
  ],
  [['a', 'b.length'], ['js'], [], ['js 0']],
  [['a', 'b.length'], ['js'], [{ by: 'x' }], ['js 1']],
  [['a', 'b.length'], [], [{ length: 200 }], []],
  [['b.length', 'a'], ['js'], [{ length: 200 }], ['1 js']],
  [['a', 'a.length'], ['js', 'go'], null, ['js 2', 'go 2']],
  [['a.name', 'a.length'], [{ name: 'js', length: 200 }], null, ['js 1']],
  [['a', 'b.0.name'], ['js'], [{ 0: 5, name: 'x' }], ['js x']],
  [['a', 'b.length'], 'js', ['x', 'y'], ['js 2']],
  [['a', 'b.length'], 'js', [{ length: 200 }], ['js 200']],
  [['a', 'b.length'], 'js', [], []],
  [['a.length', 'b.length'], [], [{ length: 200 }], ['0 200']],
])('expands only one of %j, with a = %j and b = %j', (fields, a, b, rows) => {
  const index = indexKeys('albums', 'index', { fields, multiEntry: true });
  expect(index.issuesOf('id', { a, b })).toEqual([]);
  expect(
    keptEntries(index.entriesOf('id', { a, b }), {}).map((entry) => index.valuesOf('id', { a, b }, entry).join(' ')),
  ).toEqual(rows);
});

it.each([
  { fields: ['tags', 't.length'], t: [] },
  { fields: ['tags', 't.length'], t: [{ a: 1 }, { a: 2 }] },
  { fields: ['t.length'], t: [] },
] as const)('omits from $fields the size of $t', ({ fields, t }) => {
  const index = indexKeys('posts', 'size', { fields, multiEntry: true });
  expect([index.issuesOf('a', { tags: 'js', t }), keptEntries(index.entriesOf('a', { tags: 'js', t }), {})]).toEqual([
    [],
    [],
  ]);
});

it('does not replace a stored field with an inherited property in a build', () => {
  expect(JSON.stringify(withFieldOf({}, { constructor: 'Lotus' }, 'constructor'))).toBe('{"constructor":"Lotus"}');
});
