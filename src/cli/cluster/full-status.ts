import { ClusterCalls } from '../../client/admin/cluster.ts';
import { FlotillaError, type Store, type StoreStatus } from '../../client/connect.ts';

/** An older node shows the metadata group only in a separate call. Without the `monitor` role, it stays absent. */
export async function statusWithMetadata(store: Store): Promise<StoreStatus> {
  const status = await store.status();
  try {
    return { ...status, metadata: status.metadata ?? (await ClusterCalls.metadataOf(store.cluster)) };
  } catch (error) {
    if (error instanceof FlotillaError) return status;
    throw error;
  }
}
