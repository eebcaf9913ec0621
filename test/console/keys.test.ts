/** The console's conversions of keys and values lose no byte. */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { formatJson } from '../../src/console/keys/json-format.ts';
import { binaryOf, keyFromText, keyLabel, keyPath, type Key } from '../../src/console/keys/key.ts';
import { editedBytes, valueText, withLineFeeds } from '../../src/console/keys/value.ts';
import { folderHref, keyHref, parseRoute } from '../../src/console/route.ts';
import { parseBase64UrlKey, parsePathKey } from '../../src/server/http/parse/key.ts';

const runs = { seed: 52, numRuns: 300 };
const awkward = fc.constantFrom('.', '..', '/', '%', '%2e', '?', '#', '\\', ' ', '\n', 'é', 'a', '\ufeff');
const keys = fc.oneof(
  fc.uint8Array({ minLength: 1 }).map((bytes) => binaryOf(bytes) as Key),
  fc.array(awkward, { minLength: 1, maxLength: 6 }).map((parts) => keyFromText(parts.join(''))),
);
/** Applies the normalization that a browser does. */
const resolved = (reference: string): URL => new URL(reference, 'http://node/');

describe('a key', () => {
  it('comes back from its URL in the console', () => {
    const property = fc.property(keys, (key) => {
      expect(parseRoute(resolved(keyHref(key)).hash)).toEqual({ view: 'key', key });
      const options = { flat: true, cursor: 'a+b&c' };
      expect(parseRoute(resolved(folderHref(key, options)).hash)).toEqual({ view: 'keys', prefix: key, ...options });
    });
    fc.assert(property, runs);
  });

  it('reaches the node unchanged by its path in the API', () => {
    const property = fc.property(keys, (key) => {
      const [, route, rest = ''] = /^\/v1\/(kv|kv64)\/(.*)$/.exec(resolved(keyPath(key)).pathname) ?? [];
      const parse = route === 'kv' ? parsePathKey : parseBase64UrlKey;
      expect(parse(rest, 1024)).toEqual({ type: 'key', bytes: Buffer.from(key, 'latin1') });
    });
    fc.assert(property, runs);
  });

  it('may be typed into the address bar unencoded', () => {
    expect(parseRoute(resolved('#/key/100% é').hash)).toEqual({ view: 'key', key: keyFromText('100% é') });
  });

  it('is shown with escapes for what cannot be seen', () => {
    expect(keyLabel(keyFromText(' é b\n\u202e '))).toBe('\\x20é b\\x0A\\xE2\\x80\\xAE\\x20');
    expect(keyLabel('a\xff' as Key)).toBe('a\\xFF');
  });
});

describe('an edited value', () => {
  it.each([
    ['\ufeffa\r\nb\r\n', '\ufeffa\r\nb\r\nc'],
    ['a\nb\n', 'a\nb\nc'],
    ['a\r\nb\rb\n', 'a\nb\nb\nc'],
  ])('%j keeps its bytes until it is changed, and uniform line endings afterwards', (text, appended) => {
    const original = new TextEncoder().encode(text);
    const shown = withLineFeeds(valueText(original)!);
    expect(editedBytes(original, shown)).toEqual(original);
    expect(Buffer.from(editedBytes(original, `${shown}c`)).toString()).toBe(appended);
  });
});

describe('formatting JSON', () => {
  it('indents as JSON.stringify does', () => {
    const property = fc.property(fc.json(), (json) => {
      const value: unknown = JSON.parse(json);
      for (const indent of [0, '\t']) {
        expect(formatJson(JSON.stringify(value, null, indent))).toBe(JSON.stringify(value, null, 2));
      }
    });
    fc.assert(property, runs);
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
