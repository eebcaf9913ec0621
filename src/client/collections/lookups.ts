/** The calls of one index. */
import type { CallOptions } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { plainCall } from '../library/arguments.ts';
import { Deadline } from '../library/deadline.ts';
import { ownerOf } from './change.ts';
import { decodeRecord, type Definition } from './definition.ts';
import type { Query } from './layout.ts';
import { listings, type Lookup } from './listings.ts';
import type { Scope } from './scope.ts';
import type { Item, Listings } from './types.ts';

interface IndexCalls<Value> extends Listings<Value, Query> {
  get(equals: unknown, options?: CallOptions): Promise<Item<Value> | undefined>;
}

export function indexCalls<Value>(definition: Definition<Value>, scope: Scope, lookup: Lookup): IndexCalls<Value> {
  const { index } = lookup;
  const lists = listings(definition, scope, lookup);

  async function getFirst(equals: unknown, call: CallOptions): Promise<Item<Value> | undefined> {
    for await (const item of lists.list({ equals, limit: 1, ...call })) return item;
    return undefined;
  }

  async function getOwner(entry: string, call: CallOptions): Promise<Item<Value> | undefined> {
    const deadline = new Deadline(call);
    await lookup.checkBuilt(call);
    const reader = { get: (key: string) => scope.reader(deadline.rest()).get(key) };
    let owner = await ownerOf(definition, reader, index, entry);
    // The value may pass to another record between the two reads. A transaction sees both at one moment.
    if (!scope.isTransaction)
      owner ??= await scope.transact((tx) => ownerOf(definition, tx, index, entry), deadline.rest());
    return owner === undefined
      ? undefined
      : { id: owner.id, value: await deadline.wait(decodeRecord(definition, owner)) };
  }

  return {
    ...lists,
    async get(equals, options = {}) {
      const call = plainCall(options);
      const entry = index.rangeOf({ equals }).prefix;
      if ([equals].flat().length < index.fields.length) {
        throw invalidArgument(`Pass a value for each field of the index, as in get([${index.fields.join(', ')}]).`);
      }
      return index.unique ? getOwner(entry, call) : getFirst(equals, call);
    },
  };
}
