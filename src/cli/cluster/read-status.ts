import type { Store, StoreStatus } from '../../client/connect.ts';

/** With the fields that every node sends, although the public type has them as optional. */
export type FullStatus = StoreStatus & Required<Pick<StoreStatus, 'replication' | 'metadata' | 'survival'>>;

export function readStatus(store: Store): Promise<FullStatus> {
  return store.status() as Promise<FullStatus>;
}
