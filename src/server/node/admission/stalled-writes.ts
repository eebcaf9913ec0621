/** Queues client writes while the log's disk stalls briefly. Writes to a disk that is slow are refused instead. */
import type { LimitsConfig } from '../../../config/config.ts';
import { longFlushInFlightMin, type WriteAdmission } from './write-admission.ts';

/** Exactly one of `start` and `refuse` is called, once. */
export interface StalledWrite {
  readonly bytes: number;
  /** Monotonic ms. */
  readonly deadlineAt: number;
  /** The write was admitted by `WriteAdmission.begin`. */
  readonly start: () => void;
  /** The write had no effect. */
  readonly refuse: (reason: string) => void;
}

export interface StalledWritesOptions {
  readonly admission: Pick<
    WriteAdmission,
    'begin' | 'isDiskQuick' | 'isStalled' | 'reason' | 'inFlight' | 'inFlightMax'
  >;
  readonly limits: Pick<LimitsConfig, 'stallWaitMs' | 'stalledBytesMax'>;
  /** Monotonic ms. */
  readonly now: () => number;
}

interface Waiting {
  readonly write: StalledWrite;
  /** When the write is refused if it is still waiting. */
  readonly refusedAt: number;
}

/** The memory of a request apart from its body: connection state, closures and headers. */
const bytesPerWrite = 1024;

/**
 * During a long log flush, `WriteAdmission` admits only 128 writes. If the disk has just become slow, more would make
 * the next flush so long that leaders would seem stuck. But most long flushes are stalls of a few hundred ms, and
 * refusing writes then only causes retries. So writes that arrive in a stall wait in a queue before the log:
 *
 * - The queue makes no flush larger. It admits writes only while fewer than 128 are in flight, which a fast disk writes
 *   in a few ms.
 * - Order is kept. While the queue is not empty, new writes join it.
 * - If the disk turns out to be slow, the writes that exceed the admission limit are refused, newest first.
 */
export class StalledWrites {
  readonly #options: StalledWritesOptions;
  /** In order of arrival. */
  readonly #queue: Waiting[] = [];
  #bytes = 0;

  constructor(options: StalledWritesOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#queue.length;
  }

  /** Whether a write that arrived now could be queued. */
  get isOpen(): boolean {
    const { admission, limits } = this.#options;
    return (this.size > 0 ? admission.isDiskQuick : admission.isStalled) && this.#bytes < limits.stalledBytesMax;
  }

  /** Queues or refuses the write. During a stall, it is refused if its deadline is within `stallWaitMs`. */
  add(write: StalledWrite): void {
    const { admission, limits, now } = this.#options;
    const refusedAt = now() + limits.stallWaitMs;
    // Once the stall ends, the queue drains within milliseconds.
    const canWait = write.deadlineAt > refusedAt || !admission.isStalled;
    if (!this.isOpen || !canWait) return write.refuse(admission.reason());
    this.#queue.push({ write, refusedAt });
    this.#bytes += write.bytes + bytesPerWrite;
  }

  /** Called at the start of each turn. Admits the writes that fit, and refuses those that will not in time. */
  turn(): void {
    if (this.size === 0) return;
    const { admission, now } = this.#options;
    while (this.size > 0 && admission.inFlight < longFlushInFlightMin && admission.begin() === undefined) {
      this.#dequeued(this.#queue.shift())?.start();
    }
    const capacity = admission.isDiskQuick ? Infinity : Math.max(0, admission.inFlightMax - admission.inFlight);
    while (this.size > capacity) this.#dequeued(this.#queue.pop())?.refuse(admission.reason());
    const at = now();
    while ((this.#queue[0]?.refusedAt ?? Infinity) <= at)
      this.#dequeued(this.#queue.shift())?.refuse(admission.reason());
  }

  stop(): void {
    while (this.size > 0) this.#dequeued(this.#queue.shift())?.refuse('the node stopped before the write started');
  }

  #dequeued(waiting: Waiting | undefined): StalledWrite | undefined {
    if (waiting !== undefined) this.#bytes -= waiting.write.bytes + bytesPerWrite;
    return waiting?.write;
  }
}
