/** How JSON, YAML and .env become keys. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { flatten } from '../../../src/cli/import-export/tree/document.ts';
import { parseEnvDocument } from '../../../src/cli/import-export/tree/env-document.ts';
import { parseJsonDocument } from '../../../src/cli/import-export/tree/json-document.ts';
import type { DocumentFormat } from '../../../src/cli/import-export/tree/tree.ts';
import { parseYamlDocument } from '../../../src/cli/import-export/tree/yaml-document.ts';
import { InputError } from '../../../src/libraries/import-export/input-error.ts';

const parsers = { json: parseJsonDocument, yaml: parseYamlDocument, env: parseEnvDocument };
const runs = { numRuns: 200 };

function keysOf(format: DocumentFormat, text: string): Record<string, string> {
  const { leaves } = flatten(parsers[format](text), format);
  return Object.fromEntries(Array.from(leaves, ([name, { value }]) => [name, value.toString()]));
}

function problemOf(format: DocumentFormat, text: string): string {
  try {
    return `accepted ${JSON.stringify(keysOf(format, text))}`;
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    return `${error.place?.line ?? '-'}: ${error.message}`;
  }
}

describe('JSON', () => {
  it('keeps scalars as they are written, also in an array', () => {
    const text = String.raw`{"db": {"v": 1.10, "id": 9223372036854775807, "e": 1E3, "on": true, "no": null, "s": "é\n"},
      "list": [ 1.10, 9223372036854775807, {"b": -0, "1": "x"}, [] ], "none": {}, "__proto__": {"a": ""}}`;
    expect(keysOf('json', text)).toEqual({
      ...{ 'db/v': '1.10', 'db/id': '9223372036854775807', 'db/e': '1E3', 'db/on': 'true', 'db/no': 'null' },
      ...{ 'db/s': 'é\n', list: '[1.10,9223372036854775807,{"b":-0,"1":"x"},[]]', '__proto__/a': '' },
    });
  });

  it('may have comments and trailing commas', () => {
    expect(keysOf('json', '// a\n{"a": [1, /* b */ 2,],}')).toEqual({ a: '[1,2]' });
  });

  it.each([
    ['{"a": 1,\n"a": 1}', '2: The name "a" appears twice, here and in line 1'],
    ['{"a": {"x": 1}, "a": {"y": 1}}', 'appears twice'],
    ['{"a": [{"x": 1, "x": 2}]}', 'appears twice'],
    ['{"a/b": 1,\n"a": {"b": 2}}', '2: Two names become the key "a/b", here and in line 1'],
    ['{"a": 1}\n{"b": 2}', '2: Invalid JSON: end of file expected'],
    ['{"a": {"b": 1}', 'Invalid JSON: close brace expected'],
    ['{"a": 010}', 'Invalid JSON'],
    [String.raw`{"a": "\ud800"}`, 'half of a character'],
    [String.raw`{"\ud800": 1}`, 'half of a character'],
    ['"text"', 'a single value'],
    ['// nothing', 'Invalid JSON'],
  ])('%j is refused', (text, problem) => expect(problemOf('json', text)).toContain(problem));
});

