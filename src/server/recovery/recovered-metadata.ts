/**
 * Builds the log entries for a recovered metadata group. They remove the lost nodes, record the placement of the
 * recovered partitions, and restore map changes that a survivor knows but the recovered log lacks. Each group's own log
 * remains authoritative, but nodes use these records to find each other, and the controller to plan repairs.
 */
import type { LiveMap } from '../../cluster/map/live-map.ts';
import {
  anyStart,
  encodeRecord,
  keyOfRecord,
  metadataPartition,
  type MapChange,
  type MetadataRecord,
  type NodeRecord,
  type PartitionRecord,
  type Revised,
} from '../../cluster/map/records.ts';
import type { SplitRecord } from '../../cluster/map/split-records.ts';
import { encodeCommand, stampCommand } from '../../core/kv/command.ts';
import { revisionOf } from '../../core/kv/revision.ts';
import { unconditional } from '../../core/kv/types.ts';
import { EntryKind, type Entry, type LogIndex } from '../../core/raft/types.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { unrecordedRevision } from './recovered-splits.ts';
import { compareLogs, type SurvivingReplica, type RecoveryDecision } from './verdicts.ts';

export interface RecoveredMetadata {
  /** Appended after the new configuration entry. */
  readonly entries: readonly Entry[];
  /** The same records as a map change, with the revisions that they will have. */
  readonly change: MapChange;
}

/** A node that the operator has declared lost. */
export interface LostNode {
  readonly nodeId: NodeId;
  /** Its latest known membership (`membershipOf`). This one and all earlier ones are fenced. */
  readonly stay: number;
}

export interface RecoveredMetadataInput {
  readonly map: LiveMap;
  readonly verdicts: readonly RecoveryDecision[];
  readonly lost: readonly LostNode[];
}

const recordsPerEntry = 256;

/** Undefined if the metadata group is not being recovered, because only its own majority may write to it. */
export function recoveredMetadataOf(input: RecoveredMetadataInput): RecoveredMetadata | undefined {
  const { map, verdicts } = input;
  const own = verdicts.find(({ partition }) => partition === metadataPartition);
  if (own === undefined || !('beginning' in own)) return undefined;
  const { beginning } = own;
  const { incarnation: generation, term } = beginning;
  // The recovered log already has every record up to this revision.
  const logRevision = own.type === 'empty' ? 0 : lastRevision(own.from);
  const records = [
    ...nodeRecords(input, logRevision),
    ...partitionRecords(input, logRevision),
    ...singleRecords(map, logRevision),
    ...splitRecords(map, logRevision),
  ];
  const stamp = {
    logTime: own.type === 'empty' ? 0 : own.from.replica.logTime,
    rangeEpoch: map.initial.metadata.epoch,
    generation,
  };
  const entries: Entry[] = [];
  const splits: Revised<SplitRecord>[] = [];
  const change = { nodes: [] as MapChange['nodes'][number][], partitions: [] as MapChange['partitions'][number][] };
  for (let at = 0; at < records.length; at += recordsPerEntry) {
    const some = records.slice(at, at + recordsPerEntry);
    const index = (beginning.index + 1 + entries.length) as LogIndex;
    const revision = revisionOf(generation, index);
    for (const { type, record } of some) {
      if (type === 'node') change.nodes.push({ record, revision });
      if (type === 'partition') change.partitions.push({ record, revision });
      if (type === 'split') splits.push({ record, revision });
    }
    const body = encodeCommand({ type: 'batch', items: some.map(itemOf) });
    stampCommand(body, stamp);
    entries.push({ index, term, kind: EntryKind.command, body });
  }
  return { entries, change: splits.length > 0 ? { ...change, splits } : change };
}

function lastRevision({ replica: { configuration, lastIndex } }: SurvivingReplica): number {
  return revisionOf(configuration.generation, lastIndex);
}

