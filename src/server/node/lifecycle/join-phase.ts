/**
 * Joins a node with an empty directory to an existing cluster. The node listens, reports that it is joining, and is
 * approved by the cluster's controller. It takes part in nothing before that, and afterwards starts like any member.
 *
 * Safety: the approval is durable before it is acknowledged. The tombstones are written first, so a node that is
 * recorded as a member always has them.
 */
import type { Config } from '../../../config/config.ts';
import type { Logger } from '../../../base/logger.ts';
import { parseBootstrapList } from '../../../cluster/map/bootstrap-list.ts';
import {
  joinApprovalRpc,
  type JoinApproval,
  type JoinApprovalResponse,
} from '../../../cluster/controller/members/join-messages.ts';
import { joinStateRpc, type JoinState } from '../../../cluster/features/join-state.ts';
import { encodeMapChange, baseStartCount } from '../../../cluster/map/records.ts';
import { emptyNodeSpace, type NodeSpace } from '../../../cluster/snapshot/node-space.ts';
import { encodeConfiguration } from '../../../core/raft/configuration.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import { asError } from '../../../base/errors.ts';
import { notServingReasons } from '../../../core/ports/failure-reasons.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import type { DiskSpace, Storage } from '../../../core/ports/storage.ts';
import type { NodeTransport, TransportBinding } from '../parts.ts';
import { RpcServer } from '../../../network/rpc/server.ts';
import { collectAnnouncedMembers } from './announced-members.ts';

export interface JoinPhaseOptions {
  readonly config: Pick<Config, 'clusterName' | 'storage'>;
  readonly supportedLevel: number;
  readonly identity: IdentityStore;
  readonly storage: Pick<Storage, 'dead' | 'destroyGroup'>;
  readonly disk: DiskSpace;
  readonly startTransport: (binding: TransportBinding) => Promise<Pick<NodeTransport, 'close'>>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called once the node listens, to ask a member to let it join. Rejects if the cluster refuses. */
  readonly onListening: () => Promise<void>;
  /** Called with the HTTP addresses of the members that dial this node, whenever they change. */
  readonly onAnnounced: (addresses: readonly string[]) => void;
}

/** Lets the response leave before the connection closes. */
const closeDelayMs = 20;

/** Resolves once this node is durably a member. Rejects if it cannot listen, is refused, or its disk fails. */
export async function awaitJoinApproval(options: JoinPhaseOptions): Promise<void> {
  const { identity, startTransport, clock, onListening } = options;
  const { nodeId, startCount, nonce } = identity.identity();
  const { promise: done, resolve: admitted, reject }: PromiseWithResolvers<void> = Promise.withResolvers();
  const fail = (error: unknown): void => reject(asError(error));
  let inFlight: { readonly name: string; readonly response: Promise<JoinApprovalResponse> } | undefined;
  const server = new RpcServer(notServingReasons.joining);
  server.register(joinStateRpc, async () => ownState(options, await measureSpace(options)));
  collectAnnouncedMembers(server, options.onAnnounced);
  server.register(joinApprovalRpc, (approval) => {
    // A retry shares the response of the first request. A different approval is refused.
    const name = approvalName(approval);
    if (inFlight !== undefined && inFlight.name !== name) return refused('another admission is already in progress');
    inFlight ??= {
      name,
      response: acceptApproval(options, approval).then(
        (response) => {
          if (response.type === 'admitted') admitted();
          else inFlight = undefined;
          return response;
        },
        (error: unknown) => {
          fail(error);
          throw error;
        },
      ),
    };
    return inFlight.response;
  });
  const transport = await startTransport({
    self: { nodeId, startCount, nonce, clusterId: undefined, featureLevel: options.supportedLevel },
    handlers: {
      onMessage: () => undefined,
      onRequest: (...request) => server.onRequest(...request),
      onPeerUp: () => undefined,
      onPeerDown: () => undefined,
      onPeerRefused: () => undefined,
    },
    // The node knows no peers yet, and gives all of them the same responses.
    verifyHello: () => undefined,
  });
  try {
    // A request repeated just after the approval is refused because the name is taken. `done` has resolved by then, so
    // that failure is ignored.
    onListening().catch(fail);
    await done;
    await sleep(clock, closeDelayMs);
  } finally {
    await transport.close();
  }
}

/** Identifies an approval, so that its retries are recognized. */
function approvalName({ nonce, clusterId, stay }: JoinApproval): string {
  return [nonce, clusterId, stay].join(' ');
}

/** An approved node listens a little longer. If it still reported `joining`, it would be approved again as wiped. */
function ownState({ identity, supportedLevel }: JoinPhaseOptions, space: NodeSpace): JoinState {
  const { nonce, clusterName, formation, startCount } = identity.identity();
  const levels = { supported: supportedLevel, ...identity.levels() };
  if (formation.phase === 'formed')
    return { phase: 'member', clusterId: formation.clusterId, incarnation: startCount, levels };
  return { phase: 'joining', nonce, clusterName, levels, space };
}

/** Lets the plan of the join say whether the node's share fits on its disk. */
function measureSpace({ disk, config: { storage } }: JoinPhaseOptions): Promise<NodeSpace> {
  return new Promise((resolve) => {
    disk.measure((freeBytes = Infinity, _totalBytes, fileSystemId) =>
      resolve({ ...emptyNodeSpace(storage, freeBytes - storage.diskFreeBytesMin), fileSystemId }),
    );
  });
}

async function acceptApproval(
  { identity, storage, logger }: JoinPhaseOptions,
  approval: JoinApproval,
): Promise<JoinApprovalResponse> {
  const { nonce, clusterId, founding, stay, levels, map } = approval;
  if (nonce !== identity.identity().nonce) return refused('the request was sent before this node restarted');
  const list = parseBootstrapList(founding);
  if (list.type === 'unreadable') return refused(`invalid bootstrap member list: ${list.reason}`);
  await writeTombstones(storage, approval);
  identity.saveMap(encodeMapChange(map));
  identity.recordJoin(
    { phase: 'formed', clusterId, founding },
    baseStartCount(stay) + 1,
    levels,
    approval.authPromised,
  );
  logger.info({ clusterId, stay }, 'added to the cluster');
  return { type: 'admitted' };
}

/** Writes tombstones, so that no replica is ever created here under an id that was allocated earlier. */
async function writeTombstones(storage: JoinPhaseOptions['storage'], { tombstones }: JoinApproval): Promise<void> {
  for (const { partition, configuration } of tombstones) {
    const { replicaIdMax: replicaId } = configuration;
    if (storage.dead(partition).through >= replicaId) continue;
    await storage.destroyGroup(partition, { replicaId, configuration: encodeConfiguration(configuration) });
  }
}

function refused(reason: string): JoinApprovalResponse {
  return { type: 'refused', reason };
}
