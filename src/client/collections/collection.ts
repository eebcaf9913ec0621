/** The entry point of `flotilla/collections`: typed records with indexes, on any store. */
import { isRecord } from '../arguments/option-checker.ts';
import type { CallOptions, Entry, Store, Tx } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { checkOwner, checkTx, durationMs, is, optionsOf, plainCall } from './arguments.ts';
import { buildIndex, builtCheck, dropIndex } from './build.ts';
import { decode, encode, invalid, maybeJson, refusal } from './codec.ts';
import { indexKeys, recordKeys } from './layout.ts';
import { itemsOf, listings, watch, type Lookup, type Scope } from './reads.ts';
import type { Collection, IndexDefinition, IndexDefinitions, RecordOptions, Records, Schema } from './types.ts';
import { applyChange, inOrder, ownerOf, type Definition } from './writes.ts';

export type * from './types.ts';

/** Runs a function in the caller's transaction, or else in a new one. */
type Transact = <Result>(run: (tx: Tx) => Promise<Result>, call: CallOptions) => Promise<Result>;

const isNames = (it: unknown) => Array.isArray(it) && it.length > 0 && it.every((name) => typeof name === 'string');
const fieldsRule = { ...is.rule('an array of field names', isNames, 'on'), required: true } as const;
const checkIndex = optionsOf('an index', { fields: fieldsRule, unique: is.type('boolean') });
const indexesRule = is.rule('an object, as in { email: { fields: ["email"] } }', isRecord, 'index', 'indices');
const checkCollection = optionsOf('collection', { schema: { ...is.schema, required: true }, indexes: indexesRule });
const ttlRule = is.rule('seconds, or a duration such as "60s"', (it) => Boolean(durationMs(it)), 'expiresIn');
const ifMatch = { ...is.rule('', () => false, 'ifNoneMatch'), problem: 'is not supported: use insert or update' };
const writeCall = optionsOf('a write', { ttl: ttlRule, ifMatch: { ...ifMatch, unsupported: true }, ...is.call });

/** Declares a collection, whose keys begin with `name/`. The schema checks writes and reads, and gives the types. */
export function collection<Input, Value, const Indexes extends IndexDefinitions<Value> | undefined = undefined>(
  store: Store,
  name: string,
  options: { readonly schema: Schema<Input, Value>; readonly indexes?: Indexes },
): Collection<Input, Value, Indexes> {
  checkOwner('collection', store, name);
  checkCollection(options);
  const keysOf = (indexName: string, index: IndexDefinition) => {
    checkIndex(index);
    return indexKeys(name, indexName, index);
  };
  const indexes = Object.entries<IndexDefinition>(options.indexes ?? {}).map((each) => keysOf(...each));
  const definition = { name, schema: options.schema, records: recordKeys(name), indexes };
  const lookups = indexes.map((index) => ({ index, checkBuilt: builtCheck(store, index) }));
  const reader: Scope['reader'] = (call) => ({
    get: (key) => store.get(key, call),
    getMany: (keys) => store.getMany(keys, call),
    scan: (range) => store.scan({ ...range, ...call }),
  });
  return {
    ...recordCalls(definition, lookups, { store, reader }, (run, call) => store.transaction(run, call)),
    in(tx) {
      checkTx(tx);
      return recordCalls(definition, lookups, { reader: () => tx as ReturnType<typeof reader> }, (run) => run(tx));
    },
    watch: (given = {}) => watch(store, definition, given),
    async buildIndexes(given = {}) {
      for (const index of indexes) await buildIndex(store, definition, index, plainCall(given));
    },
    dropIndex: async (index, given = {}) => dropIndex(store, keysOf('', index), plainCall(given)),
  };
}

