/**
 * Whether the cluster needs more partitions to use its nodes. A split is final, and makes listings and transactions
 * cost more, so more nodes alone are no reason: the store must also be large, or a leader must have been busy for long.
 * The load comes from the history that each node keeps, so it outlasts a change of controller.
 */
import { historyLimits } from '../../../api/limits.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { NodeHistory } from '../../admin/history.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import type { LiveMap } from '../../map/live-map.ts';
import type { LargeTags } from './large-tags.ts';
import { minutesText } from './partitioning-goal.ts';
import type { SplitSurvey } from './split-survey.ts';

export interface DemandPorts {
  readonly map: Pick<LiveMap, 'partitions'>;
  readonly largeTags: Pick<LargeTags, 'isDivisible'>;
  /** Undefined if the node does not respond, or measures nothing. */
  readonly historyOf: (nodeId: NodeId, lastMs: number) => Promise<NodeHistory | undefined>;
}

export interface SplitDemand {
  /** The bytes that splits can spread. */
  readonly bytes: number;
  /** `counted`: it is not known yet whether one tag fills the largest partition. `omitted`: one does. */
  readonly largeTag?: 'counted' | 'omitted';
  /** The highest mean utilization among the leaders that get requests, from 0 to 1. */
  readonly utilization: number;
}

/** A store is large once each of the new partitions would get this much. With four nodes, that is 1 GiB in all. */
const partitionBytesMin = 64 * 2 ** 20;
/** Below saturation, because a leader also waits for its disk and its peers, and the splits need time of their own. */
const utilizationMin = 0.8;
/** Longer than a burst, such as a small import or the reconnects after a deployment. */
const loadSpanMs = 5 * 60_000;

type PartitionSizes = Pick<SplitSurvey, 'bytesOf' | 'isUnsettled'>;

/** `count` is the number of partitions in question. It costs one request per node, and wakes no partition. */
export async function measureDemand(ports: DemandPorts, survey: PartitionSizes, count: number): Promise<SplitDemand> {
  const { partitions } = ports.map;
  const holders = new Set(partitions.flatMap(({ replicas }) => replicas.map(({ nodeId }) => nodeId)));
  const fetched = [...holders].map(async (nodeId) => [nodeId, await ports.historyOf(nodeId, loadSpanMs)] as const);
  const histories = new Map(await Promise.all(fetched));
  const utilization = Math.max(0, ...partitions.map((partition) => utilizationOf(partition, histories)));
  const settled = partitions.filter(({ id }) => !survey.isUnsettled(id));
  const bytes = settled.reduce((sum, { id }) => sum + survey.bytesOf(id), 0);
  const [largest] = settled.toSorted((one, other) => survey.bytesOf(other.id) - survey.bytesOf(one.id));
  // Looking for a large tag reads the partition, so a small store is spared that.
  if (largest === undefined || bytes < count * partitionBytesMin) return { bytes, utilization };
  const isDivisible = ports.largeTags.isDivisible(largest, survey.bytesOf(largest.id));
  if (isDivisible === undefined) return { bytes, utilization, largeTag: 'counted' };
  if (isDivisible) return { bytes, utilization };
  return { bytes: bytes - survey.bytesOf(largest.id), utilization, largeTag: 'omitted' };
}

/**
 * Overload can move the leadership from node to node, so each interval counts the busiest of the partition's nodes. A
 * time without samples counts as idle. Without requests, the nodes are busy with work that a split does not spread.
 */
function utilizationOf(
  { id, replicas }: PartitionDescriptor,
  byNode: ReadonlyMap<NodeId, NodeHistory | undefined>,
): number {
  const histories = replicas.flatMap(({ nodeId }) => byNode.get(nodeId) ?? []);
  if (!histories.some(({ partitions }) => partitions.some((load) => load.id === id))) return 0;
  const { intervalMs } = historyLimits;
  const busiest = Array.from({ length: loadSpanMs / intervalMs }, (_, interval) => {
    const ageMs = (interval + 0.5) * intervalMs;
    const covering = histories.map(({ samples }) =>
      samples.find((one) => one.endAgeMs <= ageMs && ageMs < one.startAgeMs),
    );
    return Math.max(0, ...covering.map((sample) => sample?.figures.eventLoopUtilization ?? 0));
  });
  return busiest.reduce((sum, share) => sum + share, 0) / busiest.length;
}

/** The reason to split into `count` partitions, if there is one. A size that is not certain yet is only announced. */
export function reasonToSplit(demand: SplitDemand, count: number): { text: string; isCertain: boolean } | undefined {
  if (demand.utilization >= utilizationMin) {
    const text = `a leader was ${percent(demand.utilization)} busy over the last ${minutesText(loadSpanMs)}`;
    return { text, isCertain: true };
  }
  if (demand.bytes < count * partitionBytesMin) return undefined;
  return { text: `the store holds ${mebibytes(demand.bytes)}`, isCertain: demand.largeTag !== 'counted' };
}

/** For a demand that gives no reason to split. */
export function describeLowDemand({ bytes, largeTag, utilization }: SplitDemand, count: number): string {
  const size = `${mebibytes(bytes)}${largeTag === 'omitted' ? ' apart from one large tag' : ''}`;
  return (
    `no split is needed: the cluster splits into ${count} partitions once it holds ` +
    `${mebibytes(count * partitionBytesMin)} (now ${size}), or once a leader is ${percent(utilizationMin)} busy over ` +
    `${minutesText(loadSpanMs)} (now ${percent(utilization)}); to split anyway, run "flotilla partition count ${count}"`
  );
}

function percent(share: number): string {
  return `${Math.floor(100 * share)}%`;
}

function mebibytes(bytes: number): string {
  return `${Math.floor(bytes / 2 ** 20)} MiB`;
}
