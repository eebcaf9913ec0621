/** The public types of `flotilla/collections`. */
import type { CallOptions, Entry, FlotillaError, Page, Tx } from '../../client/connect.ts';

export type { Schema, SchemaResult } from '../common/schema.ts';

export interface IndexDefinition<Field extends string = string> {
  /**
   * Fields or paths such as `profile.email`, in sort order. A record whose first field is missing or null is not in
   * the index. One that lacks a later field sorts first, and is never a duplicate.
   */
  readonly fields: readonly [Field, ...Field[]];
  readonly unique?: boolean;
  /** One of the fields may hold an array. The record then has an entry for each element. */
  readonly multiEntry?: boolean;
}
export type IndexDefinitions<Value> = Readonly<
  Record<string, IndexDefinition<string & (ScalarField<Value> | ScalarPath<Value, never>)> | MultiEntryIndex<Value>>
>;
interface MultiEntryIndex<Value> extends IndexDefinition<string & ScalarPath<Value, readonly unknown[]>> {
  readonly multiEntry: true;
}

type Scalar = string | number | boolean | Date;
/** It includes any name that an index signature gives a scalar type. */
type ScalarField<Value> = {
  [Field in keyof Value]-?: NonNullable<Value[Field]> extends Scalar ? Field : never;
}[keyof Value];
/** Removes the index signature of a loose object, which would hide its declared fields. */
type Declared<Value> = { [Field in keyof Value as string extends Field ? never : Field]: Value[Field] };
/** The paths to scalars, which may lead through the types in `Arrays`. The depth is bounded for recursive types. */
type ScalarPath<Value, Arrays, Depth extends unknown[] = []> = Depth['length'] extends 5
  ? never
  : Value extends Scalar | readonly unknown[]
    ? never
    : {
        [Field in keyof Declared<Value> & string]: PathsFrom<
          Field,
          ElementOf<NonNullable<Declared<Value>[Field]>, Arrays>,
          Arrays,
          Depth
        >;
      }[keyof Declared<Value> & string];
type PathsFrom<Field extends string, Type, Arrays, Depth extends unknown[]> = [Type] extends [Scalar]
  ? Field
  : `${Field}.${string & ScalarPath<Type, Arrays, [...Depth, unknown]>}`;
type ElementOf<Type, Arrays = readonly unknown[]> = Type extends Arrays & readonly unknown[]
  ? NonNullable<Type[number]>
  : Type;
/** The type by which a field is looked up. */
type TypeAt<Value, Field> = Value extends unknown
  ? Field extends keyof Declared<Value>
    ? ElementOf<NonNullable<Declared<Value>[Field]>>
    : Field extends `${infer Head extends keyof Declared<Value> & string}.${infer Rest}`
      ? TypeAt<TypeAt<Value, Head>, Rest>
      : NonNullable<Value[Field & keyof Value]>
  : never;

export interface Item<Value> {
  readonly id: string;
  readonly value: Value;
}

export interface RecordOptions extends CallOptions {
  /** The record's time to live: a number of seconds, or a duration such as `1h`. */
  readonly ttl?: number | string;
}

export interface RecordCondition {
  /**
   * Fails with `precondition_failed` unless the record has this ETag, which `etagOf` returns. `*` matches any existing
   * record, and null only an absent one.
   */
  readonly ifMatch?: string | null;
}

export interface UpdateOptions extends RecordOptions, RecordCondition {
  /** What a field means that is passed as undefined. Without this option, such a field is refused. */
  readonly undefinedFields?: 'keep' | 'remove';
}

export interface ConsistencyOptions extends CallOptions {
  /**
   * By default, the call shows one instant. `latest` reads each part of the range when it gets there, so it can see later
   * writes, and can miss or repeat a record whose indexed value changes. It never waits for a snapshot or loses one.
   * Within a transaction, the option has no effect.
   */
  readonly consistency?: 'linearizable' | 'latest';
}

export interface ListOptions extends ConsistencyOptions {
  /** Default: no limit, or 100 for a page. */
  readonly limit?: number;
  readonly reverse?: boolean;
  /** Receives each stored record that does not fit the schema, which is then skipped. By default the call fails. */
  readonly onInvalid?: (error: FlotillaError, id: string) => unknown;
}

/** Strings are ordered by code point, and false comes before true. */
export type Bounds<Type> = { readonly [Name in 'gt' | 'gte' | 'lt' | 'lte']?: Type } & {
  readonly startsWith?: Type extends string ? string : never;
};

/** The values of an index's fields, as an array. A single value needs none. */
export type IndexValue<Types> = Readonly<Types> | (Types extends readonly [infer Only] ? Only : never);

