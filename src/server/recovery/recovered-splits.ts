/**
 * Makes recovered partitions agree on their splits. Each may have lost a different end of its log, so a parent may not
 * know that it gave up a range, and a child may lack its rows. docs/internals/splits.md has the cases. Pure.
 */
import type { PartitionDescriptor } from '../../cluster/map/descriptors.ts';
import type { LiveMap } from '../../cluster/map/live-map.ts';
import { metadataPartition } from '../../cluster/map/records.ts';
import type { SplitRecord } from '../../cluster/map/split-records.ts';
import { configurationOf } from '../../cluster/replica/initial-configuration.ts';
import { encodeCommand, stampCommand } from '../../core/kv/command.ts';
import type { Abandonment } from '../../core/kv/range-record.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import { EntryKind, type Entry, type LogIndex, type ReplicaId, type Term } from '../../core/raft/types.ts';
import type { SurveyedChild } from './split-survey.ts';
import type { SurvivorInventory, SurveyedReplica } from './survey.ts';
import { compareLogs, type RecoveredReplica, type RecoveryDecision } from './verdicts.ts';

export interface RecoveredSplits {
  /** The entry that follows a recovered partition's new configuration, if it needs one. */
  readonly entries: ReadonlyMap<PartitionId, Entry>;
  /** The recovered partitions whose keys no survivor has. */
  readonly emptied: readonly PartitionId[];
}

/** Lower than the revision of any record that the metadata group has written. */
export const unrecordedRevision = 1;

/** Adds the splits that a parent's log shows, and that no survivor's map has. */
export function addUnrecordedSplits(map: LiveMap, surveys: readonly SurvivorInventory[]): void {
  const replicas = surveys.flatMap((survey) => survey.replicas).toSorted((a, b) => a.partition - b.partition);
  const isAbandoned = (id: PartitionId): boolean => map.abandoned.some(({ child }) => child === id);
  for (const { partition: parent, split } of replicas) {
    if (isAbandoned(parent)) continue;
    const { generation, preferredLeader, replicas: hosts } = map.partition(parent) as PartitionDescriptor;
    for (const { partition, from, to } of split?.children ?? []) {
      const child = partition as PartitionId;
      if (map.created(child) !== undefined || isAbandoned(child)) continue;
      const initial = hosts.map(({ nodeId }, at) => ({ replicaId: (at + 1) as ReplicaId, nodeId }));
      const created = { child, parent, from, to, incarnation: generation, replicas: initial, preferredLeader };
      const record: SplitRecord = { ...created, phase: 'copy', sinceMs: 0 };
      map.merge({ nodes: [], partitions: [], splits: [{ record, revision: unrecordedRevision }] });
    }
  }
}

/**
 * Adds the initial replicas of children that the node has not heard of. Safety: it starts them once it does, and they
 * could then elect a leader beside a recovered one.
 */
export function withUnstartedReplicas(survey: SurvivorInventory, map: LiveMap): SurvivorInventory {
  const known = new Set(survey.map.splits?.map(({ record }) => record.child));
  const unstarted = map.splits.flatMap((split) => (known.has(split.child) ? [] : emptyReplica(split, survey.nodeId)));
  return { ...survey, replicas: [...survey.replicas, ...unstarted] };
}

function emptyReplica({ child, replicas }: SplitRecord, self: NodeId): readonly SurveyedReplica[] {
  const replicaId = replicas.find(({ nodeId }) => nodeId === self)?.replicaId;
  if (replicaId === undefined) return [];
  const [index, term] = [0 as LogIndex, 0 as Term];
  const log = { currentTerm: term, lastIndex: index, lastTerm: term, appliedIndex: index, logTime: 0 };
  const { configuration } = configurationOf(undefined, replicas);
  return [{ partition: child, replicaId, ...log, keys: 0, bytes: 0, configuration, votes: true, removed: false }];
}

export function recoveredSplitsOf(map: LiveMap, verdicts: readonly RecoveryDecision[]): RecoveredSplits {
  const survivors = new SplitSurvivors(map, verdicts);
  const entries = new Map<PartitionId, Entry>();
  const emptied: PartitionId[] = [];
  for (const verdict of verdicts) {
    if (!('beginning' in verdict)) continue;
    const { partition } = verdict;
    const range = map.created(partition) as PartitionDescriptor;
    const split = map.splits.find(({ child }) => child === partition);
    const opens = split === undefined || (survivors.hasHandedOver(split) && !survivors.canFill(split));
    const hasKeys = split === undefined ? verdict.type !== 'empty' : !opens || survivors.isOpen(partition);
    if (!hasKeys) emptied.push(partition);
    const children = survivors.childrenOf(partition);
    const abandoned = survivors.abandonedBy(partition);
    if (children.length + abandoned.length === 0 && (split === undefined || !opens)) continue;
    // The child's keys have expiry times on its parent's clock.
    const logTime = Math.max(
      survivors.logTimeOf(partition),
      split === undefined ? 0 : survivors.logTimeOf(split.parent),
    );
    entries.set(partition, recoverEntry(verdict.beginning, { range, opens, children, abandoned, logTime }));
  }
  return { entries, emptied };
}

