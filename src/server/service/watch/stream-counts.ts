/** The peer call `watch.streams`, with which a crowded node finds the nodes that serve fewer watches. */
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall, type Caller } from '../../../network/rpc/rpc.ts';
import { defineRpc } from '../../../network/rpc/schema.ts';
import type { PeerStreams } from './balance.ts';

export interface StreamSurveyPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly transport: Caller;
}

/** The response is null from a node that is not ready. */
export const streamCountRpc = defineRpc({
  name: 'watch.streams',
  request: field.none,
  response: field.orNull(field.count),
  shutdownReply: () => null,
});

const surveyTimeoutMs = 1000;

/** Omits the peers that are joining, draining or not ready. */
export async function surveyStreams({ nodeId: self, map, transport }: StreamSurveyPorts): Promise<PeerStreams[]> {
  const peers = map.nodes.filter(({ nodeId, standing }) => nodeId !== self && standing === 'up');
  const asking = peers.map(async ({ nodeId }) => {
    const streams = await tryCall(transport, nodeId, streamCountRpc, null, surveyTimeoutMs);
    return typeof streams === 'number' ? [{ nodeId, streams }] : [];
  });
  return (await Promise.all(asking)).flat();
}
