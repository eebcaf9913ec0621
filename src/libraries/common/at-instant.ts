/** Reads that show one instant, but must keep working while a member runs 0.9, which has no snapshots. */
import type { CallOptions, Entry, Key, Snapshot, Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';

/** Undefined while a member runs 0.9. */
export async function maybeSnapshot(store: Store, prefix: Key, call: CallOptions): Promise<Snapshot | undefined> {
  try {
    return await store.snapshot(prefix, call);
  } catch (error) {
    if (hasCode(error, 'feature_not_enabled')) return undefined;
    throw error;
  }
}

/** While a member runs 0.9, it reads key by key if the keys or their values exceed the limits of a transaction. */
export async function getManyAtInstant(store: Store, keys: readonly Key[]): Promise<(Entry | undefined)[]> {
  try {
    return await store.getMany(keys);
  } catch (error) {
    if (hasCode(error, 'feature_not_enabled')) return store.getMany(keys, { atomic: false });
    throw error;
  }
}
