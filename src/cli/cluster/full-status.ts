import type { Store, StoreStatus } from '../../client/connect.ts';

/** The status that `stop-run.ts` judges if a node lacks the route for stops. */
export function statusWithMetadata(
  store: Store,
): Promise<Omit<StoreStatus, 'replication'> & Partial<Pick<StoreStatus, 'replication'>>> {
  return store.status();
}
