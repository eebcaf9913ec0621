/**
 * Checks, before a member takes part again, whether its data directory is a stale copy that has forgotten votes and
 * acknowledged entries. The node connects to all members without a cluster id, so no Raft traffic flows, and asks
 * which of its starts they have seen (`start-counts.ts`). A later start than the directory knows proves it stale.
 *
 * Normally the node waits at most `oldCopyWaitMs` for unreachable members, because a restart must work while another
 * node is down. A stale directory passes if every peer that saw a later start is down at that moment.
 *
 * Safety: start numbers say nothing about a live copy, taken from a node that had not stopped cleanly: the original may
 * have acknowledged more during the same start. Such a node waits without a time limit, until one of these holds:
 * - A peer's directory was copied too. The cluster was moved or restored as a whole, and the copies are all there is.
 * - All members have responded. The directory is then quarantined, provided that they can rebuild the node.
 */
import { supportedLevel } from '../../../core/feature-levels.ts';
import { allGroups, memberNodes, type MapNode } from '../../../cluster/map/partition-map.ts';
import type { LimitsConfig } from '../../../config/config.ts';
import type { Logger } from '../../../base/logger.ts';
import type { DialListEntry } from '../../../cluster/addresses/dial-list.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import { storedMap } from '../../../cluster/map/stored-map.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import { notServingReasons } from '../../../core/ports/failure-reasons.ts';
import type { IdentityStore, PeerStart } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { NodeTransport, TransportBinding } from '../parts.ts';
import { exclusionsOf, isRemoved, takeRemovalNotice } from './exclusions.ts';
import { laterStart, memberSeenRpc, seenResponse, verifyStart } from './start-counts.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { RpcServer } from '../../../network/rpc/server.ts';

export interface StaleCopyOptions {
  readonly identity: Pick<IdentityStore, 'identity' | 'peer' | 'savePeer' | 'saveMap'>;
  /** The stored map. If a member says that this node was removed, the check stores that and ends. */
  readonly map?: LiveMap | undefined;
  readonly members: readonly DialListEntry[];
  readonly startTransport: (
    binding: TransportBinding,
  ) => Promise<Pick<NodeTransport, 'setPeers' | 'request' | 'connected' | 'close'>>;
  readonly clock: Clock;
  readonly limits: Pick<LimitsConfig, 'oldCopyWaitMs'>;
  readonly logger: Logger;
  /** Compared instead of the current start, whose number a stale directory raises with every failed start. */
  readonly lastRun?: PeerStart | undefined;
  /** Set if the directory is a live copy. */
  readonly liveCopy?:
    | { readonly canRebuild: boolean; readonly onWaiting: (peers: readonly NodeId[]) => void }
    | undefined;
}

/** A connected peer that cannot respond yet is about to finish its own start. */
const retryMs = 50;
const liveCopyReason = 'it was copied from a node that had not stopped cleanly, so it may lack acknowledged writes';

/** The other members according to the stored map. Empty until the node has taken part in bootstrap. */
export function otherMembers(identity: Pick<IdentityStore, 'identity' | 'map'>): readonly MapNode[] {
  const map = storedMap(identity);
  return map === undefined ? [] : memberNodes(map).filter(({ nodeId }) => nodeId !== identity.identity().nodeId);
}

/** Whether every group keeps a majority without this node, according to the stored map. */
export function canRebuild(identity: Pick<IdentityStore, 'identity' | 'map'>): boolean {
  const { nodeId } = identity.identity();
  const map = storedMap(identity);
  if (map === undefined) return false;
  return allGroups(map).every(
    ({ replicas }) => 2 * replicas.filter((replica) => replica.nodeId !== nodeId).length > replicas.length,
  );
}

/** Resolves with the reason to quarantine the directory, if there is one. Rejects if it cannot listen. */
export async function findStaleCopy(options: StaleCopyOptions): Promise<string | undefined> {
  const { identity, map, members, startTransport, clock, limits, logger, liveCopy } = options;
  if (members.length === 0) return undefined;
  const { nodeId, startCount, nonce, formation } = identity.identity();
  const clusterId = formation.phase === 'unformed' ? null : formation.clusterId;
  // A node of another cluster may have a member's name and address. The starts that it has seen are another node's.
  const isForeign = (other: unknown): boolean => typeof other === 'string' && other !== clusterId;
  const unheard = new Set(members.map((member) => member.nodeId));
  const { promise: found, resolve: finish } = Promise.withResolvers<string | undefined>();
  let ask: (peer: NodeId) => Promise<void> = () => Promise.resolve();
  let over = false;
  let isUnverified = liveCopy !== undefined;
  let hasWaited = false;
  const maybeFinish = (): void => {
    if (unheard.size === 0) return finish(isUnverified && liveCopy?.canRebuild === true ? liveCopyReason : undefined);
    if (!hasWaited || over) return;
    if (isUnverified) return liveCopy?.onWaiting([...unheard]);
    logger.info({ unheard: [...unheard] }, 'some members did not respond to the check for a stale data directory');
    finish(undefined);
  };
  map?.onChange(() => {
    if (!isRemoved(map, identity)) return;
    identity.saveMap(map.changesSince(0));
    finish(undefined);
  });
  const server = new RpcServer(notServingReasons.starting);
  server.register(memberSeenRpc, (request, from) => {
    if (isForeign(request.clusterId)) throw new Error(notServingReasons.starting);
    return seenResponse(identity, from);
  });
  const transport = await startTransport({
    self: { nodeId, startCount, nonce, clusterId: undefined, featureLevel: supportedLevel },
    handlers: {
      onMessage: () => undefined,
      onRequest: (...request) => server.onRequest(...request),
      onPeerUp: (peer) => void ask(peer),
      onPeerDown: () => undefined,
      onPeerRefused: () => undefined,
      onDialFailed: (_peer, reason) => map && takeRemovalNotice(map, identity, reason),
    },
    // Safety: a member that is too old to run beside this node may be the only one that has seen a later start.
    acceptsAnyVersion: true,
    exclusions: map && exclusionsOf(map, identity),
    verifyHello: (hello) =>
      isForeign(hello.clusterId)
        ? `node ${hello.nodeId} belongs to another cluster`
        : verifyStart(identity, hello, () => undefined),
  });
  ask = async (peer) => {
    while (!over && unheard.has(peer) && transport.connected(peer)) {
      const response = await tryCall(transport, peer, memberSeenRpc, { clusterId }, limits.oldCopyWaitMs);
      if (response === undefined) {
        await sleep(clock, retryMs);
        continue;
      }
      unheard.delete(peer);
      const later = laterStart(options.lastRun ?? { startCount, nonce }, peer, response);
      isUnverified &&= response.copied !== true;
      if (later === undefined) maybeFinish();
      else finish(later);
    }
  };
  const cancelWait = clock.after(limits.oldCopyWaitMs, () => {
    hasWaited = true;
    maybeFinish();
  });
  try {
    transport.setPeers(members);
    return await found;
  } finally {
    over = true;
    cancelWait();
    await transport.close();
  }
}
