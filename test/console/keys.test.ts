/** The console's conversions of keys and values lose no byte. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { findJsonError, jsonProblem } from '../../src/console/keys/json-check.ts';
import { formatJson } from '../../src/console/keys/json-format.ts';
import {
  binaryOf,
  folderOf,
  keyFromText,
  keyLabel,
  keyPath,
  parentOf,
  slash,
  type Key,
} from '../../src/console/keys/key.ts';
import { editableText, editedBytes, valueText } from '../../src/console/keys/value.ts';
import { changesHref, folderHref, keyHref, newKeyHref, parseRoute } from '../../src/console/route.ts';
import { parseBase64UrlKey, parsePathKey } from '../../src/server/http/parse/key.ts';

const runs = { numRuns: 300 };
const awkward = fc.constantFrom('.', '..', '/', '%', '%2e', '?', '#', '\\', ' ', '\n', 'é', 'a', '\ufeff');
const keys = fc.oneof(
  fc.uint8Array({ minLength: 1 }).map((bytes) => binaryOf(bytes) as Key),
  fc.array(awkward, { minLength: 1, maxLength: 6 }).map((parts) => keyFromText(parts.join(''))),
);
/** Applies the normalization that a browser does. */
const resolved = (reference: string): URL => new URL(reference, 'http://node/');

describe('a key', () => {
  it('comes back from its URL in the console', async () => {
    const property = fc.property(keys, (key) => {
      expect(parseRoute(resolved(keyHref(key)).hash)).toEqual({ view: 'key', key, delimiter: '/' });
      const options = { delimiter: slash, flat: true, cursor: 'a+b&c' };
      expect(parseRoute(resolved(folderHref(key, options)).hash)).toEqual({ view: 'keys', prefix: key, ...options });
    });
    await fc.assert(property, runs);
  });

  it('reaches the node unchanged by its path in the API', async () => {
    const property = fc.property(keys, (key) => {
      const [, route, rest = ''] = /^\/v1\/(kv|kv64)\/(.*)$/.exec(resolved(keyPath(key)).pathname) ?? [];
      const parse = route === 'kv' ? parsePathKey : parseBase64UrlKey;
      expect(parse(rest, 1024)).toEqual({ type: 'key', bytes: Buffer.from(key, 'latin1') });
    });
    await fc.assert(property, runs);
  });

  it('may be typed into the address bar unencoded', () => {
    expect(parseRoute(resolved('#/key/100% é').hash)).toEqual({
      view: 'key',
      key: keyFromText('100% é'),
      delimiter: '/',
    });
  });

  it('is shown with escapes for what cannot be seen', () => {
    expect(keyLabel(keyFromText(' é b\n\u202e '))).toBe('\\x20é b\\x0A\\xE2\\x80\\xAE\\x20');
    expect(keyLabel('a\xff' as Key)).toBe('a\\xFF');
  });
});

describe('a delimiter', () => {
  it('at the end of a typed URL selects the changes of a folder, and a link can still name such a key', () => {
    for (const hash of ['#/changes/shop/', '#/changes/shop:?delimiter=:', '#/changes/']) {
      expect(parseRoute(hash), hash).toMatchObject({ isPrefix: true });
    }
    for (const name of ['shop', 'shop/'] as Key[]) {
      for (const isPrefix of [true, false]) {
        expect(parseRoute(changesHref(name, { delimiter: slash, isPrefix }))).toMatchObject({ name, isPrefix });
      }
    }
  });

  it('comes back from the URL of every view of keys', async () => {
    const parts = fc.constantFrom(':', '&', '+', '#', '?', '%', '=', ' ', '/', 'é');
    const delimiters = fc.array(parts, { minLength: 1, maxLength: 3 }).map((some) => keyFromText(some.join('')));
    const property = fc.property(keys, delimiters, (key, delimiter) => {
      for (const href of [keyHref(key, delimiter), newKeyHref(key, delimiter), folderHref(key, { delimiter })]) {
        expect(parseRoute(resolved(href).hash)).toMatchObject({ delimiter });
      }
    });
    await fc.assert(property, runs);
    expect(parseRoute('#/keys/a?delimiter=')).toMatchObject({ delimiter: '/' });
  });

  it('of several characters is matched from the left, as in a scan', () => {
    const delimiter = '::' as Key;
    expect(folderOf('a:::b' as Key, delimiter)).toBe('a::');
    expect(parentOf('a::::' as Key, delimiter)).toBe('a::');
    expect(parentOf('a::' as Key, delimiter)).toBe('');
  });
});

