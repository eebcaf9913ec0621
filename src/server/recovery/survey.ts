/** A survey lists the replicas and the cluster map in a stopped node's directory. It is the input of a recovery. */
import { parseBootstrapList } from '../../cluster/map/bootstrap-list.ts';
import { LiveMap } from '../../cluster/map/live-map.ts';
import {
  decodeMapChange,
  givenUpNonce,
  membershipOf,
  metadataPartition,
  type MapChange,
} from '../../cluster/map/records.ts';
import { childOf, type SplitRecord } from '../../cluster/map/split-records.ts';
import { MetadataState } from '../../cluster/metadata/state.ts';
import { buildPartitionMap, type PartitionMap } from '../../cluster/map/partition-map.ts';
import type { PartitionDescriptor } from '../../cluster/map/descriptors.ts';
import { formatTransactionId, type TransactionRecord } from '../../core/kv/intents.ts';
import { decodeConfiguration } from '../../core/raft/configuration.ts';
import { Configurations, isConfiguration, hasRemoved } from '../../core/raft/membership.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import { configurationOf } from '../../cluster/replica/initial-configuration.ts';
import type { IdentityStore, PeerStart } from '../../core/ports/identity.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { QuarantineStore, Storage } from '../../core/ports/storage.ts';
import { appliedSplit, splitOutcomesIn, withEntry, type SurveyedSplit } from './split-survey.ts';

export interface SurveyedReplica {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly currentTerm: Term;
  /** Both are 0 for an empty replica. */
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /** Durably applied, and so known to be committed. Later entries may or may not be committed. */
  readonly appliedIndex: LogIndex;
  /** Log time in ms. It and the two counters are as of the applied index. */
  readonly logTime: number;
  readonly keys: number;
  readonly bytes: number;
  /** The newest configuration in its log, committed or not. */
  readonly configuration: Configuration;
  /** Whether it is a voter in that configuration, or in an earlier one that may still be in force. */
  readonly votes: boolean;
  /** A committed configuration has removed it, but its data has not been deleted yet. */
  readonly removed: boolean;
  /** The unfinished transactions across partitions, as of the applied index. Absent if there are none. */
  readonly transactions?: readonly SurveyedTransaction[];
  /** Absent if the partition has taken no part in a split. */
  readonly split?: SurveyedSplit;
  /** The outcomes of splits in the metadata group's log after the applied index. Absent if there are none. */
  readonly splitOutcomes?: readonly SplitRecord[];
}

export interface SurveyedTransaction {
  readonly id: string;
  /** The partition is the transaction's home, and has decided it. Otherwise it holds an intent. */
  readonly committed: boolean;
  /** The keys that the intent has locked, in base64. */
  readonly keys: readonly string[];
}

/** The replica ids that a tombstone has retired on this node. */
export interface SurveyedTombstone {
  readonly partition: PartitionId;
  readonly through: ReplicaId;
  /** The highest id issued, according to the tombstone's configuration. */
  readonly replicaIdMax: ReplicaId;
}

export interface SurvivorInventory {
  readonly nodeId: NodeId;
  readonly clusterName: string;
  readonly clusterId: string;
  /** The encoded bootstrap member list. */
  readonly founding: string;
  /** All records of the partition map that this node knows. */
  readonly map: MapChange;
  /** For each peer, the membership (`membershipOf`) of the latest start that this node has seen. */
  readonly seen: readonly { readonly nodeId: NodeId; readonly stay: number }[];
  readonly replicas: readonly SurveyedReplica[];
  readonly dead: readonly SurveyedTombstone[];
}

export interface SurveyParts {
  readonly identity: Pick<IdentityStore, 'identity' | 'map' | 'peer'>;
  readonly storage: Pick<Storage, 'partitions' | 'group' | 'dead' | 'log' | 'state' | 'values'>;
  readonly quarantine: Pick<QuarantineStore, 'all'>;
}

