/**
 * Decides when work starts on a node, so that one heavy caller can neither delay the others much nor cause an election.
 * Work waits at four points, each for one resource:
 *
 * - `requests`: a client's request, for time in the event loop
 * - `ranges`: a read from storage, for a pool thread
 * - `forwards`: a large write, for the link to its leader
 * - `writes`: a write at its leader, for the disks and the links
 *
 * Raft messages, renewals of leases, health checks and the steps that unlock keys pass none of them. Safety: the
 * scheduler changes only timing. A step that it delays is like one that the network delayed, and one that it refuses
 * has had no effect.
 */
import type { Clock } from '../../base/clock.ts';
import { defaults, type Config } from '../../config/config.ts';
import { ForwardQueue } from './forward-queue.ts';
import { LoopLag } from './loop-lag.ts';
import { Pace } from './pace.ts';
import { RangeQueue } from './range-queue.ts';
import { RequestQueue } from './request-queue.ts';
import type { QueueReadings } from './step-queue.ts';
import type { WriteAdmission } from './write-admission.ts';
import { WriteQueue } from './write-queue.ts';

export interface SchedulerOptions {
  readonly config: Pick<Config, 'limits' | 'raft' | 'storage'>;
  readonly clock: Clock;
  /** Runs its callback once, after pending I/O has been processed. */
  readonly schedule: (turn: () => void) => void;
  /** The size of the thread pool. */
  readonly threads: number;
  readonly admission: WriteAdmission;
  /** See `Storage.pendingBytes`. */
  readonly pendingBytes: () => number;
  /** See `cluster/map/distance.ts`. */
  readonly farthestMs: () => number;
  /** Asks for a call of `turnWrites` just before the replicas next run, so that they propose its writes at once. */
  readonly wakeWrites: () => void;
}

export type SchedulerReadings = Readonly<
  Record<'requests' | 'range_requests' | 'range_reads' | 'forwards' | 'writes', QueueReadings>
>;

/** Above this share of `storage.pendingBytesMax`, only light writes start. */
const laggingShare = 0.75;
/** While connections wait to be accepted, heavy steps get a turn this often. */
const acceptingMsMax = 100;

export class Scheduler {
  readonly requests: RequestQueue;
  readonly ranges: RangeQueue;
  readonly forwards: ForwardQueue;
  readonly writes: WriteQueue;
  readonly #schedule: SchedulerOptions['schedule'];
  readonly #lag: LoopLag | undefined;
  readonly #clock: Clock;
  readonly #pace: Pace;
  #isScheduled = false;
  #hasAccepted = false;
  #fullTurnAt = -Infinity;

  constructor(options: SchedulerOptions) {
    const { config, clock, threads, admission, pendingBytes, farthestMs, wakeWrites } = options;
    const { limits, raft, storage } = config;
    const wake = (): void => this.#wake();
    const readsMax = raft.rangeReadsMax === defaults.raft.rangeReadsMax ? undefined : raft.rangeReadsMax;
    const isStateLagging = (): boolean => pendingBytes() > laggingShare * storage.pendingBytesMax;
    this.#schedule = options.schedule;
    this.#clock = clock;
    this.#lag = limits.loopLagMsMax === defaults.limits.loopLagMsMax ? undefined : new LoopLag(clock);
    const pace = new Pace({ clock, schedule: options.schedule });
    this.#pace = pace;
    this.ranges = new RangeQueue({ clock, pace, threads, readsMax, wake, onProgress: () => this.requests.readEnded() });
    this.requests = new RequestQueue({
      clock,
      pace,
      limits,
      lag: this.#lag,
      reads: this.ranges,
      wake,
    });
    this.forwards = new ForwardQueue({ clock, pace, farthestMs });
    this.writes = new WriteQueue({ clock, pace, limits, admission, isStateLagging, farthestMs, wake: wakeWrites });
  }

  /**
   * Call it for each new connection. Node accepts only one per turn, so a light caller's would wait for seconds after
   * those of a flood. Turns that start no heavy step are short, and soon empty the listener's queue.
   */
  accepted(): void {
    this.#hasAccepted = true;
    this.#wake();
  }

  /** Call it before the replicas run, and at least once per tick. */
  turnWrites(): void {
    this.#pace.advance();
    this.forwards.turn();
    this.writes.turn();
  }

  readings(): SchedulerReadings {
    return {
      ...this.requests.readings(),
      range_reads: this.ranges.readings(),
      forwards: this.forwards.readings(),
      writes: this.writes.readings(),
    };
  }

  /** Refuses the waiting writes. Requests and reads still start, and then learn that the node has stopped. */
  stop(): void {
    this.#lag?.close();
    this.writes.stop();
  }

  #wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#schedule(this.#turn);
  }

  readonly #turn = (): void => {
    this.#isScheduled = false;
    const nowMs = this.#clock.monotonicMs();
    const isShort = this.#hasAccepted && nowMs < this.#fullTurnAt + acceptingMsMax;
    this.#hasAccepted = false;
    this.requests.turn(isShort);
    this.ranges.turn(isShort);
    if (isShort) this.#wake();
    else this.#fullTurnAt = this.#clock.monotonicMs();
  };
}
