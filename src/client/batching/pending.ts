/** One call while the batcher holds it: its deadline, its abort signal, and what is known about its outcome. */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { abortedRefusal, onAbort } from '../abort.ts';
import type { Refusal } from '../calls/responses.ts';
import { operationInJson } from '../keys/batch.ts';
import type { CallLimits } from '../calls/caller.ts';
import type { LoopStalls } from '../http/loop-stalls.ts';
import type { KeyOperation } from '../keys/key-operation.ts';
import type { TxnResult } from '../options.ts';
import type { Latency } from '../calls/latency.ts';
import { labelledError, type RetryPolicy } from '../calls/outcome.ts';
import type { WriteSettings } from '../keys/sender.ts';
import type { OperationSuccess } from '../keys/single.ts';
import type { PreparedTransaction } from '../keys/txn.ts';

export type SharedCall = KeyOperation | PreparedTransaction;
export type SharedResult = OperationSuccess | TxnResult;

/** The state of a queue that determines the deadlines and errors of its calls. */
export interface QueueProgress {
  /** When a call from this queue last succeeded. */
  readonly succeededAtMs: number;
  /** Why the calls ahead of this one have failed since then. */
  readonly recentRefusal: Refusal | undefined;
  readonly latency: Latency;
}

/** The calls that are queued between two flushes. None of them can be sent before the last is queued. */
export interface Burst {
  endedAtMs: number;
}

export class Pending {
  readonly operation: SharedCall;
  readonly key: Buffer;
  readonly limits: WriteSettings;
  /** The operation in batch format. Encoded at once, so that a bad argument fails only its own call. */
  readonly json: object;
  /**
   * Safety: this idempotency key is set before the write enters a shared request, and cleared only by a response that
   * rules out any effect. While it is set, every error is `unknown` and every retry uses it. If the application has
   * supplied a key, every attempt uses that one.
   */
  sentAs: string | undefined;
  /** The failure of its attempt in a shared request. */
  earlier: Refusal | undefined;
  /** How much of its lane's window it uses while it is in a shared request. */
  weight = 1;
  readonly #resolve: (result: SharedResult | Promise<SharedResult>) => void;
  readonly #reject: (error: unknown) => void;
  readonly #stalls: LoopStalls;
  readonly #stopListening: (() => void) | undefined;
  #queue: QueueProgress | undefined;
  #burst: Burst | undefined;
  #deadlineAtMs: number;
  /** A call with the default timeout has no timer until it is sent, because its lane watches the deadline. */
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;

  constructor(
    { operation, key, limits, stalls }: Pick<Pending, 'operation' | 'key' | 'limits'> & { readonly stalls: LoopStalls },
    resolve: (result: SharedResult | Promise<SharedResult>) => void,
    reject: (error: unknown) => void,
  ) {
    this.operation = operation;
    this.json = operation.op === 'txn' ? operation.json : operationInJson(operation);
    this.key = key;
    this.limits = limits;
    this.#stalls = stalls;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#deadlineAtMs = limits.deadlineAtMs ?? performance.now() + limits.timeoutMs;
    if (limits.defaultTimeout !== true) this.#startTimer(this.#deadlineAtMs - performance.now());
    const { signal } = limits;
    this.#stopListening = signal && onAbort(signal, () => this.#fail(abortedRefusal(signal)));
  }

  /** How many operations it counts as in a shared request. */
  get size(): number {
    return this.operation.op === 'txn' ? this.operation.keys.length + this.operation.ranges : 1;
  }

  get bytes(): number {
    const { operation, key } = this;
    if (operation.op === 'txn') return operation.body.length;
    return key.length + (operation.op === 'put' ? operation.value.length : 0);
  }

  /** Labels its errors. A write that has not been sent gets a key with which the application can repeat it. */
  get policy(): RetryPolicy {
    if (this.operation.op === 'get') return {};
    const { idempotencyKey } = this.limits;
    if (idempotencyKey !== undefined) return { idempotencyKey, keySupplied: true };
    return { idempotencyKey: this.sentAs ?? randomUUID() };
  }