describe('YAML', () => {
  it.each(['', '%YAML 1.1\n---\n'])('keeps scalars as they are written, after %j', (start) => {
    const written = ['1.10', 'NO', '9223372036854775807', '0644', '0x1F', '1e3', '~', 'null', '', '2030-01-31', '1:30'];
    const text = start + written.map((value, at) => `k${at}: ${value}\n`).join('');
    expect(Object.values(keysOf('yaml', text))).toEqual(written);
  });

  it('keeps names as they are written, and resolves quotes and blocks', () => {
    const text = 'on: {1.10: "a\\tb", 010: \'it\'\'s\'}\npem: |\n  a\n  b\nfolded: >-\n  a\n  b\n"<<": x\nflow: {bare}';
    expect(keysOf('yaml', text)).toEqual({
      ...{ 'on/1.10': 'a\tb', 'on/010': "it's", pem: 'a\nb\n', folded: 'a b', '<<': 'x', 'flow/bare': '' },
    });
  });

  it('writes a scalar of an array as a string, unless JSON has a literal for it', () => {
    const text = 'a: [1.10, 9223372036854775807, NO, True, ~, "1", !!str 2, !!int "3", 0644, .inf, +1, {b: }]';
    expect(keysOf('yaml', text)).toEqual({
      a: '[1.10,9223372036854775807,"NO",true,null,"1","2",3,"0644",".inf","+1",{"b":null}]',
    });
  });

  it('expands aliases and merge keys, where own names win, and then the earlier source', () => {
    const text = 'a: &a {x: 1, y: {p: 1}}\nb: &b {x: 2, z: &z 2}\nc: {y: {q: *z}, <<: [*a, *b]}\nd: [{<<: *b}]';
    expect(keysOf('yaml', text)).toEqual({
      ...{ 'a/x': '1', 'a/y/p': '1', 'b/x': '2', 'b/z': '2' },
      ...{ 'c/x': '1', 'c/y/q': '2', 'c/z': '2', d: '[{"x":2,"z":2}]' },
    });
  });

  it('takes the latest anchor of a name, and allows many small aliases', () => {
    expect(keysOf('yaml', 'a: &x {b: &x 1}\nc: *x')).toEqual({ 'a/b': '1', c: '1' });
    const many = Array.from({ length: 500 }, (_, at) => `s${at}: *base\n`).join('');
    expect(keysOf('yaml', `base: &base {a: 1, b: 2}\n${many}`)).toHaveProperty('s499/b', '2');
  });

  it('ignores blank documents', () => {
    expect(keysOf('yaml', '---\n# a\n---\na: 1\n---\n')).toEqual({ a: '1' });
    expect(keysOf('yaml', '# nothing')).toEqual({});
  });

  it.each([
    ['arrays', (below: string) => `[${`${below}, `.repeat(9)}]`],
    ['maps', (below: string) => `{${Array.from('abcdefghi', (name) => `${name}: ${below}`).join(', ')}}`],
  ])('refuses an alias bomb of %s', (_, repeat) => {
    const levels = Array.from({ length: 12 }, (_, at) => `l${at + 1}: &l${at + 1} ${repeat(`*l${at}`)}\n`);
    expect(problemOf('yaml', `l0: &l0 {}\n${levels.join('')}`)).toContain('alias bomb');
  });

  it('refuses depth that only aliases reach', () => {
    const levels = Array.from({ length: 100 }, (_, at) => `l${at + 1}: &l${at + 1} [*l${at}]\n`);
    expect(problemOf('yaml', `l0: &l0 x\n${levels.join('')}`)).toContain('levels deep');
  });

  it.each([
    ['a: 1\na: 1', '2: The name "a" appears twice'],
    ['1: a\n"1": b', 'appears twice'],
    ['a/b: 1\na:\n  b: 2', '3: Two names become the key "a/b"'],
    ['a: 1\n---\nb: 2', '2: A second YAML document'],
    ['a: &a {b: *a}', 'inside its own anchor'],
    ['a: *.example.com', 'no anchor'],
    ['a: !vault secret', '1: The value of "a" has a tag'],
    ['a: !!binary aGk=', '1: The value of "a" has a tag'],
    ['a: {{ name }}', 'A name must be text'],
    ['a: {<<: 1}', '<< needs a map'],
    ['a: &a {}\nb:\n  <<: *a\n  <<: *a', '4: Parsers differ'],
    ['a:\n\tb: 1', '2: Invalid YAML'],
    ['- a', 'an array'],
    ['A=1\nB=2', 'a single value'],
  ])('%j is refused', (text, problem) => expect(problemOf('yaml', text)).toContain(problem));

  it.each([
    ['db:\n  pw: !hunter2', '2: The value of "pw" has a tag'],
    ['pw: [a, !hunter2 ]', '1: The value of "pw" has a tag'],
    ['pw: !hunter2!', '1: Invalid YAML'],
    ['pw: !hunter2!x', '1: Invalid YAML'],
    ['a: 1\npw: &hunter2\nb: 2', '2: The value of "pw" is empty, because & starts an anchor'],
    ['a: 1\npw:   #hunter2\nb: 2', '2: The value of "pw" is empty, because # starts a comment'],
    ['pw:\n  - #hunter2\n  - b', '2: The value of "pw" is empty, because # starts a comment'],
  ])('%j is refused with the advice to quote it, and without its text', (text, problem) => {
    expect(problemOf('yaml', text)).toContain(problem);
    expect(problemOf('yaml', text)).toContain('in quotes');
    expect(problemOf('yaml', text)).not.toContain('hunter2');
  });

  it('takes comments and anchors that hide no value', () => {
    const text = 'a: # none\nb:\n#c: 1\nd: #note\n  e: 1 #note\nf: &f "" #note\ng: "#fff"\nh:\n  #i: 1\nj: #';
    expect(keysOf('yaml', text)).toEqual({ a: '', b: '', 'd/e': '1', f: '', g: '#fff', h: '', j: '' });
  });
});

