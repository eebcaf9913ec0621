/** Makes and serves the calls of `messages.ts`. A call to this node itself is neither encoded nor checked. */
import type { Clock } from '../../../base/clock.ts';
import { memberNodes, type PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import { readManyRpc, type SharedResponse } from '../../../cluster/routing/shared-read-messages.ts';
import type { StatePosition } from '../../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import { tryCall, type Rpc } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import {
  cutRpc,
  lookUpRpc,
  openRpc,
  readRpc,
  releaseRpc,
  renewRpc,
  type JoinCutRequest,
  type CutResponse,
  type LookUpRequest,
  type OpenRequest,
  type OpenResult,
  type RenewRequest,
  type ViewReadRequest,
} from './messages.ts';
import type { SharedCuts } from './shared-cuts.ts';
import type { ViewRegistry } from './view-registry.ts';
import type { ViewServer } from './view-server.ts';

export interface ViewCallsPorts {
  readonly nodeId: NodeId;
  readonly map: PartitionMap;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly runsPreviousRelease: (peer: NodeId) => boolean;
  /** The applied state of this node's replica, if it has one. */
  readonly localPosition: (partition: PartitionId) => StatePosition | undefined;
  readonly termStamp: () => number;
  readonly registry: ViewRegistry;
  readonly server: ViewServer;
  readonly cuts: SharedCuts;
  readonly clock: Clock;
  /** 32 random hex digits. */
  readonly drawId: () => string;
}

const releaseTimeoutMs = 5000;

/** Each call resolves with undefined if the node does not respond within `waitMs`. */
export class ViewCalls {
  readonly localPosition: ViewCallsPorts['localPosition'];
  readonly drawId: ViewCallsPorts['drawId'];
  readonly #ports: ViewCallsPorts;
  readonly #readRpc: Rpc<ViewReadRequest, SharedResponse>;

  constructor(ports: ViewCallsPorts) {
    this.#ports = ports;
    this.localPosition = ports.localPosition;
    this.drawId = ports.drawId;
    this.#readRpc = readRpc(readManyRpc(ports.nodeId, ports.map));
  }

  register(rpcs: RpcRegistry): void {
    const { server, registry, cuts } = this.#ports;
    rpcs.register(openRpc, (request, from) => server.open(request, { nodeId: from, termStamp: request.termStamp }));
    rpcs.register(renewRpc, (request) => server.renew(request));
    rpcs.register(this.#readRpc, (request) => server.read(request));
    rpcs.register(lookUpRpc, (request) => server.lookUp(request));
    rpcs.register(cutRpc, (request) => cuts.join(request));
    rpcs.register(releaseRpc, ({ ids }) => {
      for (const id of ids) registry.release(id);
      return null;
    });
  }

  /** A member of 0.9 can neither check a read nor open a view, and may become a leader at any time. */
  outdatedMember(): NodeId | undefined {
    const { map, runsPreviousRelease } = this.#ports;
    return memberNodes(map).find(({ nodeId }) => runsPreviousRelease(nodeId))?.nodeId;
  }

  isConnected(node: NodeId): boolean {
    return node === this.#ports.nodeId || this.#ports.transport.connected(node);
  }

  open(
    node: NodeId,
    wanted: Omit<OpenRequest, 'termStamp'>,
    waitMs: number,
  ): Promise<readonly OpenResult[] | undefined> {
    const request = { ...wanted, termStamp: this.#ports.termStamp() };
    return this.#isSelf(node) ? this.#ports.server.open(request) : this.#call(node, openRpc, request, waitMs);
  }

  async renew(
    node: NodeId,
    request: RenewRequest,
    waitMs: number,
  ): Promise<readonly (StatePosition | null)[] | undefined> {
    return this.#isSelf(node) ? this.#ports.server.renew(request) : this.#call(node, renewRpc, request, waitMs);
  }

  read(node: NodeId, request: ViewReadRequest, waitMs: number): Promise<SharedResponse | undefined> {
    return this.#isSelf(node) ? this.#ports.server.read(request) : this.#call(node, this.#readRpc, request, waitMs);
  }

  lookUp(node: NodeId, request: LookUpRequest, waitMs: number): Promise<KvOutcome | undefined> {
    return this.#isSelf(node) ? this.#ports.server.lookUp(request) : this.#call(node, lookUpRpc, request, waitMs);
  }

  cut(node: NodeId, request: JoinCutRequest, waitMs: number): Promise<CutResponse | undefined> {
    return this.#isSelf(node) ? this.#ports.cuts.join(request) : this.#call(node, cutRpc, request, waitMs);
  }

  /** Without `nodes`, on all members. A node that misses this closes the views once they have been idle. */
  release(ids: readonly string[], nodes?: Iterable<NodeId>): void {
    const { map, registry } = this.#ports;
    for (const node of nodes ?? memberNodes(map).map(({ nodeId }) => nodeId)) {
      if (this.#isSelf(node)) for (const id of ids) registry.release(id);
      else void this.#call(node, releaseRpc, { ids }, releaseTimeoutMs);
    }
  }

  #isSelf(node: NodeId): boolean {
    return node === this.#ports.nodeId;
  }

  /** The node may come from a client's id, so only a connected peer is called. */
  async #call<Request, Response>(
    node: NodeId,
    rpc: Rpc<Request, Response>,
    request: Request,
    waitMs: number,
  ): Promise<Response | undefined> {
    const { transport } = this.#ports;
    return transport.connected(node) ? tryCall(transport, node, rpc, request, waitMs) : undefined;
  }
}
