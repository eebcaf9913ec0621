/**
 * A collection's catalog is one key that lists its indexes, so that a writer needs only one partition besides its own.
 * Its JSON is a stored format.
 *
 * Version 0.9 knows no catalog. Its builders create only a build's key, and its writers keep no entry for a record that
 * lacks a later field of an index. A catalog therefore also says that no such program uses the collection. It is created
 * only for a collection without any keys, or by `upgradeIndexes`.
 *
 * Safety: the transaction that creates a catalog compares the range of the builds' keys. Each one that creates or deletes
 * a build's key compares the catalog, even an absent one, and changes it too. So a catalog lists exactly those keys.
 */
import { randomUUID } from 'node:crypto';
import type { CallOptions, Entry, Store, TxnOperation } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { asJson, maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { buildsPrefix, maybeIndexOf, type IndexKeys } from './layout.ts';

export interface CollectionHome {
  readonly store: Store;
  readonly name: string;
}

export interface CatalogItem {
  /** It changes if the index is dropped and announced again. */
  readonly id: string;
  /** It follows the build's state, so it may still be false for an index that is built. */
  readonly built: boolean;
}

/** By the part of a build's key after `builds/`. */
export type CatalogItems = Readonly<Record<string, CatalogItem | undefined>>;

/** A build's key and the catalog, at one instant. */
export interface StoredIndex {
  readonly build: Entry | undefined;
  readonly catalog: Entry | undefined;
  readonly item: CatalogItem | undefined;
}

/** It lies among the builds' keys, which every writer may read. Version 0.9 ignores it there. */
export function catalogKey(name: string): string {
  return `${buildsPrefix(name)}catalog`;
}

export function itemsOf(catalog: Entry): CatalogItems {
  return catalog.json<{ indexes: CatalogItems }>().indexes;
}

export async function readIndex(home: CollectionHome, index: IndexKeys, call: CallOptions): Promise<StoredIndex> {
  const [build, catalog] = await home.store.getMany([index.buildKey, catalogKey(home.name)], call);
  return { build, catalog, item: catalog && itemsOf(catalog)[index.path] };
}

/** Changes nothing if `stored` is outdated, and returns false then. An undefined `item` removes the index. */
export async function maybeChangeIndex(
  { store, name }: CollectionHome,
  index: IndexKeys,
  { build, catalog }: StoredIndex,
  change: { readonly item: CatalogItem | undefined; readonly writes: readonly TxnOperation[] },
  call: CallOptions,
): Promise<boolean> {
  const compare = [
    { key: index.buildKey, etag: build?.etag ?? null },
    { key: catalogKey(name), etag: catalog?.etag ?? null },
  ];
  const listing = catalog === undefined ? [] : [catalogPut(name, { ...itemsOf(catalog), [index.path]: change.item })];
  return store
    .txn({ compare, then: [...change.writes, ...listing] }, call)
    .then(({ succeeded }) => succeeded, onConflict);
}

export async function createCatalogIfEmpty(home: CollectionHome, call: CallOptions): Promise<void> {
  const { entries, cursor } = await home.store.page({
    ...call,
    ...latest,
    prefix: `${home.name}/`,
    limit: 1,
    keysOnly: true,
  });
  if (entries.length === 0 && cursor === undefined) await createCatalog(home, call);
}

/** Does nothing if the collection has one. */
export async function createCatalog({ store, name }: CollectionHome, call: CallOptions): Promise<void> {
  for (;;) {
    const items: Record<string, CatalogItem> = {};
    const ranges: string[] = [];
    let cursor: string | undefined;
    do {
      const page = await store.page({ ...call, ...latest, prefix: buildsPrefix(name), cursor, marks: true });
      for (const { keyText, text } of page.entries) {
        if (keyText === catalogKey(name)) return;
        const index = maybeIndexOf(name, keyText);
        const { built } = Object(maybeJson(text())) as { built?: unknown };
        if (index !== undefined) items[index.path] = { id: randomUUID(), built: built === true };
      }
      ranges.push(...(page.marks ?? []));
      cursor = page.cursor;
    } while (cursor !== undefined);
    const creating = store.txn({ ranges, then: [catalogPut(name, items)] }, call);
    if (await creating.then(({ succeeded }) => succeeded, onConflict)) return;
  }
}

function catalogPut(name: string, indexes: CatalogItems): TxnOperation {
  return { op: 'put', key: catalogKey(name), value: JSON.stringify({ indexes }), ...asJson };
}

/** The builds of several indexes begin together, and so meet on the catalog. */
function onConflict(error: unknown): false {
  if (hasCode(error, 'txn_conflict')) return false;
  throw error;
}
