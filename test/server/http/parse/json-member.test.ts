/** Finds the raw text of a member's value in every form that JSON allows. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { memberText } from '../../../../src/server/http/parse/json-member.ts';

const valueIn = (json: string): string => memberText(Buffer.from(json), 'value').toString();

it.each([
  ['a number of many digits', '{"value":1234567890123456789}', '1234567890123456789'],
  ['a number behind others', '{"key":"a","ttl":5,"value":-1.50E+400}', '-1.50E+400'],
  ['a word between blanks', ' {\r\n\t"value" :\ttrue , "key" : "a" } ', 'true'],
  ['blanks between tokens and within strings', '{"value": [ 1, " a\\" b " , { } ] }', '[1," a\\" b ",{}]'],
  [
    'quotes and backslashes in strings',
    '{"key":"\\"value\\":1,\\\\","value":["\\\\\\"]}","\\\\"]}',
    '["\\\\\\"]}","\\\\"]',
  ],
  [
    'members of the same name further in',
    '{"a":{"value":1},"value":{"value":[2,{"value":3}]}}',
    '{"value":[2,{"value":3}]}',
  ],
  ['the last of several', '{"value":1,"value":"x","value":{"a":2},"key":"a"}', '{"a":2}'],
  ['an escaped name', '{"value":1,"\\u0076al\\u0075e":2}', '2'],
  ['a name that only looks like it', '{"value":1,"\\\\u0076alue":2,"valu\\u00e9":3,"Value":4}', '1'],
  ['text beyond ASCII', '{"key":"🚢é","value":["é🚢","\\ud800"]}', '["é🚢","\\ud800"]'],
  ['a byte order mark', '\ufeff{"value":1}', '1'],
  ['an empty object', '{}', ''],
  ['an object without it', '{"key":{"value":1}}', ''],
])('finds %s', (_what, json, text) => {
  expect(() => void JSON.parse(json.replace('\ufeff', ''))).not.toThrow();
  expect(valueIn(json)).toBe(text);
});

it('finds what JSON.parse finds', async () => {
  const name = fc.oneof(fc.constantFrom('value', 'val', 'value"', '\\'), fc.string());
  const member = fc.tuple(name, fc.jsonValue());
  const written = fc.record({
    before: fc.array(member),
    value: fc.jsonValue(),
    after: fc.dictionary(name, fc.jsonValue()),
    indent: fc.constantFrom('', ' ', '\t', '\r\n'),
  });
  await fc.assert(
    fc.property(written, ({ before, value, after, indent }) => {
      const json = JSON.stringify(
        Object.fromEntries([...before, ['value', value], ...Object.entries(after)]),
        null,
        indent,
      );
      const { value: parsed } = JSON.parse(json) as { readonly value: unknown };
      expect(valueIn(json)).toBe(JSON.stringify(parsed));
    }),
  );
});
