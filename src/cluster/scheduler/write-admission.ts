import type { LimitsConfig } from '../../config/config.ts';

export interface WriteAdmissionOptions {
  readonly limits: Pick<LimitsConfig, 'writesUnderWayMin' | 'writeWaitMs'>;
  /** Monotonic ms. */
  readonly now: () => number;
}

/** Fewer writes say little about the cost of one: a batch of two may have waited for other disk work. */
const sampleWrites = 16;
/** Writes that commit together complete together, so a sample spans all writes in flight, up to this many. */
const sampleRoundMax = 128;
/** The estimate is their median, so a single disk stall has no effect. */
const samplesKept = 9;
/** A single sample may be a stall. With two, the lower one is the median. */
const samplesMin = 2;
/** A flush that takes longer than this fraction of `writeWaitMs` shows by itself that writes will have to wait. */
const longFlushFraction = 1 / 3;
/** A long flush is divided by at least this many writes. With fewer, it says nothing about the cost of one. */
const longFlushWrites = 64;
/** A long flush alone never lowers the limit below this. It may be a stall, in which retries gain nothing. */
const longFlushInFlightMin = 128;

interface FlushSample {
  /** The total duration of its flushes. */
  ms: number;
  /** The values of `#completed` at which the sample starts and ends. */
  readonly completedAtStart: number;
  readonly completedAtEnd: number;
}

/**
 * Measures how many client writes a node's disk can have in flight. The log's disk serves writes in order, so a new one
 * waits for all earlier ones. The limit keeps that wait within `limits.writeWaitMs`, and `WriteQueue` enforces it.
 * (Little's law; like CoDel, RFC 8289, this bounds a queue by its waiting time.)
 *
 * All groups of a node share one disk, and so one limit. The cost of a write is flush time divided by completed writes.
 * It is measured only while writes queue, because the disk is then never idle. Nothing is refused until there is a
 * measurement.
 *
 * Three alternatives were rejected. A fixed limit fits only one kind of disk. A share per partition can starve a
 * partition while the disk is idle. The rate of responses makes a cold process look like a slow disk.
 *
 * A flood on a disk that has just become slow cannot wait for the median. By then the next flush would be so long that
 * leaders would seem stuck and step down. So while a long flush is in flight, its own duration and the latest sample
 * count too.
 *
 * A slow process must not look like a slow disk, but a flush's completion is seen only when the event loop gets to it.
 * A flush is therefore counted only until the start of the turn before the latest one. Had it ended earlier, the latest
 * turn would have seen that.
 */
export class WriteAdmission {
  readonly #options: WriteAdmissionOptions;
  #inFlight = 0;
  #completed = 0;
  /** The start times of the latest event loop turn and the one before it. */
  #turnAt = -Infinity;
  #turnBeforeAt = -Infinity;
  /** Undefined while writes do not queue. */
  #sample: FlushSample | undefined;
  /** Flush time per write in ms, oldest first. */
  readonly #samples: number[] = [];
  #medianMs = 0;
  /** The flush in flight: its start time, and the number of writes in flight then. */
  #flush: { readonly begunAt: number; readonly writes: number } | undefined;

  constructor(options: WriteAdmissionOptions) {
    this.#options = options;
  }

  /** Client writes that were admitted and have no response yet. */
  get inFlight(): number {
    return this.#inFlight;
  }