describe('.env', () => {
  it('keeps names and values as they are written', () => {
    const text = [
      ...['# comment', '', 'export DB_HOST = db one  # comment', 'BLANK=  ', 'NOTE= # comment', 'V=1.10', "I=it's"],
      ...['HASH="a#b" # "c"', String.raw`LINES="a\nb"`, String.raw`RAW='C:\new "x"'`, 'PEM="a', 'B=c"', 'H=$HOME=x'],
    ].join('\n');
    expect(keysOf('env', text)).toEqual({
      ...{ DB_HOST: 'db one', BLANK: '', NOTE: '', V: '1.10', I: "it's", HASH: 'a#b', LINES: 'a\nb' },
      ...{ RAW: String.raw`C:\new "x"`, PEM: 'a\nB=c', H: '$HOME=x' },
    });
  });

  it.each([
    ['A="1\n2"\nA=3', '3: The name "A" appears twice, here and in line 1'],
    ['A=1\nsecret', '2: Expected NAME=value'],
    ['A: 1', 'Expected NAME=value'],
    ['A=secret#1', 'has a #'],
    ['A=#fff', 'has a #'],
    ['A="secret\nB=2', 'no closing quote'],
    ['A="secret\nB="2"', 'continues after its closing quote'],
    [String.raw`A="secret\"b"`, 'an escape other than'],
    [String.raw`A="secret\\n"`, 'an escape other than'],
  ])('%j is refused', (text, problem) => {
    expect(problemOf('env', text)).toContain(problem);
    expect(problemOf('env', text)).not.toContain('secret');
  });

  it('returns any value that is in single quotes', async () => {
    const values = fc.array(fc.string({ unit: fc.constantFrom(...Array.from('a é#="`\\n\n$\t')) }));
    const property = fc.property(values, (all) => {
      const text = all.map((value, at) => `K${at}='${value}'\n`).join('');
      expect(Object.values(keysOf('env', text))).toEqual(all);
    });
    await fc.assert(property, runs);
  });

  it('drops no letter outside a comment', async () => {
    const property = fc.property(
      fc.string({ unit: fc.constantFrom(...Array.from('xx ="\'`\\\n')), maxLength: 8 }),
      (value) => {
        const outcome = problemOf('env', `K=${value}`);
        fc.pre(outcome.startsWith('accepted'));
        expect(outcome.split('x').length).toBe(value.split('x').length);
      },
    );
    await fc.assert(property, runs);
  });
});

describe.each([
  ['json', (value: object) => JSON.stringify(value, undefined, 1)],
  ['yaml', (value: object) => stringify(value, { doubleQuotedAsJSON: true, blockQuote: false, lineWidth: 0 })],
] as const)('any %s', (format, write) => {
  const name = fc.string({ unit: fc.constantFrom(...Array.from('ab1. é:#-')), maxLength: 3 });
  const scalar = fc.oneof(fc.string({ unit: 'grapheme' }), fc.integer(), fc.boolean(), fc.constant(null));
  const { map } = fc.letrec<{ map: Record<string, unknown>; value: unknown }>((tie) => ({
    map: fc.dictionary(name, tie('value'), { maxKeys: 4 }),
    value: fc.oneof({ maxDepth: 3 }, scalar, fc.array(tie('value'), { maxLength: 3 }), tie('map')),
  }));
  const expected = (value: unknown, path: readonly string[]): [string, string][] =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.entries(value).flatMap(([part, inner]) => expected(inner, [...path, part]))
      : [[path.join('/'), typeof value === 'string' ? value : JSON.stringify(value)]];

  it('gives one key for each scalar and array', async () => {
    const property = fc.property(map, (value) => {
      expect(keysOf(format, write(value))).toEqual(Object.fromEntries(expected(value, [])));
    });
    await fc.assert(property, runs);
  });

  it('is read or refused, whatever its text', async () => {
    const text = fc.string({ unit: fc.constantFrom(...Array.from('{}[]:,"\'&*!|>?#-\n a1'), '<<', ': ', '---\n') });
    await fc.assert(
      fc.property(text, (one) => void problemOf(format, one)),
      { numRuns: 1000 },
    );
  });

  it('is refused if it has values enough to exhaust the heap', () => {
    expect(
      problemOf(format, `{"a": [${format === 'json' ? '1,'.repeat(1_000_000) : '\n'.repeat(1_500_000)}]}`),
    ).toContain('million');
  });

  it('is refused if it is nested deeply enough to exhaust the stack', () => {
    expect(problemOf(format, `{"a": ${'['.repeat(10_000)}${']'.repeat(10_000)}}`)).toContain('levels deep');
  });
});
