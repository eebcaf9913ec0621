/** The history buffer of one node on a manual clock, and how the histories of several are merged. */
import { describe, expect, test } from 'vitest';
import { historyLimits } from '../../../src/api/limits.ts';
import { HistoryBuffer, type PartitionCounts } from '../../../src/cluster/admin/history-buffer.ts';
import { historyRpc, mergeHistories, type HistoryReport } from '../../../src/cluster/admin/history.ts';
import type { CpuTimes } from '../../../src/cluster/admin/idle-cores.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as [NodeId, NodeId, NodeId];
const { spanMs } = historyLimits;

/** A node that starts at `nowMs` of true time. Its wall clock is `aheadMs` ahead. */
class SampledNode {
  operations = 0;
  latencies = [0, 0, 0];
  partitions: PartitionCounts[] = [];
  busyMs = 0;
  cpu: CpuTimes | undefined;
  lost: NodeId[] = [];
  timer: { readonly atMs: number; readonly callback: () => void } | undefined;
  nowMs: number;
  readonly buffer: HistoryBuffer;

  constructor(nowMs = 0, aheadMs = 0) {
    this.nowMs = nowMs;
    const histogram = (counts: number[]) => ({ bounds: [0.001, 0.011], counts });
    this.buffer = new HistoryBuffer({
      clock: {
        monotonicMs: () => this.nowMs,
        wallMs: () => this.nowMs + aheadMs,
        after: (delayMs, callback) => {
          this.timer = { atMs: this.nowMs + delayMs, callback };
          return () => (this.timer = undefined);
        },
      },
      events: { lostSince: () => this.lost },
      activity: () => ({
        operations: this.operations,
        errors: 0,
        requestSeconds: histogram(this.latencies),
        fsyncSeconds: histogram([0, 0, 0]),
        eventLoopBusyMs: this.busyMs,
        memoryBytes: 1,
        cpu: this.cpu,
      }),
      partitionCounts: () => this.partitions,
    });
  }

  runUntil(endMs: number): this {
    while (this.timer !== undefined && this.timer.atMs <= endMs) {
      this.nowMs = this.timer.atMs;
      this.timer.callback();
    }
    this.nowMs = endMs;
    return this;
  }
}

function merge(nodes: (SampledNode | undefined)[], nowMs: number, lastMs: number = spanMs) {
  const reports = nodes.map((node, index): HistoryReport => {
    const sent = node?.runUntil(nowMs).buffer.recent(spanMs) ?? null;
    const history = historyRpc.decodeResponse(JSON.parse(JSON.stringify(sent)), { lastMs }) ?? undefined;
    return { id: `n${index + 1}` as NodeId, history, receivedAtMs: nowMs };
  });
  return mergeHistories(reports, nowMs, lastMs);
}

describe('one node', () => {
  test('reports the rate and percentile of each interval, and no percentile for an idle one', () => {
    const node = new SampledNode();
    [node.operations, node.latencies] = [500, [0, 0, 500]];
    node.runUntil(5000);
    [node.operations, node.latencies] = [600, [98, 2, 500]];
    const totals = merge([node], 16_000).samples.map(({ total }) => [total.operationsPerSecond, total.requestP99Ms]);
    expect(totals).toEqual([
      [100, 11],
      [20, 6],
      [0, undefined],
    ]);
  });

  test('keeps half an hour and no more, and stops its timer', () => {
    const node = new SampledNode().runUntil(3 * spanMs + 1);
    expect(node.buffer.recent(Infinity).samples).toHaveLength(362);
    expect(merge([node], node.nowMs).samples).toHaveLength(360);
    expect(merge([node], node.nowMs, 12_000).samples).toHaveLength(3);
    node.buffer.stop();
    expect(node.timer).toBeUndefined();
  });
});