function itemOf(record: MetadataRecord) {
  const [key, value] = [keyOfRecord(record), encodeRecord(record)];
  const operation = { type: 'put', key, value, contentType: '', ttlMs: 0, conditions: unconditional } as const;
  return { operation, dedup: undefined };
}

function nodeRecords({ map, lost }: RecoveredMetadataInput, logRevision: number): readonly MetadataRecord[] {
  const { nodes } = map.changesSince(logRevision);
  const gone = lost.flatMap(({ nodeId, stay }): NodeRecord[] => {
    const node = map.node(nodeId);
    if (node === undefined) return [];
    const { http, peer, labels, weight } = node;
    // A lost node may rejoin without its data, unless an administrator was removing it.
    const nonce = node.standing === 'draining' ? '' : anyStart;
    return [{ nodeId, http, peer, labels, weight, standing: 'removed', stay, nonce }];
  });
  const isLost = (nodeId: NodeId): boolean => lost.some((one) => one.nodeId === nodeId);
  const missing = nodes.map(({ record }) => record).filter(({ nodeId }) => !isLost(nodeId));
  return [...gone, ...missing].map((record) => ({ type: 'node', record }));
}

/** A survivor may have learned of a change of the factor, or of a revocation, that the recovered log lacks. */
function singleRecords(map: LiveMap, logRevision: number): readonly MetadataRecord[] {
  const { replication, revocations } = map.changesSince(logRevision);
  const records: MetadataRecord[] = [];
  if (replication && replication.revision > logRevision)
    records.push({ type: 'replication', record: replication.record });
  if (revocations) records.push({ type: 'revocations', record: revocations.record });
  return records;
}

function splitRecords(map: LiveMap, logRevision: number): readonly MetadataRecord[] {
  const { splits = [] } = map.changesSince(0);
  const missing = splits.filter(({ revision }) => revision > logRevision || revision === unrecordedRevision);
  return missing.map(({ record }) => ({ type: 'split', record }));
}

function partitionRecords({ map, verdicts }: RecoveredMetadataInput, logRevision: number): readonly MetadataRecord[] {
  const missing = new Set(map.changesSince(logRevision).partitions.map(({ record }) => record.id));
  return verdicts.flatMap((verdict): MetadataRecord[] => {
    const known = map.partition(verdict.partition);
    if (known === undefined) return [];
    const { id, epoch, generation, preferredLeader } = known;
    if ('beginning' in verdict) {
      const { nodeId, replicaId, incarnation: own } = verdict.beginning;
      const replicas = [{ replicaId, nodeId }];
      const record = { id, epoch: epoch + 1, incarnation: own, replicas, preferredLeader: nodeId };
      return [{ type: 'partition', record }];
    }
    const members = currentVoters(verdict.held);
    const isSame = members === undefined || sameNodes(members, known.replicas);
    if (isSame && !missing.has(id)) return [];
    const record: PartitionRecord = isSame
      ? { id, epoch, incarnation: generation, replicas: known.replicas, preferredLeader }
      : { id, epoch: epoch + 1, incarnation: generation, replicas: members, preferredLeader };
    return [{ type: 'partition', record }];
  });
}

/** The voters according to the most up-to-date surviving log, which may be newer than the partition map. */
function currentVoters(held: readonly SurvivingReplica[]): PartitionRecord['replicas'] | undefined {
  const [best] = held.toSorted((a, b) => compareLogs(b.replica, a.replica));
  if (best === undefined) return undefined;
  const { voters, hosts } = best.replica.configuration;
  return voters.map((replicaId) => ({ replicaId, nodeId: (hosts.get(replicaId) ?? '') as NodeId }));
}

function sameNodes(one: PartitionRecord['replicas'], other: PartitionRecord['replicas']): boolean {
  const names = (replicas: PartitionRecord['replicas']): string =>
    replicas
      .map(({ nodeId }) => nodeId)
      .toSorted()
      .join();
  return names(one) === names(other);
}
