/** Reads that any replica, local or remote, serves from its own state. They need neither a leader nor a quorum. */
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { askingOrder, type LeaderSources } from './best-leader.ts';
import { addressOf, forwardRpc } from './forwarding.ts';
import { congested, isCongestion } from './leader-search.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import {
  isMoved,
  type KvOutcome,
  type KvRequest,
  type Moved,
  type RequestOptions,
  type Restoring,
  type StaleValue,
} from './requests.ts';
import { call } from '../../network/rpc/rpc.ts';
import { remainingAtPeer } from './peer-deadline.ts';

export interface StaleReadsPorts extends LeaderSources {
  readonly clock: Clock;
  readonly limits: Pick<LimitsConfig, 'hopsMax' | 'forwardReturnMs' | 'staleReadTimeoutMs'>;
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
}

type StaleRequest = Extract<KvRequest, { type: 'stale' }>;

export class StaleReads {
  readonly #ports: StaleReadsPorts;

  constructor(ports: StaleReadsPorts) {
    this.#ports = ports;
  }

  /** Returns the first result that is fresh enough. Tries the local replica, then each connected one in turn. */
  async read(request: StaleRequest, partition: PartitionDescriptor, options: RequestOptions): Promise<KvOutcome> {
    const { replicas, clock, limits } = this.#ports;
    const prefetched = replicas.beforeStaleRead?.(partition.id, request.key, options.deadlineAt);
    if (prefetched !== undefined) await prefetched;
    const local = replicas.staleRead(partition.id, request.key);
    if (local !== undefined && isFinal(local, request)) return local;
    let freshest = local?.type === 'stale_value' ? local : undefined;
    let refusal: KvOutcome | undefined = local?.type === 'no_leader' ? local : undefined;
    if (options.hops < limits.hopsMax) {
      for (const nodeId of this.#others(partition)) {
        const leftMs = Math.ceil(options.deadlineAt - clock.monotonicMs());
        if (leftMs <= 0) break;
        const found = await this.#ask(nodeId, request, { hops: options.hops, leftMs, partition });
        if (found === 'congested') refusal = congested(partition.id, nodeId);
        if (found === undefined || found === 'congested') continue;
        if (isFinal(found, request)) return found;
        if (found.type !== 'stale_value') refusal = found;
        else if (freshest === undefined || stalenessOf(found) < stalenessOf(freshest)) freshest = found;
      }
    }
    return freshest === undefined ? (refusal ?? noReplica(partition.id)) : tooStale(freshest, request);
  }

  /** Omits disconnected peers, which would only cost time. */
  #others(partition: PartitionDescriptor): readonly NodeId[] {
    return askingOrder(this.#ports, partition).filter((nodeId) => this.#ports.transport.connected(nodeId));
  }

  async #ask(
    nodeId: NodeId,
    request: StaleRequest,
    {
      hops,
      leftMs,
      partition,
    }: { readonly hops: number; readonly leftMs: number; readonly partition: PartitionDescriptor },
  ): Promise<StaleValue | Restoring | Moved | 'congested' | undefined> {
    const { map, transport, limits } = this.#ports;
    const timeoutMs = Math.min(leftMs, limits.staleReadTimeoutMs + Math.floor(transport.roundTripMs(nodeId) ?? 0));
    // Accept any age: a result that is too stale may still be the freshest, which the error reports.
    const forwarded = {
      request: { ...request, stalenessMsMax: Infinity },
      hops: hops + 1,
      remainingMs: remainingAtPeer(this.#ports, nodeId, timeoutMs),
      ...addressOf(partition),
    };
    try {
      const outcome = await call(transport, nodeId, forwardRpc(map), forwarded, timeoutMs);
      if (outcome !== undefined && isMoved(outcome)) return outcome;
      return outcome?.type === 'stale_value' || outcome?.type === 'restoring' ? outcome : undefined;
    } catch (failure) {
      // The peer is down or unresponsive, so the caller tries the next.
      return isCongestion(failure) ? 'congested' : undefined;
    }
  }
}

/** A child's replica that is not open yet may only be lagging. One that has given the key up ends the search. */
function isFinal(found: StaleValue | Restoring | Moved, request: StaleRequest): boolean {
  if (found.type === 'no_leader') return found.moved.children.length > 0;
  return found.type === 'restoring' || isFreshEnough(found, request);
}

function isFreshEnough(found: StaleValue, { stalenessMsMax }: StaleRequest): boolean {
  return stalenessMsMax === Infinity || stalenessOf(found) <= stalenessMsMax;
}

function stalenessOf(found: StaleValue): number {
  return found.estimated ? Infinity : found.stalenessMs;
}

function noReplica(partition: PartitionId): KvOutcome {
  return { type: 'no_leader', partition, detail: `no replica of partition ${partition} is reachable` };
}

function tooStale({ origin, stalenessMs, estimated }: StaleValue, { stalenessMsMax }: StaleRequest): KvOutcome {
  const { partition, nodeId } = origin;
  const age = estimated
    ? `${nodeId} has not caught up with a leader since it started`
    : `the freshest reachable replica, on ${nodeId}, is ${stalenessMs} ms old`;
  return { type: 'too_stale', partition, detail: `${age}; the requested maximum staleness is ${stalenessMsMax} ms` };
}
