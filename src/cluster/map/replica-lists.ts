import { isCount, isFields } from '../../base/shapes.ts';
import type { ReplicaDescriptor } from '../../core/ports/ids.ts';
import { isNodeId } from '../../network/rpc/shapes.ts';

/** Decodes the replicas in a metadata record, without unknown fields. Undefined if the list is malformed. */
export function toReplicas(list: unknown): readonly ReplicaDescriptor[] | undefined {
  if (!Array.isArray(list) || !list.every(isReplica)) return undefined;
  return list.map(({ replicaId, nodeId }) => ({ replicaId, nodeId }));
}

function isReplica(value: unknown): value is ReplicaDescriptor {
  return isFields(value) && isCount(value['replicaId']) && isNodeId(value['nodeId']);
}
