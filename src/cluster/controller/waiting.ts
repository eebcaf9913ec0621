/**
 * Lists the cluster changes that are getting nowhere, each with its cause and a remedy. That includes work for which no
 * move can be planned. The list is computed on request, and only for display.
 */
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { BlockReason, PartitioningStatus, WaitingChange } from '../admin/change-types.ts';
import { memberNodes } from '../map/partition-map.ts';
import type { MoveStarter } from './moves/move-starter.ts';
import type { MoveTracker } from './moves/move-tracker.ts';
import { nameNodes, nodesAre } from './block-reasons.ts';
import {
  allPartitions,
  isLeaving,
  isRequired,
  placementOf,
  type Cluster,
  type PlacementTarget,
} from './moves/placements.ts';
import type { Plans } from './moves/plans.ts';
import type { MoveSpace } from './space/move-space.ts';
import type { Splits } from './splits/splits.ts';
import type { MetadataState } from '../metadata/state.ts';

export interface WaitingSources {
  readonly cluster: Cluster;
  readonly state: Pick<MetadataState, 'partitions' | 'replication'>;
  readonly plans: Pick<Plans, 'targets'>;
  readonly moves: Pick<MoveTracker, 'stalled' | 'advancing'>;
  readonly moveStarter: Pick<MoveStarter, 'postponement'>;
  readonly space: Pick<MoveSpace, 'explained'>;
  readonly splits: Pick<Splits, 'advancing'>;
  readonly partitioning: PartitioningStatus;
  /** The lasting reasons that block joining nodes, and drained ones. */
  readonly joins: ReadonlyMap<NodeId, BlockReason>;
  readonly removals: ReadonlyMap<NodeId, BlockReason>;
}

type Subject = Pick<WaitingChange, 'type' | 'subject' | 'node'>;

export function waitingChanges(sources: WaitingSources): readonly WaitingChange[] {
  const ofNodes = (type: 'join' | 'removal', blockReasons: ReadonlyMap<NodeId, BlockReason>): WaitingChange[] =>
    [...blockReasons].map(([node, blockReason]) =>
      changeOf({ type, subject: `the ${type} of ${node}`, node }, blockReason, []),
    );
  return merged([
    ...waitingMoves(sources),
    ...ofNodes('join', sources.joins),
    ...ofNodes('removal', sources.removals),
    ...waitingSplits(sources),
  ]);
}

function waitingMoves(sources: WaitingSources): readonly WaitingChange[] {
  const { cluster, plans, moves, moveStarter, space } = sources;
  const stalled = new Map(space.explained(cluster, moves.stalled()).map((move) => [move.record.partition, move]));
  const planned = new Map(plans.targets(cluster).map((target) => [target.partition, target]));
  return allPartitions(cluster).flatMap((id) => {
    const move = stalled.get(id);
    if (move !== undefined) return changeOf(subjectOf(sources, id, move.record), move.blockReason, [id]);
    if (cluster.moves.has(id)) return [];
    const target = planned.get(id);
    const blockReason = target === undefined ? unplannable(cluster, id) : moveStarter.postponement(cluster, target);
    return blockReason === undefined ? [] : changeOf(subjectOf(sources, id, target), blockReason, [id]);
  });
}

/** The change that the partition's move belongs to. */
function subjectOf({ cluster, state }: WaitingSources, id: PartitionId, move: PlacementTarget | undefined): Subject {
  const { map, replicationFactor } = cluster;
  const held = placementOf({ map, moves: new Map() }, id);
  const departing = held.filter((nodeId) => move?.target.includes(nodeId) !== true);
  const draining = departing.find((nodeId) => map.node(nodeId)?.standing === 'draining');
  if (draining !== undefined) return { type: 'drain', subject: `the drain of ${draining}`, node: draining };
  const joining = departing.find((nodeId) => map.node(nodeId)?.standing === 'joining');
  if (joining !== undefined) return { type: 'join', subject: `the join of ${joining}`, node: joining };
  if (held.length === replicationFactor) {
    const balances = move !== undefined && !isRequired(move) && !held.some((nodeId) => isLeaving(cluster, nodeId));
    if (balances) return { type: 'move', subject: 'a move for balance' };
  } else if ((state.replication?.revision ?? 0) > (state.partitions.get(id)?.revision ?? 0)) {
    return { type: 'replicas', subject: `the change to replication factor ${replicationFactor}` };
  }
  return { type: 'repair', subject: 'a repair' };
}

