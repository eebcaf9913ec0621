/** Clients' writes that came while the log's disk stood still for a moment: they wait for it, where those that come to a slow disk are refused. */
import type { LimitsConfig } from '../../../config/config.ts';
import { longFlushUnderWayMin, type WriteAdmission } from './write-admission.ts';

/** Of the two exactly one is called, once. */
export interface StalledWrite {
  readonly bytes: number;
  /** Monotonic, ms. */
  readonly deadlineAt: number;
  /** It was taken on (`WriteAdmission.begin`). */
  readonly start: () => void;
  /** Nothing was done for it. */
  readonly refuse: (reason: string) => void;
}

export interface StalledWritesOptions {
  readonly admission: Pick<
    WriteAdmission,
    'begin' | 'isDiskQuick' | 'isStalled' | 'reason' | 'underWay' | 'underWayMax'
  >;
  readonly limits: Pick<LimitsConfig, 'stallWaitMs' | 'stalledBytesMax'>;
  /** Monotonic, ms. */
  readonly now: () => number;
}

interface Waiting {
  readonly write: StalledWrite;
  /** Unless it was taken on by then. */
  readonly refusedAt: number;
}

/** What the node keeps for a request beside its body: its connection's state, closures, headers. */
const bytesPerWrite = 1024;

/**
 * While a flush of the log lasts, a node takes on no more than 128 writes (`WriteAdmission`): on a disk that just became slow, more would make
 * the next flush so long that leaders seem to be stuck. Most such flushes are stalls, though, of a tenth of a second or a few: whoever is refused then
 * has to ask again for nothing. So what comes in a stall waits in line, ahead of the log, and is taken on as that has room:
 *
 * - No flush gets larger by it: while somebody waits, no more than 128 writes are under way. A quick disk writes as many in some milliseconds.
 * - Nobody overtakes: as long as there is a line, who comes joins it.
 * - If the disk turns out to be slow, those for whom there is no room are refused, the last first.
 */
export class StalledWrites {
  readonly #options: StalledWritesOptions;
  /** In the order in which they came. */
  readonly #line: Waiting[] = [];
  #bytes = 0;

  constructor(options: StalledWritesOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#line.length;
  }

  /** Whether one that came now might wait. */
  get isOpen(): boolean {
    const { admission, limits } = this.#options;
    return (this.size > 0 ? admission.isDiskQuick : admission.isStalled) && this.#bytes < limits.stalledBytesMax;
  }

  /** Either it waits from now on or it is refused, as is one whose client would not wait out a stall. */
  add(write: StalledWrite): void {
    const { admission, limits, now } = this.#options;
    const refusedAt = now() + limits.stallWaitMs;
    // Once the disk goes on, a line is gone within milliseconds.
    const outwaits = write.deadlineAt > refusedAt || !admission.isStalled;
    if (!this.isOpen || !outwaits) return write.refuse(admission.reason());
    this.#line.push({ write, refusedAt });
    this.#bytes += write.bytes + bytesPerWrite;
  }

  /** A turn of the event loop begins. Takes on those for whom there is room, and refuses those for whom there won't be. */
  turn(): void {
    if (this.size === 0) return;
    const { admission, now } = this.#options;
    while (this.size > 0 && admission.underWay < longFlushUnderWayMin && admission.begin() === undefined) {
      this.#left(this.#line.shift())?.start();
    }
    const room = admission.isDiskQuick ? Infinity : Math.max(0, admission.underWayMax - admission.underWay);
    while (this.size > room) this.#left(this.#line.pop())?.refuse(admission.reason());
    const at = now();
    while ((this.#line[0]?.refusedAt ?? Infinity) <= at) this.#left(this.#line.shift())?.refuse(admission.reason());
  }

  /** Nothing is taken on any more. */
  stop(): void {
    while (this.size > 0) this.#left(this.#line.shift())?.refuse('the node stopped before the write started');
  }

  #left(waiting: Waiting | undefined): StalledWrite | undefined {
    if (waiting !== undefined) this.#bytes -= waiting.write.bytes + bytesPerWrite;
    return waiting?.write;
  }
}
