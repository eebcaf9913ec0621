/** Derives TypeScript types from JSON schemas, so that each body of the API is declared once. */

/**
 * The type of the values that `Schema` accepts. It covers only the keywords that the API's schemas use. `Absent` is
 * added to the type of each optional field: a sender passes `undefined`, which `JSON.stringify` omits.
 */
export type InferJson<Schema, Absent = never> = Schema extends
  | { const: infer Value }
  | { enum: readonly (infer Value)[] }
  ? Value
  : Schema extends { properties: infer Properties; required: readonly (infer Name)[] }
    ? InferredFields<Properties, Name, Absent>
    : Schema extends { oneOf: readonly (infer One)[] }
      ? Schema extends { discriminator: object }
        ? InferJson<One, Absent>
        : MergedUnion<Extract<InferJson<One, Absent>, object>, Absent> | Exclude<InferJson<One, Absent>, object>
      : Schema extends { items: infer Item }
        ? Schema extends { minItems: 2; maxItems: 2 }
          ? readonly [InferJson<Item>, InferJson<Item>]
          : readonly InferJson<Item, Absent>[]
        : Schema extends { additionalProperties: infer Value }
          ? Readonly<Record<string, InferJson<Value>>>
          : Schema extends { type: infer Name }
            ? Primitives[(Name extends readonly (infer One)[] ? One : Name) & keyof Primitives]
            : unknown;

type Primitives = { string: string; number: number; integer: number; boolean: boolean; null: null };
type InferredFields<Properties, Required, Absent> = {
  readonly [Name in keyof Properties & Required]: InferJson<Properties[Name], Absent>;
} & { readonly [Name in Exclude<keyof Properties, Required>]?: InferJson<Properties[Name], Absent> | Absent };

/**
 * Merges alternatives such as `{ key }` and `{ keyBase64 }` into one object type. A field is optional unless every
 * alternative requires it. This suits the server, which sets both fields so that V8 sees one object shape.
 */
type MergedUnion<Union, Absent> = Pick<Union, keyof Union> & {
  readonly [Name in Exclude<AnyKey<Union>, keyof Union>]?: AnyValue<Union, Name> | Absent;
};
type AnyKey<Union> = Union extends unknown ? keyof Union : never;
type AnyValue<Union, Name> = Union extends unknown ? Required<Union>[Name & keyof Union] : never;

/** The fields of `T` at any depth, such as `'plan' | 'plan.bytes'`. */
export type FieldPaths<T> = T extends readonly (infer Item)[]
  ? FieldPaths<Item>
  : T extends string | number | boolean | Date | Uint8Array | null | undefined
    ? never
    : { [Name in keyof T & string]-?: Name | `${Name}.${FieldPaths<T[Name]>}` }[keyof T & string];

/** `T` if `Paths` is empty. Otherwise a type that fails to compile where `T` is expected, and names the fields. */
export type UnlessMismatched<Paths, T> = [Paths] extends [never] ? T : { readonly mismatchedFields: Paths };
