/**
 * Passes the metadata group's leadership to a voter that reaches more members. A controller that alone is cut off from
 * a node can neither give it a replica nor change a group that it leads, and would replace it as lost.
 *
 * The successor must reach strictly more members, so the leadership does not pass back and forth. Safety does not
 * depend on this module, because the successor must still win an election.
 */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { isCount } from '../../base/shapes.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall, type Rpc } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import type { LeaderTransfers } from '../admin/leader-transfer.ts';
import type { Config } from '../../config/config.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import { metadataPartition } from '../map/records.ts';
import { stalledAfterMs } from './headway.ts';

export interface SuccessionPorts {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly transfers: LeaderTransfers;
  readonly config: Pick<Config, 'placement'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How long the controller has been unable to reach the node. Negative if it can. */
  readonly downMs: (nodeId: NodeId) => number;
  /** Whether any cluster change is in flight or waiting. */
  readonly hasWork: () => boolean;
}

/** The number of members that the node reaches, itself included. An older release does not know the call. */
const reachRpc: Rpc<null, number> = {
  name: 'controller.reach',
  decodeRequest: () => null,
  decodeResponse: (count) => (isCount(count) ? count : undefined),
};

const checkEveryMs = 10_000;

export class Succession {
  readonly #ports: SuccessionPorts;
  /** On the monotonic clock. */
  #checkAt = 0;

  constructor(ports: SuccessionPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(reachRpc, () => this.#reach());
  }

  async step(): Promise<void> {
    const { nodeId: self, map, transport, transfers, config, clock, logger, downMs, hasWork } = this.#ports;
    const { stepTimeoutMs } = config.placement;
    const unreachable = memberNodes(map).flatMap(({ nodeId }) => (downMs(nodeId) >= stalledAfterMs ? [nodeId] : []));
    if (unreachable.length === 0 || clock.monotonicMs() < this.#checkAt) return;
    this.#checkAt = clock.monotonicMs() + checkEveryMs;
    if (!hasWork()) return;
    // Among equals, a draining node comes last, because it would soon pass the leadership on, perhaps back to this one.
    const drains = (nodeId: NodeId): number => Number(map.node(nodeId)?.standing === 'draining');
    const voters = map.metadata.replicas
      .map(({ nodeId }) => nodeId)
      .filter((nodeId) => nodeId !== self && transport.connected(nodeId))
      .toSorted((one, other) => drains(one) - drains(other));
    const reaches = await Promise.all(
      voters.map(async (peer) => (await tryCall(transport, peer, reachRpc, null, stepTimeoutMs)) ?? 0),
    );
    const most = Math.max(...reaches);
    const to = voters[reaches.indexOf(most)];
    if (to === undefined || most <= this.#reach()) return;
    logger.warn({ unreachable, to }, 'transferring the metadata group to a node that reaches more members');
    await transfers.transfer({ partition: metadataPartition, to, deadlineAt: clock.monotonicMs() + stepTimeoutMs });
  }

  #reach(): number {
    const { nodeId: self, map, transport } = this.#ports;
    return memberNodes(map).filter(({ nodeId }) => nodeId === self || transport.connected(nodeId)).length;
  }
}
