/** Decides an initial member's next bootstrap step from all members' durable states. See `formation.ts` for safety. */
import type { FormationState } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { InitialMemberState, Permit } from './formation-messages.ts';
import { bootstrapListDifference, describesSameCluster } from '../map/bootstrap-list.ts';
import type { LevelReport } from '../features/level-report.ts';

export type BootstrapDecision =
  /** `mayJoin`: this data directory holds no data and the cluster is formed, so the node may rejoin. */
  | { readonly type: 'quarantine'; readonly message: string; readonly mayJoin: boolean }
  | { readonly type: 'refused'; readonly message: string }
  | { readonly type: 'wait'; readonly reason: string }
  /** Generate a cluster id and become prepared for it. */
  | { readonly type: 'draw' }
  /** Ask the current starts of these members to prepare. */
  | (Agreement & { readonly type: 'prepare'; readonly unprepared: readonly Unprepared[] })
  | (Agreement & { readonly type: 'form' });

interface Agreement {
  readonly clusterId: string;
  readonly founding: string;
}

interface Unprepared {
  readonly nodeId: NodeId;
  readonly nonce: string;
}

/** A member of a formed cluster. */
export interface FormedClusterMember {
  readonly nodeId: NodeId;
  readonly clusterId: string;
}

export interface BootstrapView {
  readonly own: FormationState;
  /** This node's bootstrap list. Once the node is prepared, it is the stored one. */
  readonly founding: string;
  readonly coordinates: boolean;
  /** Undefined if this node needs none. */
  readonly permit?: Permit | undefined;
  readonly others: readonly NodeId[];
  /** The states of the members that responded. */
  readonly states: ReadonlyMap<NodeId, InitialMemberState>;
  /** The members of an existing cluster have not had the time to dial this node yet. */
  readonly isListening: boolean;
  /** Has dialed this node, and belongs to another cluster than the one that this node may have prepared. */
  readonly witness: FormedClusterMember | undefined;
}

export const listeningReason = 'listening for the members of an existing cluster';
export const permitReason = 'waiting for an operator to create the cluster';

export function decideBootstrapStep(view: BootstrapView): BootstrapDecision {
  const { own, founding, coordinates, others, states, isListening, witness } = view;
  for (const [nodeId, state] of states) {
    const dataLoss = findDataLoss({ own, coordinates, nodeId, state });
    const difference = bootstrapListDifference(founding, state.founding);
    if (dataLoss !== undefined) {
      // A different list may mean a different cluster, which an operator must resolve. A node that joins takes the
      // cluster's list, so the schemes and labels in its own do not matter.
      const isSameCluster = describesSameCluster(founding, state.founding);
      // A node that has only prepared another cluster has never voted, and holds no data.
      const hasNoData = own.phase === 'unformed' || (own.phase === 'prepared' && own.clusterId !== state.clusterId);
      const mayJoin = hasNoData && state.phase === 'formed' && isSameCluster;
      return { type: 'quarantine', message: difference ? `${dataLoss} (and ${difference})` : dataLoss, mayJoin };
    }
    if (difference === undefined) continue;
    return refusal(nodeId, difference);
  }
  const responses = [...states.values()];
  if (own.phase === 'prepared' && responses.some(({ phase }) => phase === 'formed')) return form(own);
  // A witness waits too, because an initial member that responds meanwhile may show a different bootstrap list.
  if (isListening) return { type: 'wait', reason: listeningReason };
  if (witness !== undefined) return { type: 'quarantine', message: describeWitness(witness), mayJoin: true };
  const absent = others.filter((nodeId) => !states.has(nodeId));
  if (absent.length > 0) return { type: 'wait', reason: `waiting for the initial members ${absent.join(', ')}` };
  if (lacksPermit(view)) return { type: 'wait', reason: permitReason };
  if (!coordinates) return { type: 'wait', reason: 'waiting for the coordinator to form the cluster' };
  if (own.phase !== 'prepared') return { type: 'draw' };
  const unprepared = [...states]
    .filter(([, { phase }]) => phase === 'unformed')
    .map(([nodeId, { nonce }]) => ({ nodeId, nonce }));
  if (unprepared.length === 0) return form(own);
  return { type: 'prepare', clusterId: own.clusterId, founding: own.founding, unprepared };
}

/** One member that waits for a permit holds up all, and a permit at any member is enough. */
function lacksPermit({ own, permit, states }: BootstrapView): boolean {
  const others = [...states.values()];
  // A prepared member shows that the coordinator has had the permit.
  if ([own, ...others].some(({ phase }) => phase !== 'unformed')) return false;
  const permits = [permit, ...others.map((state) => (state.phase === 'unformed' ? state.permit : undefined))];
  return permits.includes('awaited') && !permits.includes('given');
}

/**
 * The feature level that a node activates as it becomes formed. The coordinator, which is first and has the state of
 * every member, counts durable promises. The other nodes take the level from a formed one.
 */
export function initialLevel(own: LevelReport, others: readonly InitialMemberState[]): number {
  const formed = others.filter(({ phase }) => phase === 'formed');
  if (formed.length > 0) return Math.min(own.promised, Math.max(...formed.map(({ levels }) => levels.active)));
  return Math.min(own.promised, ...others.map(({ levels }) => levels.promised));
}

export function refusal(nodeId: NodeId, difference: string): Extract<BootstrapDecision, { type: 'refused' }> {
  return { type: 'refused', message: `${nodeId} has a different bootstrap section: ${difference}` };
}

export function describeWitness({ nodeId, clusterId }: FormedClusterMember): string {
  return `${nodeId} is a member of cluster ${clusterId} and dials this node, whose data directory is empty: it was wiped or replaced`;
}

function form({ clusterId, founding }: Agreement): BootstrapDecision {
  return { type: 'form', clusterId, founding };
}

interface StatePair {
  readonly own: FormationState;
  readonly coordinates: boolean;
  readonly nodeId: NodeId;
  readonly state: InitialMemberState;
}

/** Describes the problem if the two states prove that one of the data directories has lost data. */
function findDataLoss({ own, coordinates, nodeId, state }: StatePair): string | undefined {
  if (state.phase === 'unformed') return undefined;
  const theirs = `${nodeId} is ${state.phase} for cluster ${state.clusterId}`;
  if (own.phase === 'unformed') {
    // Another member may be asked to prepare before this one, but never before the coordinator is prepared.
    if (state.phase === 'prepared' && !coordinates) return undefined;
    return `${theirs}, but this node's data directory is empty: it was wiped or replaced`;
  }
  if (own.clusterId !== state.clusterId) {
    return (
      `${theirs}, but this node is ${own.phase} for ${own.clusterId}: one of the two data directories was wiped or ` +
      'belongs to another cluster'
    );
  }
  // The coordinator becomes formed first. If another member is formed and it is not, its directory is a stale copy.
  if (coordinates && own.phase === 'prepared' && state.phase === 'formed') {
    return `${theirs}, but this node, which formed it, is only prepared: its data directory is a stale copy`;
  }
  return undefined;
}
