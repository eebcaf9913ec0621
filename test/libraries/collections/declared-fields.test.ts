/** An index is refused if its schema rules out one of its fields, and never otherwise. */
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import * as mini from 'zod/mini';
import { z as z3 } from 'zod/v3';
import { collection, type Schema } from '../../../src/libraries/collections/collection.ts';
import type { Store } from '../../../src/client/connect.ts';

/** A declaration makes no request. */
const store = { transaction: undefined } as unknown as Store;
const declare = (schema: Schema, field: string) =>
  collection(store, 'users', { schema, indexes: { any: { fields: [field], multiEntry: true } } as never });

/** A schema of another library, which describes itself as ArkType does. */
function described(json: object | (() => never)): Schema {
  const convert = typeof json === 'function' ? json : () => json;
  const standard = { validate: (value: unknown) => ({ value }), jsonSchema: { input: convert, output: convert } };
  return Object.assign(() => undefined, { '~standard': standard });
}
const closed = (properties: object) => ({ type: 'object', properties, additionalProperties: false });

const text = z.string();
const user = z.object({
  mail: text,
  home: z.object({ city: text }).nullish(),
  posts: z.array(z.object({ tag: text })),
});
const vUser = v.object({ mail: v.string(), home: v.nullish(v.object({ city: v.string() })) });
const tree: z.ZodType = z.lazy(() => z.object({ name: text, parent: tree.optional() }));
const endless: z.ZodType = z.lazy(() => z.union([text, endless]));
const same = <Value>(value: Value) => value;

describe.each<[string, Schema, string[], string[]]>([
  ['an object', user, ['mail', 'home.city', 'posts.tag', 'posts.0.tag', 'posts.length'], ['email', 'constructor']],
  ['its paths', user.strict().readonly().refine(Boolean), ['mail'], ['home.zip', 'posts.tags', 'mail.length', 'a.b']],
  ['a dotted name', z.object({ 'a.b': text }), ['a.b'], ['a']],
  ['a loose object', user.loose(), ['email', 'a.b'], ['home.zip']],
  ['a catchall', user.catchall(text), ['email', 'a.b'], []],
  ['a record', z.object({ map: z.record(text, text), any: z.any() }), ['map.a', 'any.a.b'], ['maps.a']],
  ['a union', z.union([user, z.object({ email: text }), z.null()]), ['mail', 'email'], ['name']],
  ['an intersection', user.and(z.object({ email: text })), ['mail', 'email'], ['name']],
  ['a transform', user.transform((old) => ({ ...old, email: old.mail })), ['email', 'home.zip'], []],
  ['a nested transform', z.object({ home: user.transform(same) }), ['home.zip'], ['email']],
  ['a preprocessor', z.preprocess(same, user), ['mail'], ['email']],
  ['a default', z.object({ home: z.object({ city: text }).default({ city: '' }) }), ['home.city'], ['home.zip']],
  ['a recursive schema', tree, ['parent.parent.name'], ['parent.email']],
  ['an endless union', endless, ['email'], []],
  ['Zod Mini', mini.object({ mail: mini.optional(mini.string()) }), ['mail'], ['email']],
  ['Zod 3', z3.object({ home: z3.object({ city: z3.string() }).optional() }), ['home.city'], ['email', 'home.zip']],
  ['a loose object of Zod 3', z3.object({}).passthrough(), ['email'], []],
  ['a transform of Zod 3', z3.object({}).transform(same), ['email'], []],
  ['Valibot', v.pipe(vUser, v.check(Boolean), v.readonly()), ['mail', 'home.city'], ['email', 'home.zip']],
  ['an async array of Valibot', v.objectAsync({ all: v.arrayAsync(vUser) }), ['all.mail'], ['all.email']],
  ['a loose object of Valibot', v.looseObject({}), ['email'], []],
  ['a rest of Valibot', v.objectWithRest({}, v.string()), ['email'], []],
  ['a union of Valibot', v.union([vUser, v.object({ email: v.string() })]), ['mail', 'email'], ['name']],
  ['a transform of Valibot', v.pipe(v.pipe(vUser, v.transform(same)), v.check(Boolean)), ['email'], []],
  ['a fallback of Valibot', v.fallback(vUser, { mail: '', email: '' } as never), ['mail'], []],
  ['a JSON Schema', described(closed({ all: { type: 'array', items: closed({ a: {} }) } })), ['all.a'], ['a', 'all.b']],
  ['an open JSON Schema', described({ type: 'object', properties: {} }), ['email'], []],
  ['patterns of a JSON Schema', described({ ...closed({}), patternProperties: { '^e': {} } }), ['email'], []],
  [
    'references of a JSON Schema',
    described({ anyOf: [{ $ref: '#/$defs/a' }, closed({ b: {} })], $defs: { a: closed({ a: { $ref: '#' } }) } }),
    ['b', 'a.a.b'],
    ['c', 'a.c'],
  ],
  ['a schema that fails to describe itself', described(() => JSON.parse('') as never), ['email'], []],
  ['a schema without a description', { '~standard': { validate: (value) => ({ value }) } }, ['email'], []],
])('%s', (_, schema, accepted, refused) => {
  it(`accepts ${accepted.join()}, and refuses ${refused.join() || 'nothing'}`, () => {
    for (const field of accepted) declare(schema, field);
    for (const field of refused) expect(() => declare(schema, field)).toThrow(`has no field "${field}"`);
  });
});
