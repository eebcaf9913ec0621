/**
 * Lets a node find out that its cluster duplicates an older one. `duplicate-rule.ts` has the conditions.
 *
 * The duplicate does not know the nodes that joined the original later. So when a member refuses the original's
 * controller as one of another cluster, the controller introduces itself with a probe. The member then sends a probe of
 * its own to that address, and asks for a description of the cluster.
 *
 * Safety:
 * - An introduction proves nothing, and only makes the node ask. The description arrives on a connection that the node
 *   has dialed, so with TLS it comes from the holder of an unrevoked certificate of this cluster's CA. Without TLS,
 *   anyone who can forge it could also send Raft messages or a removal notice.
 * - A description is never stale. The controller gives it only after a quorum has confirmed its leadership, in a read
 *   that began after the request arrived.
 */
import * as v from 'valibot';
import { hostAndPort } from '../../../base/addresses.ts';
import { peerAddressSchema } from '../../../cluster/addresses/announcements.ts';
import { dialList, returningInitialMembers, type DialListEntry } from '../../../cluster/addresses/dial-list.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { mayReturn } from '../../../cluster/map/records.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall, type Caller, type Rpc, type Schema } from '../../../network/rpc/rpc.ts';
import { defineNotification, defineRpc } from '../../../network/rpc/schema.ts';
import { RpcServer } from '../../../network/rpc/server.ts';
import type { NodeParts, NodeTransport } from '../parts.ts';
import { isDuplicateOf, type ClusterDescription, type DescribedNode } from './duplicate-rule.ts';

export interface DuplicatesPorts extends Pick<NodeParts, 'config' | 'identity' | 'clock' | 'onDuplicate'> {
  readonly map: LiveMap;
  readonly transport: Pick<NodeTransport, 'probe'>;
  readonly controller: {
    leads(): boolean;
    /** Whether a quorum of the metadata group confirms, from now on, that this node leads it. */
    confirmLeadership(deadlineAt: number): Promise<boolean>;
  };
}

const introduceRpc = defineNotification('cluster.introduce', v.object({ peer: peerAddressSchema }));

const descriptionSchema: Schema<ClusterDescription> = v.object({
  clusterId: field.hex32,
  clusterName: v.string(),
  nodes: v.array(v.object({ nodeId: field.nodeId, peer: v.string(), isExpected: v.boolean() })),
});

/** The response is null unless the node leads the metadata group with a quorum. */
const describeRpc = defineRpc({
  name: 'cluster.describe',
  request: field.none,
  response: v.nullable(descriptionSchema),
});

export class Duplicates {
  readonly #ports: DuplicatesPorts;
  readonly #server = new RpcServer();
  readonly #introducingTo = new Set<NodeId>();
  #isVerifying = false;

  constructor(ports: DuplicatesPorts) {
    this.#ports = ports;
    this.#server.register(describeRpc, () => this.#describe());
    this.#server.register(introduceRpc, ({ peer }, from) => {
      void this.#verify({ nodeId: from, ...hostAndPort(peer) });
      return null;
    });
  }

  /** Implements `TransportHandlers.onProbe`. */
  onProbe(from: NodeId, kind: string, payload: unknown): Promise<unknown> {
    return this.#server.onRequest(from, kind, payload, 'main');
  }

  /** Call it after each handshake that failed because the peer belongs to another cluster. */
  async introduceTo(nodeId: NodeId): Promise<void> {
    const { config, map, controller } = this.#ports;
    if (!controller.leads() || this.#introducingTo.has(nodeId)) return;
    const target = [...dialList(map, config), ...returningInitialMembers(map)].find((node) => node.nodeId === nodeId);
    const own = map.node(config.nodeId as NodeId);
    if (target === undefined || own === undefined) return;
    this.#introducingTo.add(nodeId);
    await this.#call(target, introduceRpc, { peer: own.peer });
    this.#introducingTo.delete(nodeId);
  }

  async #verify(target: DialListEntry): Promise<void> {
    const { identity, map, onDuplicate } = this.#ports;
    if (onDuplicate === undefined || this.#isVerifying) return;
    this.#isVerifying = true;
    const other = await this.#call(target, describeRpc, null);
    this.#isVerifying = false;
    const { nodeId, clusterName, formation } = identity.identity();
    if (other === undefined || other === null || formation.phase !== 'formed') return;
    if (!isDuplicateOf(other, { nodeId, clusterId: formation.clusterId, clusterName, map })) return;
    onDuplicate({ nodeId: target.nodeId, clusterId: other.clusterId });
  }

  async #describe(): Promise<ClusterDescription | null> {
    const { config, identity, map, controller, clock } = this.#ports;
    const { clusterName, formation } = identity.identity();
    const deadlineAt = clock.monotonicMs() + config.transport.handshakeTimeoutMs;
    if (formation.phase !== 'formed' || !(await controller.confirmLeadership(deadlineAt))) return null;
    const nodes = map.nodes.map(({ nodeId, peer, standing }): DescribedNode => {
      const record = map.nodeRecord(nodeId)?.record;
      return { nodeId, peer, isExpected: standing !== 'removed' || (record !== undefined && mayReturn(record)) };
    });
    return { clusterId: formation.clusterId, clusterName, nodes };
  }

  /** Resolves with undefined after any failure. The next refused handshake starts another attempt. */
  async #call<Request, Response>(
    target: DialListEntry,
    rpc: Rpc<Request, Response>,
    request: Request,
  ): Promise<Response | undefined> {
    const { transport, config } = this.#ports;
    const probe = transport.probe?.bind(transport);
    if (probe === undefined) return undefined;
    const caller: Caller = {
      request: (_to, kind, payload, timeoutMs) => probe({ address: target, kind, payload, timeoutMs }),
    };
    return tryCall(caller, target.nodeId, rpc, request, config.transport.handshakeTimeoutMs);
  }
}