/** `equals` gives the values of the index's first fields, and the bounds apply to the next field. */
export type IndexRange<Types, Equal extends unknown[] = []> =
  | ((Equal extends [] ? { readonly equals?: never } : { readonly equals: IndexValue<Equal> }) &
      Bounds<Types extends readonly [infer Next, ...unknown[]] ? Next : never>)
  | (Types extends readonly [infer Next, ...infer Rest] ? IndexRange<Rest, [...Equal, Next]> : never);

export interface Listings<Value, Range> {
  /**
   * Iterates in order. All items show one instant, so the loop does not see its own writes. If the records have changed
   * and the node that holds that instant is lost, a long listing fails with `snapshot_expired`.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * await users.insert('bob', { name: 'Bob', age: 9 });
   * for await (const { id, value } of users.by('age').list({ gte: 18 })) console.log(id, value.age); // => ada 36
   * ```
   */
  list(options?: Range & ListOptions): AsyncIterable<Item<Value>>;
  /**
   * Pass the previous page's `cursor` for the next. Any page may be short, and only the last has no cursor. Each page
   * shows an instant of its own.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * let cursor: string | undefined;
   * do {
   *   const page = await users.page({ limit: 20, cursor });
   *   for (const { id } of page.entries) console.log(id); // => ada
   *   cursor = page.cursor;
   * } while (cursor !== undefined);
   * ```
   */
  page(options?: Range & ListOptions & { readonly cursor?: string | null | undefined }): Promise<Page<Item<Value>>>;
  /**
   * Counts the records, or the index entries, in a range. Without a range, it counts them all.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * await users.insert('bob', { name: 'Bob', age: 9 });
   * console.log(await users.count()); // => 2
   * console.log(await users.by('age').count({ gte: 18 })); // => 1
   * ```
   */
  count(options?: Range & ConsistencyOptions): Promise<number>;
}

export interface Index<Value, Types> extends Listings<Value, IndexRange<Types>> {
  /**
   * Returns the record with this value. If the index is not unique, it is the first by id. The schema's transform of
   * the field, such as `toLowerCase`, applies to the value.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * console.log(await users.by('name').get('Ada')); // => { id: 'ada', value: { name: 'Ada', age: 36 } }
   * console.log(await users.by('name').get('ADA')); // => undefined
   * ```
   */
  get(value: IndexValue<Types>, options?: CallOptions): Promise<Item<Value> | undefined>;
}
type TypesOf<Value, Fields> = { -readonly [At in keyof Fields]: TypeAt<Value, Fields[At]> };
type IndexOf<Value, Of> = Of extends IndexDefinition ? Index<Value, TypesOf<Value, Of['fields']>> : never;

