/** The calls of one index. */
import type { CallOptions } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { plainCall } from '../common/arguments.ts';
import { Deadline } from '../common/deadline.ts';
import { ownerOf } from './change.ts';
import { decodeRecord, type CollectionDefinition, type StoredRecord } from './definition.ts';
import type { Query } from './layout.ts';
import { listings, type Lookup } from './listings.ts';
import { convertedQuery } from './lookup-values.ts';
import type { Scope } from './scope.ts';
import type { Item, Listings } from './types.ts';

interface IndexCalls<Value> extends Listings<Value, Query> {
  get(equals: unknown, options?: CallOptions): Promise<Item<Value> | undefined>;
}

export function indexCalls<Value>(
  definition: CollectionDefinition<Value>,
  scope: Scope,
  lookup: Lookup,
): IndexCalls<Value> {
  const { index } = lookup;
  const lists = listings(definition, scope, lookup);

  async function getFirst(equals: unknown, call: CallOptions): Promise<Item<Value> | undefined> {
    for await (const item of lists.list({ equals, limit: 1, ...call })) return item;
    return undefined;
  }

  async function getOwner(equals: unknown, call: CallOptions): Promise<Item<Value> | undefined> {
    const deadline = new Deadline(call);
    await lookup.checkBuilt(call);
    const entry = index.rangeOf({ equals }).prefix;
    let owner = await maybeOwnerOf(entry, deadline);
    // A value that has an owner needs no conversion.
    if (owner === undefined) {
      const query = await deadline.wait(convertedQuery(definition, index, { equals }, deadline));
      const converted = index.rangeOf(query).prefix;
      if (converted !== entry) owner = await maybeOwnerOf(converted, deadline);
    }
    return owner === undefined
      ? undefined
      : { id: owner.id, value: await deadline.wait(decodeRecord(definition, owner)) };
  }

  async function maybeOwnerOf(entry: string, deadline: Deadline): Promise<StoredRecord | undefined> {
    const reader = { get: (key: string) => scope.reader(deadline.rest()).get(key) };
    const owner = await ownerOf(definition, reader, index, entry);
    if (owner !== undefined || scope.isTransaction) return owner;
    // The value may pass to another record between the two reads. A transaction sees both at one moment.
    return scope.transact((tx) => ownerOf(definition, tx, index, entry), deadline.rest());
  }

  return {
    ...lists,
    async get(equals, options = {}) {
      const call = plainCall(options);
      if (index.select({ equals }).nextField !== undefined) {
        throw invalidArgument(`Pass a value for each field of the index, as in get([${index.fields.join(', ')}]).`);
      }
      return index.unique ? getOwner(equals, call) : getFirst(equals, call);
    },
  };
}