describe('checking JSON', () => {
  it.each([
    ['{"a":10,', 'Line 1, column 9: expected a property name in double quotes.'],
    ['{\n  "a": 1\n  "b": 2\n}', 'Line 3, column 3: expected a comma.'],
    ['[1,]', 'Line 1, column 4: expected a value.'],
    ['["a]', 'Line 1, column 2: the string has no closing quote.'],
    ['{} // note', 'Line 1, column 4: JSON has no comments.'],
    ['', 'Line 1, column 1: expected a value.'],
  ])('locates the error in %j', (text, message) => expect(findJsonError(text)?.message).toBe(message));

  it('locates an error in exactly the texts that JSON.parse refuses', async () => {
    const inserted = fc.constantFrom('', ',', '"', '\\', '}', '0', '-', '.', '\n', '\t', '\u00a0', '\u2028', '/');
    const property = fc.property(fc.json(), fc.nat(), inserted, (json, at, insert) => {
      const text = json.slice(0, at % json.length) + insert + json.slice((at % json.length) + 1);
      const error = findJsonError(text);
      if (error === undefined) return void JSON.parse(text);
      expect(() => void JSON.parse(text)).toThrow(SyntaxError);
      expect(error.message).not.toContain('nested');
    });
    await fc.assert(property, runs);
    expect(findJsonError('['.repeat(1_000_000))?.message).toContain('nested too deeply');
  });

  it('objects only where the content type or the replaced value is JSON', () => {
    const value = (text: string, contentType = 'text/plain') => ({ bytes: Buffer.from(text, 'latin1'), contentType });
    const objects = (...args: Parameters<typeof jsonProblem>): boolean => jsonProblem(...args) !== undefined;
    expect(objects(value('x', 'Application/LD+JSON; charset=utf-8'), null)).toBe(true);
    expect(objects(value('x'), value(' {"a":1}'))).toBe(true);
    expect(objects(value('x'), value('5', 'application/json'))).toBe(true);
    expect(objects(value('"\xff"'), value('[]'))).toBe(true);
    expect(objects(value('x'), value('5'))).toBe(false);
    expect(objects(value('x'), value('{"a":'))).toBe(false);
    expect(objects(value('1\n2', 'application/x-ndjson'), undefined)).toBe(false);
    expect(objects(value('null'), value('[]'))).toBe(false);
  });
});

describe('an edited value', () => {
  it.each([
    ['\ufeffa\r\nb\r\n', '\ufeffa\r\nb\r\nc'],
    ['a\nb\n', 'a\nb\nc'],
    ['a\r\nb\rb\n', 'a\r\nb\rb\nc'],
  ])('%j keeps its bytes, also around a change', (text, appended) => {
    const original = new TextEncoder().encode(text);
    const shown = editableText(valueText(original)!);
    expect(editedBytes(original, shown)).toEqual(original);
    expect(Buffer.from(editedBytes(original, `${shown}c`)).toString()).toBe(appended);
  });
});

describe('formatting JSON', () => {
  it('indents as JSON.stringify does', async () => {
    const property = fc.property(fc.json(), (json) => {
      const value: unknown = JSON.parse(json);
      for (const indent of [0, '\t']) {
        expect(formatJson(JSON.stringify(value, null, indent))).toBe(JSON.stringify(value, null, 2));
      }
    });
    await fc.assert(property, runs);
  });

  it('keeps numbers, escapes, repeated names, their order and a byte order mark', () => {
    expect(formatJson('\ufeff{"2":12345678901234567890,"1":[1.10,1e999, -0,[ ]],"1":"\\u0041, {"}\n')).toBe(
      '\ufeff{\n  "2": 12345678901234567890,\n  "1": [\n    1.10,\n    1e999,\n    -0,\n    []\n  ],\n  "1": "\\u0041, {"\n}\n',
    );
  });

  it('refuses what is not JSON, or would grow without bound', () => {
    expect(() => formatJson('{a: 1}')).toThrow('not valid JSON');
    expect(() => formatJson('['.repeat(1000) + ']'.repeat(1000))).toThrow('nested more than 100 levels');
  });
});
