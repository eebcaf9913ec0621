/** Decides whether and how one partition is recovered. Pure; docs/internals/forced-recovery.md has the safety argument. */
import { compareText } from '../../cluster/placement/ring.ts';
import type { PartitionDescriptor } from '../../cluster/map/descriptors.ts';
import { isQuorum } from '../../core/raft/quorum.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { SurvivorInventory, SurveyedReplica } from './survey.ts';

export interface SurvivingReplica {
  readonly nodeId: NodeId;
  readonly replica: SurveyedReplica;
}

/** The new sole replica of a recovered partition. */
export interface RecoveredReplica {
  readonly partition: PartitionId;
  readonly nodeId: NodeId;
  readonly replicaId: ReplicaId;
  /** Its generation. The field's name is part of the hash that names a plan (`decide.ts`). */
  readonly incarnation: number;
  /** The index and term of the new configuration entry. */
  readonly index: LogIndex;
  readonly term: Term;
  /** The new replica is its only voter. */
  readonly configuration: Configuration;
}

export type RecoveryDecision =
  /** The survivors can elect a leader, so the partition is left alone. */
  | { readonly type: 'alive'; readonly partition: PartitionId; readonly held: readonly SurvivingReplica[] }
  /** The survivors cannot elect a leader, but no voter was declared lost. The partition is left alone. */
  | { readonly type: 'stuck'; readonly partition: PartitionId; readonly held: readonly SurvivingReplica[] }
  | {
      readonly type: 'recover';
      readonly partition: PartitionId;
      readonly held: readonly SurvivingReplica[];
      readonly from: SurvivingReplica;
      readonly beginning: RecoveredReplica;
    }
  /** No survivor has a replica, so the partition restarts empty. */
  | {
      readonly type: 'empty';
      readonly partition: PartitionId;
      readonly held: readonly [];
      readonly beginning: RecoveredReplica;
    };

export interface VerdictInput {
  readonly surveys: readonly SurvivorInventory[];
  readonly lost: ReadonlySet<NodeId>;
  /** From the newest of the survivors' maps. */
  readonly partition: PartitionDescriptor;
  /** The number of partitions recovered on each node so far. Ties between replicas go to the node with fewer. */
  readonly recoveriesByNode: ReadonlyMap<NodeId, number>;
}

/** Skips the replica ids that the lost majority may have issued without any survivor knowing. */
const replicaIdGap = 2 ** 16;
/** Likewise for terms, so that an index and a term still identify one entry, and old leader hints are superseded. */
const termGap = 2 ** 20;

export function verdictOf(input: VerdictInput): RecoveryDecision {
  const { surveys, lost, partition } = input;
  const { id } = partition;
  const held = surveys.flatMap(({ nodeId, replicas }) =>
    replicas.filter((replica) => replica.partition === id).map((replica) => ({ nodeId, replica })),
  );
  if (canElect(held)) return { type: 'alive', partition: id, held };
  const [best] = held.toSorted((a, b) => byRank(a, b, input));
  const needed = best === undefined ? partition.replicas.map(({ nodeId }) => nodeId) : votersOf(best.replica);
  if (!needed.some((nodeId) => lost.has(nodeId))) return { type: 'stuck', partition: id, held };
  if (best !== undefined)
    return { type: 'recover', partition: id, held, from: best, beginning: recoveredReplicaOf(input, best) };
  return { type: 'empty', partition: id, held: [], beginning: recoveredReplicaOf(input, undefined) };
}

/** The sorted nodes of all voters, including outgoing ones, in the replica's newest configuration. */
export function votersOf({ configuration }: Pick<SurveyedReplica, 'configuration'>): readonly NodeId[] {
  const { voters, votersOutgoing, hosts } = configuration;
  return [...new Set([...voters, ...votersOutgoing].map((id) => (hosts.get(id) ?? '') as NodeId))].toSorted();
}

/**
 * Whether any of these replicas could win an election with only their votes (Raft paper, 5.2 and 5.4.1). A candidate
 * needs a quorum of its own newest configuration, and gets the votes of replicas whose logs are not ahead of its own.
 */
function canElect(held: readonly SurvivingReplica[]): boolean {
  return held.some(({ replica: candidate }) => {
    if (!candidate.votes) return false;
    const granting = held.filter(({ replica }) => !replica.removed && compareLogs(replica, candidate) <= 0);
    return isQuorum(candidate.configuration, (id) => granting.some(({ replica }) => replica.replicaId === id));
  });
}

/** Positive if `a` is more up to date (Raft paper, 5.4.1). */
export function compareLogs(
  a: Pick<SurveyedReplica, 'lastIndex' | 'lastTerm'>,
  b: Pick<SurveyedReplica, 'lastIndex' | 'lastTerm'>,
): number {
  return a.lastTerm - b.lastTerm || a.lastIndex - b.lastIndex;
}

/** The most up-to-date log ranks first, because it has every committed entry that any survivor has. */
function byRank(a: SurvivingReplica, b: SurvivingReplica, { recoveriesByNode }: VerdictInput): number {
  const load = ({ nodeId }: SurvivingReplica): number => recoveriesByNode.get(nodeId) ?? 0;
  return (
    compareLogs(b.replica, a.replica) ||
    Number(b.replica.votes) - Number(a.replica.votes) ||
    load(a) - load(b) ||
    compareText(a.nodeId, b.nodeId)
  );
}

function recoveredReplicaOf(input: VerdictInput, from: SurvivingReplica | undefined): RecoveredReplica {
  const { surveys, partition } = input;
  const { id } = partition;
  const replicas = surveys.flatMap((survey) => survey.replicas.filter((replica) => replica.partition === id));
  const dead = surveys.flatMap((survey) => survey.dead.filter((one) => one.partition === id));
  const replicaId = (replicaIdGap +
    Math.max(
      ...partition.replicas.map((replica) => replica.replicaId),
      ...replicas.flatMap((replica) => [replica.replicaId, replica.configuration.replicaIdMax]),
      ...dead.flatMap(({ through, replicaIdMax }) => [through, replicaIdMax]),
    )) as ReplicaId;
  // A child continues its parent's revisions, and may not have taken its generation yet.
  const parents = surveys.flatMap((survey) => survey.replicas.filter((one) => one.partition === partition.parent));
  const generations = [...replicas, ...parents].map(({ configuration }) => configuration.generation);
  const known = Math.max(partition.generation, ...generations);
  // Every earlier recovery also added `termGap`, even if no survivor knows the resulting terms.
  const term = (Math.max((known - 1) * termGap, ...replicas.map(({ currentTerm }) => currentTerm)) + termGap) as Term;
  const nodeId = from?.nodeId ?? leastLoadedNode(input);
  const hosts = new Map([[replicaId, nodeId]]);
  return {
    partition: id,
    nodeId,
    replicaId,
    incarnation: known + 1,
    index: ((from?.replica.lastIndex ?? 0) + 1) as LogIndex,
    term,
    configuration: {
      voters: [replicaId],
      votersOutgoing: [],
      learners: [],
      replicaIdMax: replicaId,
      generation: known + 1,
      hosts,
    },
  };
}

/** A partition without survivors restarts on the node with the fewest recovered partitions. */
function leastLoadedNode({ surveys, recoveriesByNode }: VerdictInput): NodeId {
  const load = ({ nodeId }: SurvivorInventory): number => recoveriesByNode.get(nodeId) ?? 0;
  const [place] = surveys.toSorted((a, b) => load(a) - load(b) || compareText(a.nodeId, b.nodeId));
  return place?.nodeId as NodeId;
}