/** A read fails with `invalid_record`, and a write with `invalid_value`, if the value does not fit the schema. */
export interface Records<Input, Value, Indexes> extends Listings<Value, Bounds<string>> {
  /**
   * Reads a record. Returns undefined if it does not exist.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * console.log(await users.get('ada')); // => { name: 'Ada', age: 36 }
   * console.log(await users.get('bob')); // => undefined
   * ```
   */
  get(id: string, options?: CallOptions): Promise<Value | undefined>;
  /**
   * Reads several records and returns them in order, with undefined for a missing one. They are of one moment, as
   * with `store.getMany`, unless you pass `atomic: false`.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * const found = await users.getMany(['ada', 'bob']);
   * console.log(found.map((user) => user?.name)); // => [ 'Ada', undefined ]
   * ```
   */
  getMany(
    ids: readonly string[],
    options?: CallOptions & { readonly atomic?: boolean },
  ): Promise<(Value | undefined)[]>;
  /**
   * Returns the stored entry without checking it against the schema.
   *
   * @example
   * ```ts
   * await store.setJson('users/records/ada', { name: 'Ada', age: '36' }); // `get` would fail with `invalid_record`.
   * const entry = await users.getRaw('ada');
   * console.log(entry?.json()); // => { name: 'Ada', age: '36' }
   * ```
   */
  getRaw(id: string, options?: CallOptions): Promise<Entry | undefined>;
  /**
   * Creates a record, and returns the schema's output. Fails with `duplicate` if its id or a unique value is taken.
   *
   * @example
   * ```ts
   * import type { FlotillaError } from 'flotilla';
   *
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * await users.insert('ada', { name: 'Ada L.', age: 36 }).catch((error: FlotillaError) => {
   *   console.log(error.code); // => duplicate
   * });
   * ```
   */
  insert(id: string, value: Input, options?: RecordOptions): Promise<Value>;
  /**
   * Like `insert`, but replaces an existing record and its TTL.
   *
   * @example
   * ```ts
   * await users.set('ada', { name: 'Ada', age: 36 }, { ttl: '1h' });
   * await users.set('ada', { name: 'Ada', age: 37 }); // This also removes the TTL.
   * console.log((await users.get('ada'))?.age); // => 37
   * ```
   */
  set(id: string, value: Input, options?: RecordOptions & RecordCondition): Promise<Value>;
  /**
   * Atomically replaces the given fields, or the record with the result of a function, which may run several times.
   * Everything else stays as it is stored, including the TTL and the fields that the schema does not know, at any
   * depth. Returns the new value, or undefined if the record does not exist.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * await users.update('ada', { name: 'Ada L.' });
   * const ada = await users.update('ada', (user) => ({ ...user, age: user.age + 1 }));
   * console.log(ada); // => { name: 'Ada L.', age: 37 }
   * console.log(await users.update('bob', { age: 10 })); // => undefined
   * ```
   */
  update(id: string, change: Change<Input, Value>, options?: UpdateOptions): Promise<Value | undefined>;
  update(
    id: string,
    fields: { [Field in keyof Input]?: Input[Field] | undefined },
    options: UpdateOptions & Required<Pick<UpdateOptions, 'undefinedFields'>>,
  ): Promise<Value | undefined>;
  /**
   * Like `update` with a function, but if the record does not exist, the function gets undefined and creates it.
   *
   * @example
   * ```ts
   * const ada = await users.upsert('ada', (user) => {
   *   return user === undefined ? { name: 'Ada', age: 36 } : { ...user, age: user.age + 1 };
   * });
   * console.log(ada); // => { name: 'Ada', age: 36 }
   * ```
   */
  upsert(
    id: string,
    change: (value: Value | undefined) => Input | PromiseLike<Input>,
    options?: RecordOptions & RecordCondition,
  ): Promise<Value>;
  /**
   * Deletes a record and its index entries. Returns whether the record existed.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * console.log(await users.delete('ada')); // => true
   * console.log(await users.delete('ada')); // => false
   * ```
   */
  delete(id: string, options?: CallOptions & RecordCondition): Promise<boolean>;
  /**
   * Checks all items, and then inserts them in order. Outside a transaction it is not atomic: an error's `written` has
   * the ids that were written, and `undecided` those that may have been. `timeoutMs` applies to each commit.
   *
   * @example
   * ```ts
   * import type { FlotillaError } from 'flotilla';
   *
   * await users.insert('bob', { name: 'Bob', age: 9 });
   * const items = [
   *   { id: 'ada', value: { name: 'Ada', age: 36 } },
   *   { id: 'bob', value: { name: 'Bob', age: 10 } },
   * ];
   * await users.insertMany(items).catch((error: FlotillaError) => console.log(error.written)); // => [ 'ada' ]
   * ```
   */
  insertMany(items: Iterable<Item<Input>>, options?: RecordOptions): Promise<Value[]>;
  /**
   * Like `insertMany`, but replaces existing records and their TTLs.
   *
   * @example
   * ```ts
   * await users.setMany([
   *   { id: 'ada', value: { name: 'Ada', age: 36 } },
   *   { id: 'bob', value: { name: 'Bob', age: 9 } },
   * ]);
   * console.log(await users.count()); // => 2
   * ```
   */
  setMany(items: Iterable<Item<Input>>, options?: RecordOptions): Promise<Value[]>;
  /**
   * Returns the number of records that existed. It fails as `insertMany` does.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * console.log(await users.deleteMany(['ada', 'bob'])); // => 1
   * ```
   */
  deleteMany(ids: Iterable<string> & object, options?: CallOptions): Promise<number>;
  /**
   * Looks records up by an index. Its calls fail with `index_not_built` until `buildIndexes` has finished.
   *
   * @example
   * ```ts
   * // The example of `collection` declares `users` and its indexes.
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * const found = await users.by('name').get('Ada');
   * console.log(found?.id); // => ada
   * ```
   */
  by<Name extends keyof Indexes>(index: Name): IndexOf<Value, Indexes[Name]>;
}
type Change<Input, Value> =
  | { [Field in keyof Input]?: Exclude<Input[Field], undefined> }
  | ((value: Value) => Input | PromiseLike<Input>);

