/** The state of the process. The names without a prefix are those of Prometheus's own client libraries. */
import { Counter, Gauge, Histogram, type Registry } from 'prom-client';
import { droppedLogLines } from '../../base/output.ts';
import { residentBytes } from '../../base/resident-memory.ts';
import { version } from '../../base/version.ts';

export class ProcessMetrics {
  readonly #timer: NodeJS.Timeout;
  readonly #cpu: Counter;
  readonly #memory: Gauge;
  readonly #droppedLines: Counter;

  /** Measures lag as the lateness of a timer. A histogram can be aggregated over nodes and time. */
  constructor(registry: Registry, loopSampleMs: number) {
    const registers = [registry];
    const lag = new Histogram({
      name: 'flotilla_event_loop_lag_seconds',
      help: 'Histogram, seconds: event loop lag, sampled every metrics.loopSampleMs.',
      buckets: [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5],
      registers,
    });
    let dueAt = performance.now() + loopSampleMs;
    this.#timer = setInterval(() => {
      const now = performance.now();
      lag.observe(Math.max(0, now - dueAt) / 1000);
      dueAt = now + loopSampleMs;
    }, loopSampleMs);
    this.#timer.unref();
    this.#cpu = new Counter({
      name: 'process_cpu_seconds_total',
      help: 'Counter, seconds: total user and system CPU time.',
      registers,
    });
    this.#memory = new Gauge({
      name: 'process_resident_memory_bytes',
      help: 'Gauge, bytes: resident memory size.',
      registers,
    });
    this.#droppedLines = new Counter({
      name: 'flotilla_log_lines_dropped_total',
      help: 'Counter, lines: log lines dropped because stderr was full or had failed.',
      registers,
    });
    new Gauge({
      name: 'process_start_time_seconds',
      help: 'Gauge, seconds: process start time since the Unix epoch.',
      registers,
    }).set(performance.timeOrigin / 1000);
    new Gauge({
      name: 'flotilla_build_info',
      help: 'Gauge, always 1: the label is the version of Flotilla that this node runs.',
      labelNames: ['version'],
      registers,
    }).set({ version: version() }, 1);
  }

  take(): void {
    const { user, system } = process.cpuUsage();
    this.#cpu.reset();
    this.#cpu.inc((user + system) / 1e6);
    this.#memory.set(residentBytes());
    this.#droppedLines.reset();
    this.#droppedLines.inc(droppedLogLines());
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
