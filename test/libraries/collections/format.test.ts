/** The stored format of collections: the order of keys, and the conversion between values and JSON. */
import * as fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { decode, encode } from '../../../src/libraries/common/codec.ts';
import { indexKeys, recordKeys } from '../../../src/libraries/collections/layout.ts';
import type { Schema } from '../../../src/libraries/collections/types.ts';

const byBytes = (one: string, other: string) => Buffer.compare(Buffer.from(one), Buffer.from(other));
const texts = fc.string({ unit: fc.constantFrom(...Array.from('\0 !"$%&/0Aaz{|}~\x7fé\uffff😀')), maxLength: 4 });
const numbers = fc.oneof(fc.integer({ min: -11, max: 11 }), fc.double({ noNaN: true, noDefaultInfinity: true }));
const dates = fc.date({ min: new Date('0000-01-01Z'), max: new Date('9999-12-31Z'), noInvalidDate: true });
const byNumber = (one: unknown, other: unknown) => Number(+one! > +other!) - Number(+one! < +other!);
const index = indexKeys('c', 'i', { fields: ['a', 'b'] });

describe('keys', () => {
  it.each([
    ['strings', texts, byBytes],
    ['numbers', numbers, byNumber],
    ['dates', dates, byNumber],
    ['booleans', fc.boolean(), byNumber],
  ] as [string, fc.Arbitrary<unknown>, (one: unknown, other: unknown) => number][])(
    'sort %s by value, and then by the next field',
    async (_, values, compare) => {
      const property = fc.property(values, values, texts, texts, (a, otherA, b, otherB) => {
        const keys = [index.entryOf('id', { a, b })!, index.entryOf('id', { a: otherA, b: otherB })!] as const;
        expect(byBytes(...keys)).toBe(compare(a, otherA) || byBytes(b, otherB));
        expect(keys[0].startsWith(index.rangeOf({ equals: otherA }).prefix)).toBe(compare(a, otherA) === 0);
        expect(keys[0]).not.toMatch(/[{}]/);
      });
      await fc.assert(property, { numRuns: 2000 });
    },
  );

  it('keep the order of ids, and give them back', async () => {
    const { keyOf, idOf } = recordKeys('c');
    const ids = texts.filter((id) => id !== '');
    const property = fc.property(ids, ids, (id, other) => {
      expect([idOf(keyOf(id)), byBytes(keyOf(id), keyOf(other))]).toEqual([id, byBytes(id, other)]);
      expect(keyOf(id)).not.toMatch(/[{}]/);
    });
    await fc.assert(property, { numRuns: 2000 });
  });

  it('are those that the guide describes', () => {
    const unique = indexKeys('users', 'any name', { fields: ['email'], unique: true });
    expect([
      recordKeys('users').keyOf('a b/{c}'),
      unique.entryOf('ada', { email: 'ada@example.com' }),
      unique.buildKey,
      index.entryOf('x!', { a: 10, b: true }),
      index.entryOf('x', { a: -10, b: new Date(0) }),
      index.entryOf('x', { a: -0, b: '~' }),
    ]).toEqual([
      'users/records/a%20b/~7Bc~7D',
      'users/unique/email/s:ada@example.com!',
      'users/builds/unique/email',
      'c/index/a,b/n:c024000000000000!b:true!x%21',
      'c/index/a,b/n:3fdbffffffffffff!s:1970-01-01T00:00:00.000Z!x',
      'c/index/a,b/n:8000000000000000!s:~7E!x',
    ]);
  });
});

const at = new Date('2030-01-14T10:00:00.000Z');
const stamp = at.toISOString();

describe('values', () => {
  it.each([
    ['a date of Zod', z.object({ at: z.date(), note: z.string() }), { at, note: stamp }],
    ['a date of Valibot', v.object({ at: v.date(), note: v.string() }), { at, note: stamp }],
    ['a coerced date', z.object({ at: z.coerce.date() }), { at }],
    [
      'nested dates',
      z.object({ log: z.array(z.record(z.string(), z.date().nullable())) }),
      { log: [{ at, no: null }] },
    ],
    ['a date in a union', z.union([z.object({ n: z.number() }), z.object({ at: z.date() })]), { at }],
    ['a date in a union of Valibot', v.union([v.number(), v.array(v.date())]), [at, at]],
    [
      'a date beside a timestamp in a union',
      z.union([z.object({ n: z.number() }), z.object({ at: z.date(), note: z.string() })]),
      { at, note: stamp },
    ],
    [
      'many dates beside timestamps in a union of Valibot',
      v.array(v.union([v.number(), v.array(v.object({ at: v.date(), note: v.string() }))])),
      Array.from({ length: 3 }, () => Array.from({ length: 20 }, () => ({ at, note: stamp }))),
    ],
    ['a tuple of a date and a timestamp in a union', z.union([z.null(), z.tuple([z.string(), z.date()])]), [stamp, at]],
    ['a date in an async schema', v.objectAsync({ at: v.pipeAsync(v.date()) }), { at }],
    ['a date by itself', z.date(), at],
    ['an undefined property', z.object({ n: z.number().optional() }), { n: undefined }],
  ] as [string, Schema, unknown][])('%s is stored as plain JSON, and reads back', async (_, schema, value) => {
    const { text } = await encode(schema, 'k', value);
    expect(text).toBe(JSON.stringify(value));
    expect(await decode(schema, 'k', text)).toEqual(value);
  });

  it("stores the schema's output, so a default is fixed and an unknown field is gone", async () => {
    const schema = z.object({
      email: z.string().toLowerCase(),
      token: z.number().default(Math.random),
      at: z.iso.datetime().transform((text) => new Date(text)),
    });
    const { value, text } = await encode(schema, 'k', { email: 'A@B', password: 'secret', at: stamp });
    expect(JSON.parse(text)).toEqual({ email: 'a@b', token: value.token, at: stamp });
    expect(await decode(schema, 'k', text)).toEqual({ email: 'a@b', token: value.token, at });
  });

  it.each([
    ['a transform that would apply twice', z.number().transform((n) => n * 100), 5],
    ['a transform whose output is not an input', z.string().transform((text) => text.length), 'abc'],
    ['a date that the schema would take for a string', z.union([z.string(), z.date()]), at],
    ['a date in a field of any type', z.unknown(), at],
    ['a set', z.set(z.number()), new Set([1])],
    ['a map in a field of any type', z.unknown(), new Map([[1, 2]])],
    ['bytes', z.unknown(), Buffer.of(1)],
    ['NaN', z.unknown(), Number.NaN],
  ] as [string, z.ZodType, unknown][])('refuses %s, and names the field', async (_, field, value) => {
    await expect(encode(z.object({ list: z.array(field) }), 'k', { list: [value] })).rejects.toMatchObject({
      code: 'invalid_value',
      key: 'k',
      issues: [{ path: ['list', 0] }],
      message: expect.stringContaining('Field list.0: It would not read back') as string,
    });
  });

  it.each([1n, undefined, () => 1, Promise.resolve()])('refuses %s, which is not JSON', async (value) => {
    await expect(encode(z.unknown(), 'k', value)).rejects.toMatchObject({ code: 'invalid_value' });
  });

  it('lets the caller change its object once the call has returned', async () => {
    const value = { n: 1 };
    const encoding = encode(z.unknown(), 'k', value);
    value.n = 2;
    expect(await encoding).toEqual({ value: { n: 1 }, text: '{"n":1}' });
  });
});
