/** Surveys of a cluster of three nodes whose only partition is being split, and what a recovery makes of them. */
import { encodeBootstrapList } from '../../../src/cluster/map/bootstrap-list.ts';
import type { SplitPhase } from '../../../src/cluster/map/split-records.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { decide, type ClusterRecoveryPlan } from '../../../src/server/recovery/decide.ts';
import type { SurveyedChild } from '../../../src/server/recovery/split-survey.ts';
import { mapOfBootstrap, type SurvivorInventory } from '../../../src/server/recovery/survey.ts';
import { upper } from '../../core/kv/split-partition.ts';
import { members, noRecords, replica, survey } from './surveys.ts';

const nodes = ['n1', 'n2', 'n3'].map((nodeId) => ({
  nodeId: nodeId as NodeId,
  http: `http://${nodeId}:1`,
  peer: `${nodeId}:2`,
}));
const founding = encodeBootstrapList({ partitions: 1, replicationFactor: 3, nodes });
const { metadata, partitions } = mapOfBootstrap(founding);
const { replicas } = partitions[0]!;

export interface SplitState {
  /** Undefined if the node does not know the split. */
  readonly phase?: SplitPhase;
  /** The phase in an entry that the metadata replica has not applied. */
  readonly unapplied?: SplitPhase;
  /** Undefined if the parent's log has no entry that narrows it. */
  readonly rows?: SurveyedChild['rows'];
  /** Undefined if the node has no replica of the child. */
  readonly child?: 'open' | 'filling';
}

export function splitSurvey(nodeId: string, { phase, unapplied, rows, child }: SplitState): SurvivorInventory {
  const held = (id: number, hosts: typeof replicas, more = {}) => {
    const configuration = members({ voters: Object.fromEntries(hosts.map((one) => [one.replicaId, one.nodeId])) });
    return replica(id, hosts.find((one) => one.nodeId === nodeId)!.replicaId, { configuration, ...more });
  };
  const created = { child: 2, parent: 1, ...upper, incarnation: 1, replicas, preferredLeader: 'n1', sinceMs: 0 };
  return survey(nodeId, {
    founding,
    map:
      phase === undefined
        ? noRecords
        : ({ ...noRecords, splits: [{ record: { ...created, phase }, revision: 5 }] } as SurvivorInventory['map']),
    replicas: [
      held(0, metadata.replicas, unapplied && { splitOutcomes: [{ ...created, phase: unapplied }] }),
      held(1, replicas, rows && { split: { isOpen: true, children: [{ partition: 2, ...upper, rows }] } }),
      ...(child === undefined
        ? []
        : [held(2, replicas, { logTime: 1, split: { isOpen: child === 'open', children: [] } })]),
    ],
  });
}

export function decided(surveys: readonly SurvivorInventory[]): ClusterRecoveryPlan {
  const lost = nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !surveys.some((one) => one.nodeId === nodeId));
  const decision = decide(surveys, lost);
  if (decision.type === 'refused') throw new Error(decision.problems.join());
  return decision;
}

/** What the recovery from n1 alone does to each data partition. */
export function actionsFor(state: SplitState): string[] {
  const { verdicts, entries, emptied } = decided([splitSurvey('n1', state)]);
  return verdicts.slice(1).map(({ partition }) => {
    const body = entries.get(partition)?.body;
    const step = body && (decodeCommand(Buffer.from(body)).command as { opens: boolean; children: readonly unknown[] });
    if (step && 'abandoned' in step && step.children.length === 0) return 'abandons';
    const action = step === undefined ? 'continues' : step.children.length > 0 ? 'narrows' : 'opens';
    return emptied.includes(partition) ? `${action} without its keys` : action;
  });
}
