/**
 * Reads a partition's changes from the local replica, or by long-polling a remote one. Any replica will do, because all
 * apply the same entries, but their logs may reach back to different indexes.
 */
import type { WatchConfig } from '../../../config/config.ts';
import type { ChangePoint, ChangesOutcome } from '../../../cluster/replica/change-log.ts';
import type { Clock } from '../../../base/clock.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import { askingOrder, type LeaderSources } from '../../../cluster/routing/best-leader.ts';
import { changesRpc, type ChangesResponse, type ChangesRequest } from './changes-messages.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';

/** The replicas of this node. */
export interface LocalChanges {
  /** Undefined if there is no local replica that can serve the read. */
  changes(partition: PartitionId, after: ChangePoint, bytesMax: number): ChangesOutcome | undefined;
  /** Calls back once, when the replica has applied more entries or is gone. Returns a cancel function. */
  onMore(partition: PartitionId, callback: () => void): () => void;
}

export interface ChangeSourcePorts extends LeaderSources {
  readonly clock: Clock;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
  readonly local: LocalChanges;
  readonly limits: Pick<WatchConfig, 'pageBytesMax' | 'pollMs' | 'pollReturnMs'>;
}

/** `nobody`: no replica of the partition could serve the read. */
export type Polled = ChangesOutcome | { readonly type: 'nobody' };

export interface PollOptions {
  /** How long to wait for a change. 0 returns immediately. */
  readonly waitMs: number;
  /** The local replica is lagging or isolated, so the remote ones are tried first. */
  readonly distrustLocal: boolean;
}

export class ChangeSource {
  readonly #ports: ChangeSourcePorts;

  constructor(ports: ChangeSourcePorts) {
    this.#ports = ports;
  }

  /** Reads the changes after `after`. Returns `too_old` only if every replica that could serve the read says so. */
  async poll(partition: PartitionId, after: ChangePoint, options: PollOptions): Promise<Polled> {
    const request = { partition, after, bytesMax: this.#ports.limits.pageBytesMax, waitMs: options.waitMs };
    let tooOld: ChangesOutcome | undefined;
    for (const nodeId of this.#candidates(partition, options.distrustLocal)) {
      const response =
        nodeId === this.#ports.nodeId ? await this.#readLocal(request) : await this.#readRemote(nodeId, request);
      if (response?.type === 'changes') return response;
      if (response?.type === 'too_old') tooOld = response;
    }
    return tooOld ?? { type: 'nobody' };
  }

  register(server: RpcRegistry): void {
    server.register(changesRpc, (request) => {
      const { pageBytesMax, pollMs } = this.#ports.limits;
      const bytesMax = Math.min(request.bytesMax, pageBytesMax);
      const waitMs = Math.min(request.waitMs, pollMs);
      return this.#readLocal({ ...request, bytesMax, waitMs });
    });
  }

  /** This node first, because it is cheapest, then the leader, which has every entry, then other connected replicas. */
  #candidates(partition: PartitionId, distrustLocal: boolean): readonly NodeId[] {
    const { nodeId, map, replicas, hints, transport } = this.#ports;
    const descriptor = map.partition(partition);
    if (descriptor === undefined) return [];
    const leader = (replicas.leader(partition) ?? hints.get(partition))?.nodeId;
    const others = askingOrder(this.#ports, descriptor).filter((id) => transport.connected(id) && id !== leader);
    const remote = leader === undefined || leader === nodeId ? others : [leader, ...others];
    if (!replicas.hosts(partition)) return remote;
    return distrustLocal && leader !== nodeId ? [...remote, nodeId] : [nodeId, ...remote];
  }

  async #readLocal(request: ChangesRequest): Promise<ChangesResponse> {
    const { local } = this.#ports;
    const { partition, after, bytesMax, waitMs } = request;
    const read = (): ChangesResponse => local.changes(partition, after, bytesMax) ?? { type: 'not_here' };
    const found = read();
    if (waitMs === 0 || found.type !== 'changes' || found.through.index > after.index) return found;
    await this.#waitForMore(partition, waitMs);
    return read();
  }

  #waitForMore(partition: PartitionId, waitMs: number): Promise<void> {
    const { local, clock } = this.#ports;
    return new Promise((resolve) => {
      const cancelTimer = clock.after(waitMs, () => {
        unsubscribe();
        resolve();
      });
      const unsubscribe = local.onMore(partition, () => {
        cancelTimer();
        resolve();
      });
    });
  }

  #readRemote(nodeId: NodeId, request: ChangesRequest): Promise<ChangesResponse | undefined> {
    const { transport, limits } = this.#ports;
    return tryCall(transport, nodeId, changesRpc, request, request.waitMs + limits.pollReturnMs);
  }
}
