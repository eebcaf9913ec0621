/** The peer call that fetches a node's recent samples, and how those of all nodes are merged. */
import * as v from 'valibot';
import { historyLimits } from '../../api/limits.ts';
import type { OutgoingBody, ResponseBody } from '../../api/schemas.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Schema } from '../../network/rpc/rpc.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';

export type ClusterHistory = OutgoingBody<'clusterHistory'>;
export type Figures = ClusterHistory['samples'][number]['total'];
export type PartitionLoad = ResponseBody<'clusterHistory'>['partitions'][number];

const amountSchema = v.pipe(field.amount, v.ltValue(2 ** 53));

/** Its times are relative to the response, so the nodes' clocks need not agree. */
const sampleSchema = v.object({
  startAgeMs: amountSchema,
  endAgeMs: amountSchema,
  figures: v.object({
    operationsPerSecond: amountSchema,
    errorsPerSecond: amountSchema,
    memoryBytes: field.count,
    requestP99Ms: field.lenient(amountSchema),
    fsyncP99Ms: field.lenient(amountSchema),
    eventLoopUtilization: field.lenient(amountSchema),
    cores: field.lenient(amountSchema),
    idleCores: field.lenient(amountSchema),
  }),
  /** The peers that the node had lost at any time during the sample. */
  lostPeers: field.nodeIds,
});
export type NodeSample = Infer<typeof sampleSchema>;

const loadSchema: Schema<PartitionLoad> = v.object({
  id: field.partitionId,
  readsPerSecond: amountSchema,
  writesPerSecond: amountSchema,
});

const historySchema = v.object({
  /** Oldest first, without gaps, and up to the present. */
  samples: field.validItems(sampleSchema),
  partitions: field.validItems(loadSchema),
});
export type NodeHistory = Infer<typeof historySchema>;

/** A node that measures nothing responds with null. */
export const historyRpc = defineRpc({
  name: 'monitor.history',
  request: v.object({ lastMs: field.count }),
  response: v.nullable(historySchema),
});

export interface HistoryReport {
  readonly id: NodeId;
  readonly history: NodeHistory | undefined;
  /** When the response arrived, on the wall clock of the node that merges. */
  readonly receivedAtMs: number;
}

/**
 * Lists the complete intervals of the `lastMs` before `nowMs`. They end at multiples of their length, so successive
 * responses agree on them. Each takes from every node the sample that covers its middle.
 */
export function mergeHistories(reports: readonly HistoryReport[], nowMs: number, lastMs: number): ClusterHistory {
  const { intervalMs } = historyLimits;
  const count = Math.ceil(lastMs / intervalMs);
  const samples = Array.from({ length: count }, (_, index) => {
    return mergeInterval(reports, (Math.floor(nowMs / intervalMs) - count + 1 + index) * intervalMs);
  });
  return {
    intervalMs,
    samples: samples.flat(),
    partitions: mergeLoad(reports.flatMap(({ history }) => history?.partitions ?? [])),
    missing: reports.filter(({ history }) => history === undefined).map(({ id }) => id),
  };
}

/** Empty if no node has a sample of the interval. */
function mergeInterval(reports: readonly HistoryReport[], endMs: number): ClusterHistory['samples'] {
  const found = reports.flatMap(({ id, history, receivedAtMs }) => {
    const ageMs = receivedAtMs - endMs + historyLimits.intervalMs / 2;
    const sample = history?.samples.find(({ endAgeMs }) => endAgeMs <= ageMs);
    return sample !== undefined && sample.startAgeMs >= ageMs ? [{ id, ...sample }] : [];
  });
  if (found.length === 0) return [];
  const nodes = found.map(({ id, figures }) => ({ id, ...figures }));
  return [{ at: new Date(endMs).toISOString(), total: totalOf(nodes), nodes, unreachable: unreachableOf(found) }];
}

function totalOf(nodes: readonly Figures[]): Figures {
  const all = (name: keyof Figures): number[] => nodes.flatMap((node) => node[name] ?? []);
  const sum = (name: keyof Figures): number => rounded(all(name).reduce((total, value) => total + value, 0));
  const highest = (name: keyof Figures): number | undefined => (all(name).length ? Math.max(...all(name)) : undefined);
  return {
    operationsPerSecond: sum('operationsPerSecond'),
    errorsPerSecond: sum('errorsPerSecond'),
    memoryBytes: sum('memoryBytes'),
    requestP99Ms: highest('requestP99Ms'),
    fsyncP99Ms: highest('fsyncP99Ms'),
    eventLoopUtilization: highest('eventLoopUtilization'),
  };
}

/**
 * An isolated node has lost all its peers. A node that was running, and so has a sample, therefore counts as
 * unreachable only if most of the others had lost it.
 */
function unreachableOf(samples: readonly (NodeSample & { readonly id: NodeId })[]): NodeId[] {
  const votes = new Map<NodeId, number>();
  for (const peer of samples.flatMap(({ lostPeers }) => lostPeers)) votes.set(peer, (votes.get(peer) ?? 0) + 1);
  const hasSample = (peer: NodeId): boolean => samples.some(({ id }) => id === peer);
  return [...votes].flatMap(([peer, count]) => (!hasSample(peer) || 2 * count >= samples.length ? [peer] : [])).sort();
}

/** Several nodes serve a partition if its leader has changed, or if it gets stale reads. */
function mergeLoad(loads: readonly PartitionLoad[]): PartitionLoad[] {
  const merged = new Map<number, PartitionLoad>();
  for (const { id, readsPerSecond, writesPerSecond } of loads) {
    merged.set(id, {
      id,
      readsPerSecond: rounded(readsPerSecond + (merged.get(id)?.readsPerSecond ?? 0)),
      writesPerSecond: rounded(writesPerSecond + (merged.get(id)?.writesPerSecond ?? 0)),
    });
  }
  const total = (load: PartitionLoad): number => load.readsPerSecond + load.writesPerSecond;
  return [...merged.values()].sort((a, b) => total(b) - total(a) || a.id - b.id);
}

/** Two decimals keep a response short. */
export function rounded(value: number): number {
  return Math.round(100 * value) / 100;
}