class SplitSurvivors {
  readonly #map: LiveMap;
  readonly #verdicts: ReadonlyMap<PartitionId, RecoveryDecision>;
  /**
   * Safety: the map lacks the records at the end of the metadata group's log, which may be applied after the restart.
   * Committed or not, each reports what a parent has committed.
   */
  readonly #outcomes: readonly SplitRecord[];

  constructor(map: LiveMap, verdicts: readonly RecoveryDecision[]) {
    this.#map = map;
    this.#verdicts = new Map(verdicts.map((verdict) => [verdict.partition, verdict]));
    const unapplied = this.#held(metadataPartition).flatMap(({ splitOutcomes = [] }) => splitOutcomes);
    this.#outcomes = [...map.splits.filter(({ phase }) => phase !== 'copy'), ...map.abandoned, ...unapplied];
  }

  /** Safety: the child may then have served clients, so the parent must never serve its range again. */
  hasHandedOver({ parent, child, from }: SplitRecord): boolean {
    const outcome = this.#outcomes.find((split) => split.child === child);
    if (outcome !== undefined) return outcome.phase !== 'abandoned';
    const isNarrowed = (replica: SurveyedReplica): boolean => (rowsIn(replica, child) ?? 'proposed') !== 'proposed';
    return (
      this.#held(parent).some(isNarrowed) ||
      this.#held(child).some(({ split }) => split?.isOpen === true) ||
      this.#map.splits.some((later) => later.parent === child || (later.parent === parent && later.to < from))
    );
  }

  abandonedBy(partition: PartitionId): readonly Abandonment[] {
    return this.#outcomes
      .filter(({ parent, phase }) => parent === partition && phase === 'abandoned')
      .map(({ child, cause = 'cancelled' }) => ({ child, cause }));
  }

  /** The partitions that own a part of this one's first range, oldest first. */
  childrenOf(parent: PartitionId): readonly SplitRecord[] {
    return this.#map.splits.filter((split) => split.parent === parent && this.hasHandedOver(split));
  }

  /** Whether the parent still has the child's rows, and will fill and open it if that is needed. */
  canFill({ parent, child }: SplitRecord): boolean {
    const source = this.#best(parent);
    if (source === undefined || !this.isOpen(parent) || rowsIn(source, child) === 'released') return false;
    return this.childrenOf(parent).at(-1)?.child === child && this.childrenOf(child).length === 0;
  }

  isOpen(partition: PartitionId): boolean {
    return this.#map.initial.partition(partition) !== undefined || this.#best(partition)?.split?.isOpen === true;
  }

  logTimeOf(partition: PartitionId): number {
    return this.#best(partition)?.logTime ?? 0;
  }

  #best(partition: PartitionId): SurveyedReplica | undefined {
    const verdict = this.#verdicts.get(partition);
    return verdict?.type === 'recover' ? verdict.from.replica : this.#held(partition).toSorted(compareLogs).at(-1);
  }

  #held(partition: PartitionId): readonly SurveyedReplica[] {
    return this.#verdicts.get(partition)?.held.map(({ replica }) => replica) ?? [];
  }
}

function rowsIn(parent: SurveyedReplica, child: PartitionId): SurveyedChild['rows'] | undefined {
  return parent.split?.children.find(({ partition }) => partition === child)?.rows;
}

interface RangeRecovery {
  readonly range: PartitionDescriptor;
  readonly opens: boolean;
  readonly children: readonly SplitRecord[];
  readonly abandoned: readonly Abandonment[];
  readonly logTime: number;
}

function recoverEntry({ index, term, incarnation: generation }: RecoveredReplica, recovery: RangeRecovery): Entry {
  const { range, opens, abandoned, logTime } = recovery;
  // No generation is 0, so a watch that reaches this entry ends, and does not miss the child's earlier changes.
  const unknown = { index: 0, revision: 0, start: { generation: 0, index: 0 } };
  const children = recovery.children.map(({ child, from, to }) => ({ partition: child, from, to, ...unknown }));
  const body = encodeCommand({
    type: 'split',
    step: 'recover',
    range,
    opens,
    children,
    ...(abandoned.length > 0 && { abandoned }),
  });
  stampCommand(body, { logTime, rangeEpoch: range.epoch, generation });
  return { index: (index + 1) as LogIndex, term, kind: EntryKind.command, body };
}
