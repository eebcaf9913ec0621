/** The controller's part in an address change: it writes announced addresses into the members' records. */
import type { Logger } from '../../base/logger.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { haveSameAddresses, type LiveMap } from '../map/live-map.ts';
import type { NodeRecord, Revised } from '../map/records.ts';
import type { MetadataState } from '../metadata/state.ts';
import type { MetadataWriter } from '../metadata/writer.ts';

export interface RecordAddressesPorts {
  readonly map: LiveMap;
  readonly state: Pick<MetadataState, 'nodes'>;
  readonly writer: Pick<MetadataWriter, 'write'>;
  readonly logger: Logger;
}

/** Skips a node that the controller cannot reach, whose new address may be a mistake. */
export async function recordAddresses(
  { map, state, writer, logger }: RecordAddressesPorts,
  isUp: (nodeId: NodeId) => boolean,
  deadlineAt: number,
): Promise<void> {
  for (const { nodeId } of map.nodes) {
    // Read for each node, because the map may change during a write.
    const node = map.announced(nodeId);
    const known = joinedNodeRecord({ map, state }, nodeId);
    if (node === undefined || known === undefined || haveSameAddresses(node, known.record) || !isUp(nodeId)) continue;
    const { http, peer } = node;
    // The membership does not change: the node has kept its data and its votes.
    const record: NodeRecord = { ...known.record, http, peer };
    const put = { type: 'put', record: { type: 'node', record }, revision: known.revision } as const;
    if ((await writer.write([put], deadlineAt)) !== 'written') return;
    logger.info({ peer: nodeId, http, peerAddress: peer }, 'recorded the new address of a member');
  }
}

/** Undefined for a joining or removed node. An initial member that has no record yet gets one with revision 0. */
export function joinedNodeRecord(
  { map, state }: Pick<RecordAddressesPorts, 'map' | 'state'>,
  nodeId: NodeId,
): Revised<NodeRecord> | undefined {
  const node = map.recorded(nodeId);
  if (node === undefined) return undefined;
  const known = state.nodes.get(nodeId) ?? { record: { ...node, stay: 0, nonce: '' }, revision: 0 };
  return known.record.standing === 'joining' || known.record.standing === 'removed' ? undefined : known;
}
