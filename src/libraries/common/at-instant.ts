/** Reads that show one instant, but must keep working while a member runs 0.9, which has no snapshots. */
import type { CallOptions, Entry, Key, Snapshot, Store } from '../../client/connect.ts';
import { hasCode } from '../../client/flotilla-error.ts';

const snapshotsMax = 3;

/** `read` gets undefined while a member runs 0.9. It must deliver nothing before its end, because it may run again. */
export async function withSnapshot<Result>(
  store: Store,
  prefix: Key,
  call: CallOptions,
  read: (snapshot: Snapshot | undefined) => Promise<Result>,
): Promise<Result> {
  for (let taken = 1; ; taken += 1) {
    const snapshot = await maybeSnapshot(store, prefix, call);
    try {
      return await read(snapshot);
    } catch (error) {
      if (taken === snapshotsMax || !hasCode(error, 'snapshot_expired')) throw error;
    } finally {
      void snapshot?.release();
    }
  }
}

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
