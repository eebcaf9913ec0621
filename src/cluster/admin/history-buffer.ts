/**
 * The last half hour of this node's activity, kept in memory. A sample reads a few counters and involves no peer, disk
 * or Raft group, so it works in any outage and wakes no quiesced partition. `history.ts` merges those of all nodes.
 */
import { historyLimits } from '../../api/limits.ts';
import type { Clock } from '../../base/clock.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { EventLog } from './event-log.ts';
import { rounded, type NodeHistory, type NodeSample, type PartitionLoad } from './history.ts';
import { coresBetween, type CpuTimes } from './idle-cores.ts';
import type { Histogram } from './node-stats.ts';

/** All but `memoryBytes` and `cpu` count from the start of the process. */
export interface Activity {
  readonly operations: number;
  readonly errors: number;
  readonly requestSeconds: Histogram;
  readonly fsyncSeconds: Histogram;
  readonly eventLoopBusyMs: number;
  readonly memoryBytes: number;
  /** Only a server on Linux reports it. */
  readonly cpu?: CpuTimes | undefined;
}

/** The operations that have reached a partition on this node since it started. */
export interface PartitionCounts {
  readonly partition: PartitionId;
  readonly reads: number;
  readonly writes: number;
}

export interface HistoryBufferPorts {
  readonly clock: Clock;
  readonly events: Pick<EventLog, 'lostSince'>;
  /** Undefined early in the start. */
  readonly activity: () => Activity | undefined;
  /** Returns a copy. */
  readonly partitionCounts: () => readonly PartitionCounts[];
}

/** `atMs`, `startMs` and `endMs` are monotonic. */
interface Reading {
  readonly atMs: number;
  readonly wallMs: number;
  readonly activity: Activity;
  readonly partitions: readonly PartitionCounts[];
}

interface BufferedSample extends Pick<NodeSample, 'figures' | 'lostPeers'> {
  readonly startMs: number;
  readonly endMs: number;
}

const { intervalMs, spanMs, loadSpanMs } = historyLimits;
/** One more than the span holds, because another node's intervals may be shifted against these. */
const samplesMax = spanMs / intervalMs + 1;
const readingsMax = loadSpanMs / intervalMs + 1;

export class HistoryBuffer {
  readonly #ports: HistoryBufferPorts;
  /** Both oldest first. Only the few readings grow with the number of partitions. */
  readonly #samples: BufferedSample[] = [];
  readonly #readings: Reading[] = [];
  #cancel: () => void = () => undefined;

  constructor(ports: HistoryBufferPorts) {
    this.#ports = ports;
    this.#tick();
  }

  stop(): void {
    this.#cancel();
  }

  /** The samples that reach into the last `lastMs`, including the unfinished one. */
  recent(lastMs: number): NodeHistory {
    const nowMs = this.#ports.clock.monotonicMs();
    const samples = [...this.#samples, ...this.#sampleUntil(nowMs, this.#ports.activity())]
      .filter(({ endMs }) => nowMs - endMs <= lastMs)
      .map(({ startMs, endMs, ...sample }) => ({ startAgeMs: nowMs - startMs, endAgeMs: nowMs - endMs, ...sample }));
    return { samples, partitions: this.#load() };
  }

  #tick(): void {
    const { clock, partitionCounts } = this.#ports;
    const [atMs, wallMs, activity] = [clock.monotonicMs(), clock.wallMs(), this.#ports.activity()];
    if (activity !== undefined) {
      if (this.#samples.push(...this.#sampleUntil(atMs, activity)) > samplesMax) this.#samples.shift();
      const reading = { atMs, wallMs, activity, partitions: partitionCounts() };
      if (this.#readings.push(reading) > readingsMax) this.#readings.shift();
    }
    // Nodes whose clocks agree sample at the same moments. Rounding keeps an early timer from firing twice.
    const nextMs = (Math.round(wallMs / intervalMs) + 1) * intervalMs;
    this.#cancel = clock.after(nextMs - wallMs, () => this.#tick());
  }

  /** The sample since the latest reading. Empty if there is none. */
  #sampleUntil(endMs: number, after: Activity | undefined): BufferedSample[] {
    const reading = this.#readings.at(-1);
    if (reading === undefined || after === undefined || endMs <= reading.atMs) return [];
    const { atMs: startMs, wallMs, activity: before } = reading;
    const cpu = before.cpu && after.cpu && coresBetween(before.cpu, after.cpu, endMs - startMs);
    const figures = {
      operationsPerSecond: perSecond(after.operations - before.operations, endMs - startMs),
      errorsPerSecond: perSecond(after.errors - before.errors, endMs - startMs),
      memoryBytes: after.memoryBytes,
      requestP99Ms: p99Ms(before.requestSeconds, after.requestSeconds),
      fsyncP99Ms: p99Ms(before.fsyncSeconds, after.fsyncSeconds),
      eventLoopUtilization: rounded(Math.min(1, (after.eventLoopBusyMs - before.eventLoopBusyMs) / (endMs - startMs))),
      cores: cpu && rounded(cpu.cores),
      idleCores: cpu && rounded(cpu.idleCores),
    };
    return [{ startMs, endMs, figures, lostPeers: this.#ports.events.lostSince(wallMs) }];
  }

  /** Omits idle partitions. */
  #load(): PartitionLoad[] {
    const [first, last] = [this.#readings[0], this.#readings.at(-1)];
    if (first === undefined || last === undefined || first === last) return [];
    const earlier = new Map(first.partitions.map((counts) => [counts.partition, counts]));
    return last.partitions.flatMap(({ partition: id, reads, writes }) => {
      const readsPerSecond = perSecond(reads - (earlier.get(id)?.reads ?? 0), last.atMs - first.atMs);
      const writesPerSecond = perSecond(writes - (earlier.get(id)?.writes ?? 0), last.atMs - first.atMs);
      return readsPerSecond + writesPerSecond > 0 ? [{ id, readsPerSecond, writesPerSecond }] : [];
    });
  }
}

function perSecond(count: number, ms: number): number {
  return rounded((1000 * count) / ms);
}

/** Interpolates within a bucket, as Prometheus's `histogram_quantile` does. Undefined if nothing was observed. */
function p99Ms(before: Histogram, { bounds, counts: after }: Histogram): number | undefined {
  const counts = after.map((count, index) => count - (before.counts[index] ?? 0));
  let rank = 0.99 * counts.reduce((total, count) => total + count, 0);
  for (const [index, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const lower = bounds[index - 1] ?? 0;
      return rounded(1000 * (lower + ((bounds[index] ?? lower) - lower) * (rank / count)));
    }
    rank -= count;
  }
  return undefined;
}
