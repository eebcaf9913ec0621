/** The entry point of `flotilla/collections`: typed records with indexes, on any store. */
import type { Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { checkOwner, plainCall } from '../common/arguments.ts';
import { insideTransaction, outsideTransaction, readsInside, type WriteGuard } from '../common/transactions.ts';
import { asWholeCalls } from '../common/whole-calls.ts';
import { builtCheck } from './build-state.ts';
import { buildIndexes, dropIndex, repairIndexes, upgradeIndexes } from './build.ts';
import { bulkWrites, clear } from './bulk.ts';
import { indexedField } from './declared-fields.ts';
import type { CollectionDefinition } from './definition.ts';
import { indexListOf } from './index-list.ts';
import { indexKeys, recordKeys, type IndexKeys } from './layout.ts';
import { listings, type Lookup } from './listings.ts';
import { indexCalls } from './lookups.ts';
import { explainedTimeout } from './older-owners.ts';
import { checkCollection, checkIndex } from './options.ts';
import { recordReads } from './reads.ts';
import { storeScope, transactionScope, type Scope } from './scope.ts';
import type { Collection, IndexDefinition, IndexDefinitions, Records, Schema } from './types.ts';
import { etagOf } from './versions.ts';
import { watch } from './watch.ts';
import { recordWrites } from './writes.ts';

export type * from './types.ts';

/** Ties a collection's calls to their store or transaction. */
interface CallGuards {
  readonly read: <Calls extends object>(callsIn: (scope: Scope) => Calls) => Calls;
  readonly write: WriteGuard;
}

/**
 * Declares a collection, whose keys begin with `name/`. The schema checks writes and reads, and gives the types.
 *
 * @example
 * ```ts
 * import { collection } from 'flotilla/collections';
 * import { z } from 'zod';
 *
 * const users = collection(store, 'users', {
 *   schema: z.object({ name: z.string(), age: z.number() }),
 *   indexes: { name: { fields: ['name'], unique: true }, age: { fields: ['age'] } },
 * });
 * await users.buildIndexes(); // Until then, lookups fail with `index_not_built`.
 * ```
 */
export function collection<Input, Value, const Indexes extends IndexDefinitions<Value> | undefined = undefined>(
  store: Store,
  name: string,
  options: { readonly schema: Schema<Input, Value>; readonly indexes?: Indexes },
): Collection<Input, Value, Indexes> {
  checkOwner('collection', store, name);
  checkCollection(options);
  const declared = Object.entries<IndexDefinition>(options.indexes ?? {});
  const indexes = declared.map(([indexName, index]) => checkedIndex(name, indexName, index));
  for (const index of indexes) checkFields(options.schema, index);
  const definition = {
    store,
    name,
    schema: options.schema,
    records: recordKeys(name),
    indexes,
    indexList: indexListOf(store, name),
  };
  const lookups = indexes.map((index) => ({ index, checkBuilt: builtCheck(definition, index) }));
  const outside = outsideTransaction(store, name);
  const scope = storeScope(store, name);
  type Calls = Collection<Input, Value, Indexes>;
  return {
    ...recordCalls(definition, lookups, scope, {
      read: (callsIn) => asWholeCalls(store, callsIn(scope)),
      write: outside,
    }),
    ...outside<Pick<Calls, 'clear' | 'dropIndex'>>({
      clear: async (given = {}) => clear(definition, plainCall(given)),
      dropIndex: async (index, given = {}) => dropIndex(definition, checkedIndex(name, '', index), plainCall(given)),
    }),
    ...asWholeCalls<Pick<Calls, 'buildIndexes' | 'repairIndexes' | 'upgradeIndexes'>>(store, {
      buildIndexes: async (given = {}) => buildIndexes(definition, plainCall(given)),
      upgradeIndexes: async (given = {}) => upgradeIndexes(definition, plainCall(given)),
      repairIndexes: async (given = {}) => repairIndexes(definition, plainCall(given)),
    }),
    in(tx) {
      return recordCalls(definition, lookups, transactionScope(tx), {
        read: (callsIn) => readsInside(tx, (reader) => callsIn(transactionScope(tx, reader))),
        write: insideTransaction(store, name, tx),
      });
    },
    etagOf,
    watch: (given = {}) => watch(definition, given),
  };
}

function checkedIndex(collectionName: string, indexName: string, index: IndexDefinition): IndexKeys {
  checkIndex(index);
  return indexKeys(collectionName, indexName, index);
}

/** Such an index would stay empty, so it would find nothing, and admit every duplicate. */
function checkFields(schema: Schema, { name, fields }: IndexKeys): void {
  const missing = fields.find((field) => indexedField(schema, field).isRuledOut);
  if (missing === undefined) return;
  throw invalidArgument(
    `The schema has no field ${JSON.stringify(missing)}, which the index "${name}" names. ` +
      'Correct the name, or add the field to the schema.',
  );
}

/** The calls that are the same inside and outside a transaction. */
function recordCalls<Input, Value, Indexes>(
  definition: CollectionDefinition<Value>,
  lookups: readonly Lookup[],
  scope: Scope,
  { read, write }: CallGuards,
): Records<Input, Value, Indexes> {
  const writeScope: Scope = {
    ...scope,
    transact: (run, call) =>
      scope.transact(run, call).catch((error: unknown) => {
        throw explainedTimeout(definition, error);
      }),
  };
  return {
    ...read((own) => listings(definition, own)),
    ...read((own) => recordReads(definition, own)),
    ...write(recordWrites<Input, Value>(definition, writeScope)),
    ...write(bulkWrites<Input, Value>(definition, writeScope)),
    by(name) {
      const lookup = lookups.find(({ index }) => index.name === name);
      if (lookup !== undefined) return read((own) => indexCalls(definition, own, lookup)) as never;
      throw invalidArgument(`The collection ${definition.name} has no index "${String(name)}".`);
    },
  };
}
