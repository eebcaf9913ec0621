/** The queued reads, writes or transactions of one partition. Its limits isolate a stalled partition from others. */
import { performance } from 'node:perf_hooks';
import { setImmediate, setTimeout } from '../../base/real-timers.ts';
import { moreInformative, type Refusal } from '../calls/responses.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { Latency } from '../calls/latency.ts';
import { clientLimits } from '../limits.ts';
import { isDecided, transientRefusalOf } from '../calls/outcome.ts';
import type { Burst, Pending, QueueProgress } from './pending.ts';

export class CallLane implements QueueProgress {
  /** Undefined for the lane of calls that wait for the partition map and a session. */
  readonly partition: number | undefined;
  /** Lanes of the same kind may share a request. */
  readonly kind: number;
  readonly requestsMax: number;
  /** Calls that a shared request did not settle. Each continues in a request of its own. */
  readonly retries = new PendingCallQueue();
  readonly waiting = new PendingCallQueue();
  readonly latency = new Latency();
  requestsInFlight = 0;
  /** The calls in shared requests, each counted by its `weight`. */
  callsInFlight = 0;
  /** The limit of `callsInFlight`. */
  window: number = clientLimits.laneWindowMin;
  succeededAtMs = -Infinity;
  recentRefusal: Refusal | undefined;
  #isWatching = false;

  constructor(partition: number | undefined, kind: number, requestsMax: number = clientLimits.laneRequestsMax) {
    this.partition = partition;
    this.kind = kind;
    this.requestsMax = requestsMax;
  }

  add(call: Pending, burst: Burst): void {
    call.waitIn(this, burst);
    this.waiting.push(call);
    if (call.limits.defaultTimeout === true && !this.#isWatching) this.#watchDeadlines(call.limits.timeoutMs);
  }

  succeeded(): void {
    this.succeededAtMs = performance.now();
    this.recentRefusal = undefined;
  }

  /**
   * Slow start, as in TCP. Calls that a node cannot serve soon wait here, where the default timeout is extended, and
   * not at the node, where their request would time out.
   */
  adaptWindow(calls: number, wasQuick: boolean): void {
    this.window = Math.max(clientLimits.laneWindowMin, this.window + (wasQuick ? calls : -Math.ceil(calls / 2)));
  }

  failed(error: unknown): void {
    if (!(error instanceof FlotillaError)) return;
    if (isDecided(error.code)) return this.succeeded();
    const refusal = transientRefusalOf(error);
    if (refusal !== undefined) this.recentRefusal = moreInformative(this.recentRefusal, refusal);
  }

  /**
   * Calls with the default timeout expire in queue order, so one timer serves them all. A timer per call would fire
   * again after every extension, and in a large burst leave no time to send. The timer need not keep the process alive,
   * because calls wait only behind requests in flight.
   */
  #watchDeadlines(inMs: number): void {
    this.#isWatching = true;
    const check = (): void => {
      this.#isWatching = false;
      for (const call of this.waiting) {
        const leftMs = call.limits.defaultTimeout === true ? call.checkDeadline() : 0;
        if (leftMs > 0) return this.#watchDeadlines(leftMs);
      }
    };
    // Responses that have arrived are read first: this process may be the one that was slow.
    setTimeout(() => setImmediate(check), inMs).unref();
  }
}

/** First in, first out. Skips calls that ended while they waited. */
class PendingCallQueue {
  #calls: Pending[] = [];
  #next = 0;

  push(call: Pending): void {
    this.#calls.push(call);
  }

  *[Symbol.iterator](): Generator<Pending> {
    for (let i = this.#next; i < this.#calls.length; i += 1) {
      const call = this.#calls[i] as Pending;
      if (!call.isOver) yield call;
    }
  }

  peek(): Pending | undefined {
    while (this.#calls[this.#next]?.isOver === true) this.#next += 1;
    if (this.#next > 0 && this.#next * 2 >= this.#calls.length) {
      this.#calls = this.#calls.slice(this.#next);
      this.#next = 0;
    }
    return this.#calls[this.#next];
  }

  shift(): Pending | undefined {
    const call = this.peek();
    if (call !== undefined) this.#next += 1;
    return call;
  }
}
