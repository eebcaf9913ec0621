/**
 * Reads the structure of a schema. A Standard Schema has none, so this knows the public definitions of Zod and Valibot, and
 * asks any other library for a Standard JSON Schema.
 *
 * Safety: whatever is not listed here is `unknown`, from which nothing is concluded.
 */
import { isObject } from '../common/json.ts';

export type ScalarType = 'string' | 'number' | 'boolean' | 'date';

/** A field or an element is read on demand, because a schema may be recursive. */
export type Shape =
  /** `absent` is null or undefined. `any` passes every value through. */
  | { readonly type: ScalarType | 'absent' | 'any' }
  /** `rest` applies to the other fields. Without it, they are stripped or rejected. */
  | { readonly type: 'object'; readonly field: (name: string) => Shape | undefined; readonly rest: Shape | undefined }
  | { readonly type: 'array'; readonly element: () => Shape }
  | { readonly type: 'union'; readonly options: readonly Shape[] }
  /** The output may differ from the input. */
  | { readonly type: 'converted'; readonly from: Shape; readonly to: Shape };

type Definition = Readonly<Record<PropertyKey, unknown>>;
type ShapeReader = (schema: unknown) => Shape;

const any: Shape = { type: 'any' };
const absent: Shape = { type: 'absent' };
const unknown = converted(any, any);
/** Valibot calls these actions transformations, but they change only the type. */
const valibotTypeHints: ReadonlySet<unknown> = new Set(['brand', 'flavor', 'readonly']);

/** It may throw, as for a lazy schema whose parts are not defined yet. */
export function shapeOf(schema: unknown): Shape {
  const own = definitionOf(schema);
  const { vendor, jsonSchema } = definitionOf(own['~standard']);
  if (vendor === 'zod' && '_zod' in own) return zodShape(own);
  if (vendor === 'zod' && '_def' in own) return zod3Shape(own);
  if (vendor === 'valibot' && own['kind'] === 'schema') return valibotShape(own);
  if (jsonSchema === undefined) return unknown;
  const root = (jsonSchema as { output(options: object): unknown }).output({ target: 'draft-2020-12' });
  // A JSON Schema shows no transform or coercion, so it says nothing certain about the input.
  return converted(any, jsonShape(root, root));
}

function zodShape(schema: unknown): Shape {
  const def = definitionOf(definitionOf(definitionOf(schema)['_zod'])['def']);
  const checks = listOf(def['checks']).map((check) => definitionOf(definitionOf(definitionOf(check)['_zod'])['def']));
  const shape = def['coerce'] === true ? unknown : plainZodShape(def);
  // The check of a URL trims it.
  const isRewritten = [def, ...checks].some(({ check, format }) => check === 'overwrite' || format === 'url');
  return isRewritten ? converted(shape, any) : shape;
}

function plainZodShape(def: Definition): Shape {
  const { type, innerType, catchall } = def;
  if (type === 'object')
    return objectOf(def['shape'], zodShape, catchall === undefined ? undefined : zodShape(catchall));
  if (type === 'array') return { type, element: () => zodShape(def['element']) };
  if (type === 'enum') return literalsOf(Object.values(definitionOf(def['entries'])));
  if (type === 'literal') return literalsOf(listOf(def['values']));
  if (type === 'union') return unionOf(listOf(def['options']).map(zodShape));
  if (type === 'intersection') return unionOf([def['left'], def['right']].map(zodShape));
  if (type === 'optional' || type === 'nullable') return unionOf([absent, zodShape(innerType)]);
  if (type === 'nonoptional' || type === 'readonly') return zodShape(innerType);
  if (type === 'default' || type === 'prefault') return withDefault(zodShape(innerType));
  if (type === 'catch') return converted(any, zodShape(innerType));
  if (type === 'pipe') return converted(zodShape(def['in']), zodShape(def['out']));
  if (type === 'lazy') return zodShape((def['getter'] as () => unknown)());
  return leafOf(type);
}

