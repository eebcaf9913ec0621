/**
 * Reads a partition's changes from the local replica or a remote one. Any replica will do, because all apply the same
 * entries, but their logs may reach back to different indexes.
 */
import { nearestFirst } from '../../../base/round-trips.ts';
import type { ChangePoint, ChangesOutcome } from '../../../cluster/replica/change-log.ts';
import { askingOrder, type LeaderSources } from '../../../cluster/routing/best-leader.ts';
import type { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { changesRpc, type ChangesResponse } from './changes-messages.ts';
import type { LocalChanges } from './local-changes.ts';
import { OpenPolls } from './open-polls.ts';
import { PeerPolls, type PeerPollsPorts } from './peer-polls.ts';
import { resultsRpc, type Filter, type Poll } from './poll-messages.ts';

export interface ChangeSourcePorts extends LeaderSources, PeerPollsPorts {
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
  readonly local: LocalChanges;
}

/** `nobody`: no replica of the partition could serve the read. `too_old`: every replica that could says so. */
export type Polled = (ChangesOutcome & { readonly isUnfiltered?: true }) | { readonly type: 'nobody' };

export interface ReadOptions {
  /** The result has at least the changes to these keys. */
  readonly ranges: KeyRanges;
  /** The nearest replica is lagging or isolated, so the leader is tried first and the local replica last. */
  readonly distrustLocal: boolean;
}

export interface PollOptions extends Pick<Poll, 'waitMs' | 'goalIndex'>, Pick<ReadOptions, 'distrustLocal'> {
  readonly filter: Filter;
}

export class ChangeSource {
  readonly #ports: ChangeSourcePorts;
  readonly #localPolls: OpenPolls;
  readonly #peers = new Map<NodeId, PeerPolls>();
  #lastPollId = 0;

  constructor(ports: ChangeSourcePorts) {
    this.#ports = ports;
    this.#localPolls = new OpenPolls(ports);
  }

  /** Reads one page of the log after `after`, without waiting. */
  read(partition: PartitionId, after: ChangePoint, { ranges, distrustLocal }: ReadOptions): Promise<Polled> {
    const { nodeId: self, local, transport, limits } = this.#ports;
    const request = { partition, after, ranges, bytesMax: limits.pageBytesMax, waitMs: 0 };
    const candidates = this.#candidates(partition, distrustLocal);
    const ordered = distrustLocal ? candidates : nearestFirst(candidates, (nodeId) => transport.roundTripMs(nodeId));
    return firstChanges(ordered, (nodeId) => {
      if (nodeId !== self) return tryCall(transport, nodeId, changesRpc, request, limits.pollReturnMs);
      const page = local.changes(partition, after, request.bytesMax);
      return Promise.resolve(page && { ...page, isUnfiltered: true });
    });
  }

  /** Waits for changes after `after`. It may end earlier polls of the partition, without changes. */
  poll(partition: PartitionId, after: ChangePoint, options: PollOptions): Promise<Polled> {
    const { waitMs, goalIndex, filter, distrustLocal } = options;
    this.#lastPollId += 1;
    const poll = { id: this.#lastPollId, partition, after, waitMs, goalIndex, filter };
    return firstChanges(this.#candidates(partition, distrustLocal), (nodeId) =>
      nodeId === this.#ports.nodeId
        ? new Promise((resolve) => this.#localPolls.open(poll, resolve))
        : this.#pollsAt(nodeId).poll(poll),
    );
  }

  register(server: RpcRegistry): void {
    server.register(resultsRpc, ({ nonce, results }, from) => {
      // Safety: an earlier start of this node used the same ids for other polls.
      if (nonce === this.#ports.nonce) this.#peers.get(from)?.receive(results);
      return null;
    });
  }

  peerDown(peer: NodeId): void {
    this.#peers.get(peer)?.close();
    this.#peers.delete(peer);
  }

  #pollsAt(peer: NodeId): PeerPolls {
    return this.#peers.getOrInsertComputed(peer, () => new PeerPolls(this.#ports, peer));
  }

  /**
   * This node first, because it is cheapest, then the leader, then other connected replicas. A distant leader precedes
   * a near follower, because news of a commit starts at the leader either way.
   */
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
}

async function firstChanges(
  candidates: readonly NodeId[],
  ask: (nodeId: NodeId) => Promise<ChangesResponse | undefined>,
): Promise<Polled> {
  let tooOld: ChangesOutcome | undefined;
  for (const nodeId of candidates) {
    const response = await ask(nodeId);
    if (response?.type === 'changes') return response;
    if (response?.type === 'too_old') tooOld = response;
  }
  return tooOld ?? { type: 'nobody' };
}