  /** The limit on writes in flight. Infinity until the disk has been measured or a flush takes long. */
  get inFlightMax(): number {
    const { writesUnderWayMin, writeWaitMs } = this.#options.limits;
    return Math.max(writesUnderWayMin, Math.floor(writeWaitMs / this.#msPerWrite()));
  }

  /**
   * Whether, at its median speed, the disk writes `longFlushInFlightMin` writes in less than a long flush. A long flush
   * on such a disk is presumably a stall. On any other, it predicts the next flush.
   */
  get isDiskQuick(): boolean {
    return !this.#isLong(this.#medianMs * longFlushInFlightMin);
  }

  /** Whether a fast disk is in a long flush. */
  get isStalled(): boolean {
    return this.isDiskQuick && this.#flush !== undefined && this.#isLong(this.#flushMsAtLeast(this.#flush.begunAt));
  }

  /** The disk time that the writes in flight need, at the speed that `reason` states. */
  get waitMs(): number {
    return this.#inFlight * this.#statedMsPerWrite();
  }

  /** Whether the disk can take no further write. */
  get isFull(): boolean {
    return this.#inFlight >= this.inFlightMax;
  }

  /** A client write was admitted, or its wait for a locked key has ended. Call `end` when it completes. */
  begin(): void {
    this.#inFlight += 1;
  }

  reason(): string {
    const ms = this.#statedMsPerWrite();
    // A queued write can time out just after a stall has ended, before the disk was ever measured.
    const pace = ms === 0 ? 'stalled' : `takes ${ms} ms per write`;
    return `${this.#inFlight} writes are waiting for this node's disk, which ${pace}`;
  }

  end(): void {
    this.#inFlight -= 1;
    this.#completed += 1;
  }

  /** An admitted write starts to wait for a locked key, which costs the disk nothing. */
  suspend(): void {
    this.#inFlight -= 1;
  }

  /** Called at the start of each event loop turn. */
  turn(): void {
    this.#turnBeforeAt = this.#turnAt;
    this.#turnAt = this.#options.now();
  }

  /** Called when a log batch starts. Returns the function to call once it is durable. */
  flushBegun(): () => void {
    const flush = { begunAt: this.#options.now(), writes: this.#inFlight };
    this.#flush = flush;
    const isQueue = this.#inFlight >= sampleWrites;
    if (!isQueue) this.#sample = undefined;
    return () => {
      this.#flush = undefined;
      if (!isQueue) return;
      // A sample starts at the end of a flush, because the writes that it made durable complete afterwards.
      if (this.#sample === undefined) return this.#beginSample();
      this.#sample.ms += this.#flushMsAtLeast(flush.begunAt);
      this.#maybeEndSample(this.#sample);
    };
  }

  /** A lower bound on the duration of a flush, in ms. */
  #flushMsAtLeast(begunAt: number): number {
    return Math.max(0, this.#turnBeforeAt - begunAt);
  }

  #isLong(ms: number): boolean {
    return ms > this.#options.limits.writeWaitMs * longFlushFraction;
  }

  /** A refusal's detail and its `Retry-After` both use this rounded figure, so that they agree. */
  #statedMsPerWrite(): number {
    return Number(this.#msPerWrite().toPrecision(2));
  }

  #msPerWrite(): number {
    if (this.#flush === undefined) return this.#medianMs;
    const { begunAt, writes } = this.#flush;
    const flushMs = this.#flushMsAtLeast(begunAt);
    const { writeWaitMs } = this.#options.limits;
    if (!this.#isLong(flushMs)) return this.#medianMs;
    const fromThisFlush = Math.min(flushMs / Math.max(writes, longFlushWrites), writeWaitMs / longFlushInFlightMin);
    return Math.max(this.#medianMs, fromThisFlush, this.#samples.at(-1) ?? 0);
  }

  #beginSample(): void {
    const writes = Math.max(sampleWrites, Math.min(this.#inFlight, sampleRoundMax));
    this.#sample = { ms: 0, completedAtStart: this.#completed, completedAtEnd: this.#completed + writes };
  }

  #maybeEndSample({ ms, completedAtStart, completedAtEnd }: FlushSample): void {
    if (this.#completed < completedAtEnd) return;
    this.#beginSample();
    this.#samples.push(ms / (this.#completed - completedAtStart));
    if (this.#samples.length > samplesKept) this.#samples.shift();
    if (this.#samples.length < samplesMin) return;
    this.#medianMs = this.#samples.toSorted((one, other) => one - other)[(this.#samples.length - 1) >> 1] ?? 0;
  }
}