function zod3Shape(schema: unknown): Shape {
  const def = definitionOf(definitionOf(schema)['_def']);
  const type = String(def['typeName']).slice('Zod'.length).toLowerCase();
  if (type === 'object') {
    const rest = def['unknownKeys'] === 'passthrough' ? unknown : zod3Shape(def['catchall']);
    return objectOf((def['shape'] as () => unknown)(), zod3Shape, rest);
  }
  if (type === 'array') return { type, element: () => zod3Shape(def['type']) };
  if (type === 'union' || type === 'discriminatedunion') return unionOf(listOf(def['options']).map(zod3Shape));
  if (type === 'optional' || type === 'nullable') return unionOf([absent, zod3Shape(def['innerType'])]);
  if (type === 'default') return withDefault(zod3Shape(def['innerType']));
  if (def['coerce'] === true) return unknown;
  // Its checks include `trim` and `toLowerCase`.
  return type === 'string' && listOf(def['checks']).length > 0 ? converted({ type }, any) : leafOf(type);
}

function valibotShape(schema: unknown): Shape {
  const def = definitionOf(schema);
  if (def['fallback'] !== undefined) return unknown;
  const [first, ...actions] = listOf(def['pipe']).map(definitionOf);
  if (first === undefined) return plainValibotShape(def);
  const last = actions.findLast(
    ({ kind, type }) => kind !== 'validation' && kind !== 'metadata' && !valibotTypeHints.has(type),
  );
  if (last === undefined) return valibotShape(first);
  return converted(valibotShape(first), last['kind'] === 'schema' ? valibotShape(last) : any);
}

function plainValibotShape(def: Definition): Shape {
  const { type, entries, options, wrapped } = def;
  if (type === 'object' || type === 'strict_object') return objectOf(entries, valibotShape, undefined);
  if (type === 'loose_object') return objectOf(entries, valibotShape, any);
  if (type === 'object_with_rest') return objectOf(entries, valibotShape, valibotShape(def['rest']));
  if (type === 'array') return { type, element: () => valibotShape(def['item']) };
  if (type === 'picklist' || type === 'enum') return literalsOf(listOf(options));
  if (type === 'literal') return literalsOf([def['literal']]);
  if (type === 'union' || type === 'variant' || type === 'intersect') return unionOf(listOf(options).map(valibotShape));
  if (wrapped === undefined) return leafOf(type);
  // `optional`, `nullable` and their relatives.
  const inner = valibotShape(wrapped);
  return def['default'] === undefined ? unionOf([absent, inner]) : withDefault(inner);
}

function jsonShape(schema: unknown, root: unknown): Shape {
  const def = definitionOf(schema);
  const read: ShapeReader = (inner) => jsonShape(inner, root);
  const { type, $ref: reference } = def;
  if (typeof reference === 'string') {
    const [base, ...steps] = reference.split('/');
    return base === '#' ? read(steps.reduce((holder, step) => definitionOf(holder)[step], root)) : any;
  }
  const options = def['anyOf'] ?? def['oneOf'];
  if (options !== undefined) return unionOf(listOf(options).map(read));
  if (type === 'array' && def['prefixItems'] === undefined) return { type, element: () => read(def['items']) };
  if (type !== 'object') return leafOf(type);
  const isClosed = def['additionalProperties'] === false && def['patternProperties'] === undefined;
  return objectOf(def['properties'], read, isClosed ? undefined : any);
}

function leafOf(type: unknown): Shape {
  if (type === 'string' || type === 'number' || type === 'boolean' || type === 'date') return { type };
  if (type === 'null' || type === 'undefined') return absent;
  if (type === 'never') return unionOf([]);
  return type === 'any' || type === 'unknown' ? any : unknown;
}

function literalsOf(values: readonly unknown[]): Shape {
  return unionOf(values.map((value) => (value === null ? absent : leafOf(typeof value))));
}

function objectOf(fields: unknown, read: ShapeReader, rest: Shape | undefined): Shape {
  const named = definitionOf(fields);
  const isNever = rest?.type === 'union' && rest.options.length === 0;
  const field = (name: string): Shape | undefined => (Object.hasOwn(named, name) ? read(named[name]) : undefined);
  return { type: 'object', field, rest: isNever ? undefined : rest };
}

function withDefault(shape: Shape): Shape {
  return converted(unionOf([absent, shape]), shape);
}

function unionOf(options: readonly Shape[]): Shape {
  return { type: 'union', options };
}

function converted(from: Shape, to: Shape): Shape {
  return { type: 'converted', from, to };
}

/** The schemas of some libraries are functions. */
function definitionOf(value: unknown): Definition {
  return isObject(value) || typeof value === 'function' ? (value as Definition) : {};
}

function listOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : [];
}
