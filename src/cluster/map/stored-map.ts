/** The partition map that a data directory holds, for decisions that a node makes before it starts. */
import type { IdentityStore } from '../../core/ports/identity.ts';
import { parseBootstrapList } from './bootstrap-list.ts';
import { LiveMap } from './live-map.ts';
import { buildPartitionMap } from './partition-map.ts';
import { decodeMapChange } from './records.ts';

/** Undefined until the node has taken part in a bootstrap or joined. Throws a StorageCorruption if the map is corrupt. */
export function storedMap(identity: Pick<IdentityStore, 'identity' | 'map'>): LiveMap | undefined {
  const { formation } = identity.identity();
  const parsed = formation.phase === 'unformed' ? undefined : parseBootstrapList(formation.founding);
  if (parsed?.type !== 'founding') return undefined;
  const map = new LiveMap(buildPartitionMap(parsed.bootstrap));
  map.merge(decodeMapChange(identity.map()) ?? { nodes: [], partitions: [] });
  return map;
}