/** Why a partition for which no move is planned does not get the replicas that it needs. Undefined if it has them. */
function unplannable(cluster: Cluster, id: PartitionId): BlockReason | undefined {
  const { map, replicationFactor, isUp, isLost } = cluster;
  const held = placementOf(cluster, id);
  if (held.length === replicationFactor && !held.some((nodeId) => isLeaving(cluster, nodeId))) return undefined;
  const staying = memberNodes(map).filter(({ standing }) => standing !== 'draining');
  // A node that is about to join may take the replica. If it is not approved, its join is listed.
  if (staying.some(({ nodeId, standing }) => standing === 'joining' && isUp(nodeId))) return undefined;
  const nodes = staying.map(({ nodeId }) => nodeId);
  const others = nodes.filter((nodeId) => !held.includes(nodeId));
  const down = nodes.filter((nodeId) => (held.includes(nodeId) ? isLost(nodeId) : !isUp(nodeId)));
  const isHostLimited = held.length > replicationFactor || others.some(isUp);
  const reasons = [
    ...(down.length > 0 ? [`${nodesAre(down)} down or unreachable`] : []),
    isHostLimited ? 'one host would hold too many replicas' : 'no other node can take a replica',
  ];
  const remedies = [
    isHostLimited ? 'Add a node on another host' : 'Add a node',
    ...(down.length > 0 ? [`start ${nameNodes(down)}`] : []),
  ];
  const cause = down.length > 0 ? 'node_down' : 'no_node';
  return { cause, detail: reasons.join(', and '), remedy: `${remedies.join(', or ')}.` };
}

/** A split that is postponed on purpose is not listed, nor is one that gives way to work that advances. */
function waitingSplits({ cluster, splits, moves, partitioning }: WaitingSources): readonly WaitingChange[] {
  const advancing = splits.advancing().map(({ child }) => child);
  const stalled = partitioning.splits
    .filter(({ child, blockedBy }) => !advancing.includes(child) && (blockedBy ?? !partitioning.notice))
    .map(({ partition, step, blockedBy = 'it has come no further' }) => {
      const cancel = step === 'copy' ? `flotilla partition cancel ${partition}` : undefined;
      const blockReason = splitBlockReason(cluster, {
        detail: blockedBy,
        nodes: placementOf(cluster, partition),
        cancel,
      });
      return changeOf({ type: 'split', subject: 'a split' }, blockReason, [partition]);
    });
  const { blockedBy: detail } = partitioning;
  if (detail === undefined || advancing.length + moves.advancing().length > 0) return stalled;
  const nodes = memberNodes(cluster.map).map(({ nodeId }) => nodeId);
  const blockReason = splitBlockReason(cluster, { detail, nodes, cancel: 'flotilla partition cancel' });
  return [...stalled, changeOf({ type: 'split', subject: 'the next split' }, blockReason, [])];
}

interface BlockedSplit {
  readonly detail: string;
  /** The nodes that the split needs. */
  readonly nodes: readonly NodeId[];
  /** The command that gives the split up, unless it is too late for that. */
  readonly cancel: string | undefined;
}

/** A split reports why it is blocked only as text. */
function splitBlockReason({ isUp }: Cluster, { detail, nodes, cancel }: BlockedSplit): BlockReason {
  const choice = cancel === undefined ? '' : ` To give it up, run "${cancel}".`;
  const down = nodes.filter((nodeId) => !isUp(nodeId));
  if (detail.includes('disk space')) return { cause: 'disk_space', detail, remedy: `Free disk space.${choice}` };
  if (down.length > 0) return { cause: 'node_down', detail, remedy: `Start ${nameNodes(down)}.${choice}` };
  return { cause: 'other', detail, remedy: `It continues by itself once that is resolved.${choice}` };
}

function changeOf(subject: Subject, { cause, detail, remedy }: BlockReason, partitions: PartitionId[]): WaitingChange {
  const choice =
    subject.type === 'drain' ? ` To keep the node, run "flotilla node drain ${subject.node} --cancel".` : '';
  return { ...subject, partitions, cause, detail, remedy: remedy + choice };
}

/** One entry for all partitions that wait for the same reason. */
function merged(changes: readonly WaitingChange[]): readonly WaitingChange[] {
  const byReason = new Map<string, WaitingChange & { partitions: PartitionId[] }>();
  for (const change of changes) {
    const key = JSON.stringify([change.subject, change.detail, change.remedy]);
    const entry = byReason.get(key) ?? { ...change, partitions: [] };
    entry.partitions.push(...change.partitions);
    byReason.set(key, entry);
  }
  return [...byReason.values()];
}