describe('the merged history', () => {
  test('has the utilization of each event loop, and the highest as the total', () => {
    const nodes = [1000, 4500].map((busyMs) => Object.assign(new SampledNode(), { busyMs }));
    const shares = merge(nodes, 11_000).samples.map(({ nodes, total }) =>
      [...nodes, total].map(({ eventLoopUtilization }) => eventLoopUtilization),
    );
    expect(shares).toEqual([
      [0.2, 0.9, 0.9],
      [0, 0, 0],
    ]);
  });

  test('has the idle cores of the nodes that report them, and no total, because nodes share hosts', () => {
    const node = Object.assign(new SampledNode(), { cpu: { cores: 8, idleMs: 1000, quotas: [] } }).runUntil(5000);
    node.cpu = { cores: 8, idleMs: 33_500, quotas: [] };
    const { nodes, total } = merge([node, new SampledNode()], 11_000).samples[1]!;
    expect([...nodes, total as (typeof nodes)[0]].map(({ cores, idleCores }) => [cores, idleCores])).toEqual([
      [8, 6.5],
      [undefined, undefined],
      [undefined, undefined],
    ]);
  });

  test.each([-3_600_000, -2500, -1, 1700, 2500, 86_400_000])('has no gap if a clock is %i ms ahead', (aheadMs) => {
    const nodes = [new SampledNode(), new SampledNode(0, aheadMs)];
    for (const node of nodes) node.runUntil(32_400).operations = 1000;
    const { samples } = merge(nodes, 60_001);
    expect(samples.map((sample) => sample.nodes.length)).toEqual(Array<number>(12).fill(2));
    const busy = samples.filter((sample) => sample.nodes[1]!.operationsPerSecond > 0);
    expect(busy).toHaveLength(1);
    expect(Math.abs(Date.parse(busy[0]!.at) - 35_000)).toBeLessThanOrEqual(5000);
  });

  test('shows the outage of a node that has restarted, and names a node without history', () => {
    const survivor = new SampledNode().runUntil(5000);
    survivor.lost = [n2];
    survivor.runUntil(10_000).lost = [];
    const { samples, missing } = merge([survivor, new SampledNode(10_000), undefined], 15_000);
    expect(samples.map(({ nodes }) => nodes.map(({ id }) => id))).toEqual([[n1], [n1], [n1, n2]]);
    expect(samples.map(({ unreachable }) => unreachable)).toEqual([[], [n2], []]);
    expect(missing).toEqual([n3]);
  });

  test('blames an isolated node, not the peers that it lost', () => {
    const nodes = [[n3], [n3], [n1, n2]].map((lost) => Object.assign(new SampledNode(), { lost }));
    expect(merge(nodes, 5000).samples[0]?.unreachable).toEqual([n3]);
  });

  test('sums the load of the last 15 seconds, busiest partition first', () => {
    const counts = (partition: number, reads: number, writes: number) => {
      return { partition: partition as PartitionId, reads, writes };
    };
    const nodes = [new SampledNode(), new SampledNode()] as const;
    nodes[0].partitions = [counts(1, 900, 900), counts(2, 30, 0)];
    nodes[0].runUntil(20_000).partitions = [counts(1, 900, 900), counts(2, 45, 0), counts(3, 30, 15)];
    nodes[1].runUntil(20_000).partitions = [counts(3, 30, 0)];
    expect(merge([...nodes], 26_000).partitions).toEqual([
      { id: 3, readsPerSecond: 4, writesPerSecond: 1 },
      { id: 2, readsPerSecond: 1, writesPerSecond: 0 },
    ]);
    expect(merge([...nodes], 40_000).partitions).toEqual([]);
  });
});

test('malformed samples and loads of a peer are skipped', () => {
  const figures = { operationsPerSecond: 1, errorsPerSecond: 0, memoryBytes: 1 };
  const good = { startAgeMs: 2, endAgeMs: 1, figures, lostPeers: [] };
  const samples = [null, { ...good, lostPeers: ['<b>'] }, { ...good, figures: { ...figures, errorsPerSecond: NaN } }];
  const sent = { samples: [...samples, good], partitions: [{ id: 1, readsPerSecond: -1, writesPerSecond: 0 }] };
  expect(historyRpc.decodeResponse(sent, { lastMs: 1 })).toEqual({ samples: [good], partitions: [] });
});