/** The calls that are the same inside and outside a transaction. */
function recordCalls<Input, Value, Indexes>(
  definition: Definition<Value>,
  lookups: Lookup[],
  scope: Scope,
  transact: Transact,
) {
  const { schema, records, indexes } = definition;
  const valueOf = (id: string, entry: Entry) => decode(schema, records.keyOf(id), entry.text());

  async function encoded(id: string, input: unknown) {
    const { value, text } = await encode(schema, records.keyOf(id), input);
    const issues = indexes.flatMap((index) => index.issuesOf(id, value));
    if (issues.length > 0) throw invalid('invalid_value', records.keyOf(id), issues);
    return { value, text };
  }

  async function put(id: string, input: Input, options: RecordOptions, isInsert: boolean): Promise<Value> {
    const call = writeCall(options);
    const key = records.keyOf(id);
    const ttlMs = durationMs(options.ttl);
    const encoding = encoded(id, input);
    // The transaction may refuse its options before it awaits this.
    encoding.catch(() => undefined);
    const unique = ({ text }: { text: string }) =>
      indexes.flatMap((index) => (index.unique ? (index.entryOf(id, maybeJson(text)) ?? []) : []));
    return transact((tx) => {
      const reading = encoding.then((result) => tx.getMany([key, ...unique(result)]));
      return inOrder(tx, reading, async () => {
        const { value, text } = await encoding;
        const stored = await tx.get(key);
        if (isInsert && stored) throw refusal('duplicate', `${definition.name} already has a record "${id}".`, { key });
        await applyChange(definition, tx, { id, stored, text, ttlMs });
        return value;
      });
    }, call);
  }

  function ifStored<Result>(id: string, call: CallOptions, write: (tx: Tx, stored: Entry) => Promise<Result>) {
    const key = records.keyOf(id);
    const current = (tx: Tx) => () => tx.get(key).then((stored) => stored && write(tx, stored));
    return transact((tx) => inOrder(tx, tx.get(key), current(tx)), call);
  }

  function indexCalls(lookup: Lookup) {
    const { index } = lookup;
    const lists = listings(definition, scope, lookup);
    async function get(equals: unknown, options: CallOptions = {}) {
      const call = plainCall(options);
      const entry = index.rangeOf({ equals }).prefix;
      if ([equals].flat().length < index.fields.length) {
        throw invalidArgument(`Pass a value for each field of the index, as in get([${index.fields.join(', ')}]).`);
      }
      if (!index.unique) {
        for await (const item of lists.list({ equals, limit: 1, ...call })) return item;
        return undefined;
      }
      await lookup.checkBuilt(call);
      // The value may pass to another record between the two reads. A transaction sees both at one moment.
      const owner = await ownerOf(definition, scope.reader(call), index, entry);
      const found = owner ?? (await transact((tx) => ownerOf(definition, tx, index, entry), call));
      return found && (await itemsOf(definition, [found], {}))[0];
    }
    return { ...lists, get };
  }

  const calls: Records<Input, Value, Indexes> = {
    ...listings(definition, scope),
    getRaw: async (id, options = {}) => scope.reader(plainCall(options)).get(records.keyOf(id)),
    get: (id, options) => calls.getRaw(id, options).then((entry) => entry && valueOf(id, entry)),
    async getMany(ids, options = {}) {
      if (!Array.isArray(ids)) throw invalidArgument('Pass an array of ids.');
      const keys = (ids as string[]).map(records.keyOf);
      const entries = await scope.reader(plainCall(options)).getMany(keys);
      return Promise.all(entries.map(async (entry, at) => entry && valueOf(records.idOf(keys[at] as string), entry)));
    },
    insert: (id, input, options = {}) => put(id, input, options, true),
    set: (id, input, options = {}) => put(id, input, options, false),
    async update(id, change, options = {}) {
      const fields = isRecord(change) ? { ...change } : undefined;
      if (!fields && typeof change !== 'function') throw invalidArgument('Pass the fields to replace, or a function.');
      return ifStored(id, writeCall(options), async (tx, stored) => {
        const old = await valueOf(id, stored);
        const { value, text } = await encoded(id, typeof change === 'function' ? change(old) : { ...old, ...fields });
        await applyChange(definition, tx, { id, stored, text, ttlMs: durationMs(options.ttl) ?? 'keep' });
        return value;
      });
    },
    async delete(id, options = {}) {
      const remove = (tx: Tx, stored: Entry) => applyChange(definition, tx, { id, stored }).then(() => true);
      return (await ifStored(id, plainCall(options), remove)) ?? false;
    },
    by(name) {
      const lookup = lookups.find(({ index }) => index.name === name);
      if (lookup === undefined)
        throw invalidArgument(`The collection ${definition.name} has no index "${String(name)}".`);
      return indexCalls(lookup) as never;
    },
  };
  return calls;
}