/** Includes initial replicas that have never been written to. Refuses a node that is not a cluster member. */
export async function surveyOf(parts: SurveyParts): Promise<SurvivorInventory | { readonly refused: string }> {
  const { identity, storage, quarantine } = parts;
  const { nodeId, clusterName, formation } = identity.identity();
  if (formation.phase !== 'formed')
    return {
      refused: `${nodeId} is not a cluster member yet; if its data was quarantined, run flotilla unquarantine first`,
    };
  const { clusterId, founding } = formation;
  const initialMap = mapOfBootstrap(founding);
  const map = new LiveMap(initialMap);
  map.merge(decodeMapChange(identity.map()) ?? { nodes: [], partitions: [] });
  const surveyed = (partition: PartitionDescriptor): readonly SurveyedReplica[] => {
    const replicaId = hostedReplica(storage, nodeId, partition);
    // A quarantined replica cannot be trusted as a source. Its node has it removed after the restart.
    const isQuarantined = quarantine
      .all()
      .some((entry) => entry.partition === partition.id && entry.replicaId === replicaId);
    return replicaId === undefined || isQuarantined ? [] : [surveyReplica(storage, partition, replicaId)];
  };
  const metadata = surveyed(initialMap.metadata);
  if (metadata.length > 0) await readRecords(storage, map);
  const dataPartitions = [...initialMap.partitions, ...map.splits.map(childOf)];
  const partitions = [initialMap.metadata, ...dataPartitions];
  const replicas = [...metadata, ...dataPartitions.flatMap(surveyed)];
  return {
    nodeId,
    clusterName,
    clusterId,
    founding,
    map: map.changesSince(0),
    seen: map.nodes.flatMap((node) => {
      const start = identity.peer(node.nodeId);
      return start === undefined ? [] : [{ nodeId: node.nodeId, stay: lastMembership(start) }];
    }),
    replicas,
    dead: partitions.flatMap(({ id }) => {
      const { through, configuration } = storage.dead(id);
      if (configuration === undefined) return [];
      const { replicaIdMax } = decodeConfiguration(configuration);
      return [{ partition: id, through, replicaIdMax }];
    }),
  };
}

/** Throws if this version cannot parse the bootstrap member list. */
export function mapOfBootstrap(founding: string): PartitionMap {
  const parsed = parseBootstrapList(founding);
  if (parsed.type === 'unreadable') throw new Error(`invalid bootstrap member list: ${parsed.reason}`);
  return buildPartitionMap(parsed.bootstrap);
}

/** A fenced peer is recorded with a fictitious start in its next membership, which must not be counted. */
function lastMembership({ startCount, nonce }: PeerStart): number {
  return membershipOf(startCount) - (nonce === givenUpNonce ? 1 : 0);
}

/** The replica that this node would run if it were started. */
function hostedReplica(
  storage: SurveyParts['storage'],
  nodeId: NodeId,
  { id, replicas }: PartitionDescriptor,
): ReplicaId | undefined {
  const initialId = replicas.find((replica) => replica.nodeId === nodeId)?.replicaId;
  const replicaId = (storage.partitions().includes(id) ? storage.group(id).replicaId : undefined) ?? initialId;
  return replicaId === undefined || replicaId <= storage.dead(id).through ? undefined : replicaId;
}

const entriesBytesMax = 1024 * 1024;

function surveyReplica(
  storage: SurveyParts['storage'],
  { id: partition, replicas }: { readonly id: PartitionId; readonly replicas: readonly ReplicaDescriptor[] },
  replicaId: ReplicaId,
): SurveyedReplica {
  const { hardState, machineState, configuration } = storage.group(partition);
  const { appliedIndex, appliedTerm, logTime, keys, bytes } = machineState;
  const log = storage.log(partition);
  const lastIndex = log.lastIndex();
  const configurations = new Configurations(configurationOf(configuration, replicas));
  let split = appliedSplit(storage.state(partition).rangeRecord());
  const splitOutcomes: SplitRecord[] = [];
  for (let next = (appliedIndex + 1) as LogIndex; next <= lastIndex;) {
    const entries = log.entries(next, lastIndex, entriesBytesMax);
    for (const entry of entries) if (isConfiguration(entry)) configurations.append(entry);
    split = entries.reduce(withEntry, split);
    if (partition === metadataPartition) splitOutcomes.push(...entries.flatMap(splitOutcomesIn));
    next = (next + entries.length) as LogIndex;
  }
  const removed = hasRemoved(configurations.newestCommitted.configuration, replicaId);
  const transactions = storage.state(partition).transactions().records().map(surveyTransaction);
  return {
    partition,
    replicaId,
    currentTerm: hardState.currentTerm,
    lastIndex,
    lastTerm: log.term(lastIndex) ?? (appliedTerm as Term),
    appliedIndex: appliedIndex as LogIndex,
    logTime,
    keys,
    bytes,
    configuration: configurations.newest.configuration,
    votes: !removed && configurations.hasVoter(replicaId),
    removed,
    ...(transactions.length > 0 && { transactions }),
    ...(split && { split }),
    ...(splitOutcomes.length > 0 && { splitOutcomes }),
  };
}

function surveyTransaction(record: TransactionRecord): SurveyedTransaction {
  const keys = record.type === 'intent' ? record.keys.map((key) => Buffer.from(key).toString('base64')) : [];
  return { id: formatTransactionId(record.id), committed: record.type === 'commit', keys };
}

function readRecords(storage: SurveyParts['storage'], map: LiveMap): Promise<void> {
  return new Promise((resolve, reject) => {
    const state = new MetadataState({ storage, onMapChange: (change) => void map.merge(change), onFailure: reject });
    state.onApplied(resolve);
    state.replaced();
  });
}