export interface Collection<Input, Value = Input, Indexes = unknown> extends Records<Input, Value, Indexes> {
  /**
   * The records within a transaction of the same store and namespace. Await each call. It has no pages.
   *
   * @example
   * ```ts
   * await store.transaction(async (tx) => {
   *   await users.in(tx).insert('ada', { name: 'Ada', age: 36 }); // Unlike `tx.set`, it must be awaited.
   *   tx.increment('signups');
   * });
   * console.log(await users.count()); // => 1
   * ```
   */
  in(tx: Tx): Omit<Records<Input, Value, Indexes>, 'page'>;
  /**
   * The ETag of the record from which a read, a write or a watch has returned this very object. Pass it as `ifMatch`.
   * The result of a write within a transaction has one once the transaction has committed.
   *
   * @example
   * ```ts
   * import type { FlotillaError } from 'flotilla';
   *
   * const ifMatch = users.etagOf(await users.insert('ada', { name: 'Ada', age: 36 }));
   * await users.update('ada', { age: 37 }, { ifMatch });
   * await users.delete('ada', { ifMatch }).catch((error: FlotillaError) => {
   *   console.log(error.code); // => precondition_failed
   * });
   * ```
   */
  etagOf(value: Value): string;
  /**
   * Deletes all records, and returns their number. The indexes stay built. A record written meanwhile may survive.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * console.log(await users.clear()); // => 1
   * ```
   */
  clear(options?: CallOptions): Promise<number>;
  /**
   * Yields the changes to the records, in order per record. It sees the writes that its store makes after this call.
   *
   * @example
   * ```ts
   * await users.insert('ada', { name: 'Ada', age: 36 });
   * for await (const event of users.watch({ initial: true })) {
   *   if (event.type === 'put') console.log(event.id, event.value.age); // => ada 36
   *   if (event.type === 'synced') break; // A real program keeps watching, and handles `reset`.
   * }
   * ```
   */
  watch(options?: RecordWatchOptions): AsyncIterable<RecordEvent<Value>>;
  /**
   * Makes each index that is not built yet agree with the records. Writes may go on meanwhile. From
   * then on every writer maintains the index, whether it declares it or not. If the schema may change an indexed field, as
   * with a default or a transform, each call reads all records, and stores that field as the schema now gives it.
   *
   * @example
   * ```ts
   * await store.setJson('users/records/ada', { name: 'Ada', age: 36 }); // This record is older than the indexes.
   * await users.buildIndexes();
   * console.log((await users.by('name').get('Ada'))?.id); // => ada
   * ```
   */
  buildIndexes(options?: CallOptions): Promise<void>;
  /**
   * Checks every record and entry, and corrects those that disagree, as after a key was edited directly. The
   * indexes stay usable. If a record cannot be indexed, it repairs the others and then fails as `buildIndexes` does.
   *
   * @example
   * ```ts
   * await store.setJson('users/records/ada', { name: 'Ada', age: 36 }); // This write bypasses the indexes.
   * await users.repairIndexes();
   * console.log((await users.by('name').get('Ada'))?.id); // => ada
   * ```
   */
  repairIndexes(options?: CallOptions): Promise<{ readonly repaired: number }>;
  /**
   * Changes a collection that version 0.9 has created over to today's layout, and then calls `buildIndexes`. Writes then
   * no longer need every partition, and indexes hold the records that lack a later field. Call it only once no program of
   * 0.9 uses the collection.
   *
   * @example
   * ```ts
   * await users.upgradeIndexes(); // Calling it again does no harm.
   * ```
   */
  upgradeIndexes(options?: CallOptions): Promise<void>;
  /**
   * Removes an index that no program declares any more, or that is to be built again. Until then it is maintained, and a
   * unique one refuses duplicates.
   *
   * @example
   * ```ts
   * // First deploy a collection without the index everywhere. Then pass the index's old definition.
   * await users.dropIndex({ fields: ['team', 'age'] });
   * ```
   */
  dropIndex(definition: IndexDefinition, options?: CallOptions): Promise<void>;
}

export interface RecordWatchOptions extends CallOptions, Pick<ListOptions, 'onInvalid'> {
  readonly id?: string;
  /** First yields the current records as puts, and then `synced`. */
  readonly initial?: boolean;
  /** Resumes after the event with this cursor. */
  readonly from?: string | null | undefined;
}

/** After `reset`, changes were missed: discard what earlier events told you. With `initial`, a new listing follows. */
export type RecordEvent<Value> =
  | { readonly type: 'put'; readonly id: string; readonly value: Value; readonly cursor: string }
  | { readonly type: 'delete' | 'expire'; readonly id: string; readonly cursor: string }
  | { readonly type: 'synced'; readonly cursor: string }
  | { readonly type: 'reset' };