  /** The call has ended, or was handed to `Caller`. It must not be sent from here any more. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Enters a queue: with its `burst` for the first attempt, and without for a retry. */
  waitIn(queue: QueueProgress, burst?: Burst): void {
    this.#queue = queue;
    this.#burst = burst;
  }

  /** The time by which a node must respond. None with the default timeout, where the attempt's timeout ends first. */
  get respondByMs(): number {
    return this.limits.defaultTimeout === true ? Infinity : this.#deadlineAtMs;
  }

  /** Fails a write that has waited so long that it would end `unknown` if it were sent. Returns whether it did. */
  maybeRefuse(nowMs: number): boolean {
    if (this.operation.op === 'get' || this.#queue === undefined) return false;
    this.#extendDeadline();
    if (this.#deadlineAtMs - nowMs > this.#queue.latency.neededMs(this.limits.timeoutMs)) return false;
    this.#fail(this.#queue.recentRefusal ?? this.#timedOut());
    return true;
  }

  /** Leaves the queue for a shared request. */
  leaveQueue(): void {
    this.#extendDeadline();
    this.#queue = undefined;
    if (this.#timer === undefined) this.#startTimer(this.#deadlineAtMs - performance.now());
  }

  /** Fails the call if its time is up. Returns the time left, in ms. */
  checkDeadline(): number {
    this.#extendDeadline();
    const leftMs = this.#deadlineAtMs - performance.now();
    if (leftMs <= 0) this.#fail(this.earlier ?? this.#queue?.recentRefusal ?? this.#timedOut());
    return leftMs;
  }

  succeed(result: SharedResult): void {
    this.#end();
    this.#resolve(result);
  }

  reject(error: unknown): void {
    this.#end();
    this.#reject(error);
  }

  /** Continues the call in a request of its own, which takes over the deadline, the signal and the outcome. */
  handOver(
    send: (settings: WriteSettings) => Promise<SharedResult>,
    { onNoLeader, onStall }: Pick<CallLimits, 'onNoLeader' | 'onStall'> = this.limits,
  ): Promise<SharedResult> {
    this.#extendDeadline();
    this.#end();
    const recentRefusal = this.#queue?.recentRefusal;
    const { timeoutMs, defaultTimeout, signal, trace, idempotencyKey } = this.limits;
    // The fields are listed, because V8 makes a new shape for each object that extends a leading spread.
    const result = send({
      timeoutMs,
      defaultTimeout,
      signal,
      trace,
      onNoLeader,
      onStall,
      deadlineAtMs: this.#deadlineAtMs,
      idempotencyKey,
      sentAs: this.sentAs,
      earlier: this.earlier ?? (recentRefusal?.code === 'no_leader' ? recentRefusal : undefined),
    });
    this.#resolve(result);
    return result;
  }

  #extendDeadline(): void {
    if (this.limits.defaultTimeout !== true) return;
    this.#deadlineAtMs = this.#stalls.extend(this.#deadlineAtMs, this.limits.timeoutMs);
    if (this.#queue === undefined) return;
    const progressAtMs = Math.max(this.#burst?.endedAtMs ?? -Infinity, this.#queue.succeededAtMs);
    this.#deadlineAtMs = Math.max(this.#deadlineAtMs, progressAtMs + this.limits.timeoutMs);
  }

  #startTimer(ms: number): void {
    this.#timer = setTimeout(Pending.#onTimer, Math.max(1, ms), this);
  }

  static readonly #onTimer = (call: Pending): void => {
    // Responses that have arrived are read first: this process may be the one that was slow.
    setImmediate(() => {
      const leftMs = call.#isOver ? 0 : call.checkDeadline();
      if (leftMs > 0) call.#startTimer(leftMs);
    });
  };

  #timedOut(): Refusal {
    const place = this.#queue === undefined ? '' : ': the call was still queued behind earlier ones';
    const detail = `No response within ${this.limits.timeoutMs} ms${place}.`;
    return { code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true };
  }

  #fail(refusal: Refusal): void {
    this.reject(labelledError(refusal, this.policy, this.sentAs !== undefined));
  }

  #end(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#stopListening?.();
  }
}
