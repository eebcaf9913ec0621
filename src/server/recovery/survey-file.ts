/** The file format in which surveys are copied between survivors, so that all decide from the same input. */
import { parseBootstrapList } from '../../cluster/map/bootstrap-list.ts';
import { decodeMapChange, encodeMapChange } from '../../cluster/map/records.ts';
import { toSplitRecord } from '../../cluster/map/split-records.ts';
import { isCount, isFields, type Fields } from '../../base/shapes.ts';
import { isNodeId, isPartitionId } from '../../network/rpc/shapes.ts';
import { decodeConfiguration, encodeConfiguration } from '../../core/raft/configuration.ts';
import type { LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { decodeSurveyedSplit } from './split-survey.ts';
import type { SurvivorInventory, SurveyedTombstone, SurveyedReplica, SurveyedTransaction } from './survey.ts';

const surveyVersion = 1;

export function encodeSurvey(survey: SurvivorInventory): string {
  const replicas = survey.replicas.map(({ configuration, ...rest }) => {
    return { ...rest, configuration: Buffer.from(encodeConfiguration(configuration)).toString('base64') };
  });
  const content = { surveyVersion, ...survey, map: encodeMapChange(survey.map), replicas };
  return `${JSON.stringify(content, undefined, 2)}\n`;
}

/** Undefined if the text is not a valid survey. */
export function decodeSurvey(text: string): SurvivorInventory | undefined {
  const fields = parse(text);
  if (fields['surveyVersion'] !== surveyVersion) return undefined;
  const { nodeId, clusterName, clusterId, founding } = fields;
  if (!isNodeId(nodeId) || typeof clusterName !== 'string' || typeof clusterId !== 'string') return undefined;
  if (typeof founding !== 'string' || parseBootstrapList(founding).type === 'unreadable') return undefined;
  const map = decodeMapChange(fields['map']);
  const seen = listOf(fields['seen'], toSeen);
  const replicas = listOf(fields['replicas'], toReplica);
  const dead = listOf(fields['dead'], toDead);
  if (map === undefined || seen === undefined || replicas === undefined || dead === undefined) return undefined;
  return { nodeId, clusterName, clusterId, founding, map, seen, replicas, dead };
}

function parse(text: string): Fields {
  try {
    const parsed: unknown = JSON.parse(text);
    return isFields(parsed) ? parsed : {};
  } catch {
    return {};
  }
}

function listOf<T>(value: unknown, decode: (fields: Fields) => T | undefined): readonly T[] | undefined {
  if (!Array.isArray(value)) return undefined;
  const decoded = value.map((item) => (isFields(item) ? decode(item) : undefined));
  return decoded.every((item) => item !== undefined) ? decoded : undefined;
}

function toSeen({ nodeId, stay }: Fields): { nodeId: NodeId; stay: number } | undefined {
  return isNodeId(nodeId) && isCount(stay) ? { nodeId, stay } : undefined;
}

function toReplica(fields: Fields): SurveyedReplica | undefined {
  const { partition, replicaId, currentTerm, lastIndex, lastTerm, appliedIndex, logTime, keys, bytes } = fields;
  const { configuration, votes, removed } = fields;
  const counts = [replicaId, currentTerm, lastIndex, lastTerm, appliedIndex, logTime, keys, bytes];
  if (!isPartitionId(partition) || !counts.every(isCount)) return undefined;
  if (typeof configuration !== 'string' || typeof votes !== 'boolean' || typeof removed !== 'boolean') return undefined;
  const transactions = listOf(fields['transactions'] ?? [], toTransaction);
  const split = decodeSurveyedSplit(fields['split']);
  if (transactions === undefined || (split === undefined && 'split' in fields)) return undefined;
  const splitOutcomes = listOf(fields['splitOutcomes'] ?? [], toSplitRecord);
  if (splitOutcomes === undefined) return undefined;
  try {
    return {
      partition,
      replicaId: replicaId as ReplicaId,
      currentTerm: currentTerm as Term,
      lastIndex: lastIndex as LogIndex,
      lastTerm: lastTerm as Term,
      appliedIndex: appliedIndex as LogIndex,
      logTime: logTime as number,
      keys: keys as number,
      bytes: bytes as number,
      configuration: decodeConfiguration(Buffer.from(configuration, 'base64')),
      votes,
      removed,
      ...(transactions.length > 0 && { transactions }),
      ...(split && { split }),
      ...(splitOutcomes.length > 0 && { splitOutcomes }),
    };
  } catch {
    return undefined;
  }
}

function toTransaction({ id, committed, keys }: Fields): SurveyedTransaction | undefined {
  if (typeof id !== 'string' || !/^\d+-\d+$/.test(id) || typeof committed !== 'boolean') return undefined;
  return Array.isArray(keys) && keys.every((key) => typeof key === 'string') ? { id, committed, keys } : undefined;
}

function toDead({ partition, through, replicaIdMax }: Fields): SurveyedTombstone | undefined {
  if (!isPartitionId(partition) || !isCount(through) || !isCount(replicaIdMax)) return undefined;
  return { partition, through: through as ReplicaId, replicaIdMax: replicaIdMax as ReplicaId };
}
