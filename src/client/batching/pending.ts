/** One call while the batcher holds it: its deadline, its abort signal, and what is known about its outcome. */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { abortedRefusal, onAbort } from '../abort.ts';
import type { Refusal } from '../answers.ts';
import { operationInJson } from '../batch.ts';
import type { CallLimits } from '../caller.ts';
import type { KeyOperation } from '../key-operation.ts';
import { labelledError } from '../outcome.ts';
import type { WriteSettings } from '../sender.ts';
import type { Success } from '../single.ts';

/** What a call needs to know of the queue that it waits in. */
export interface QueueProgress {
  /** When a call from this queue last succeeded. */
  readonly succeededAtMs: number;
  /** Why the calls ahead of this one have failed since then. */
  readonly obstacle: Refusal | undefined;
}

export class Pending {
  readonly operation: KeyOperation;
  readonly key: Buffer;
  readonly limits: CallLimits;
  /** The operation as a batch has it. Encoded at once, so that a bad argument fails only its own call. */
  readonly json: object;
  /**
   * Safety: set before the write enters a shared request, and cleared only by a response that rules out any effect.
   * While it is set, every error is `unknown` and every retry uses it.
   */
  sentAs: string | undefined;
  readonly #resolve: (result: Success | Promise<Success>) => void;
  readonly #reject: (error: unknown) => void;
  readonly #stopListening: (() => void) | undefined;
  #queue: QueueProgress | undefined;
  #deadlineAtMs: number;
  #timer: NodeJS.Timeout;
  #isOver = false;

  constructor(
    { operation, key, limits }: Pick<Pending, 'operation' | 'key' | 'limits'>,
    resolve: (result: Success | Promise<Success>) => void,
    reject: (error: unknown) => void,
  ) {
    this.operation = operation;
    this.json = operationInJson(operation);
    this.key = key;
    this.limits = limits;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#deadlineAtMs = performance.now() + limits.timeoutMs;
    this.#timer = setTimeout(Pending.#checkDeadline, limits.timeoutMs, this);
    const { signal } = limits;
    this.#stopListening = signal && onAbort(signal, () => this.#fail(abortedRefusal(signal)));
  }

  /** The call has ended, or was handed to `Caller`. It must not be sent from here any more. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Enters a queue for the first attempt, or leaves it. */
  waitIn(queue: QueueProgress | undefined): void {
    this.#extendDeadline();
    this.#queue = queue;
  }

  succeed(result: Success): void {
    this.#end();
    this.#resolve(result);
  }

  reject(error: unknown): void {
    this.#end();
    this.#reject(error);
  }

  /** Continues the call in a request of its own, which takes over the deadline, the signal and the outcome. */
  handOver(send: (settings: WriteSettings) => Promise<Success>): Promise<Success> {
    this.waitIn(undefined);
    this.#end();
    const result = send({ ...this.limits, deadlineAtMs: this.#deadlineAtMs, sentAs: this.sentAs });
    this.#resolve(result);
    return result;
  }

  #extendDeadline(): void {
    if (this.#queue === undefined || this.limits.defaultTimeout !== true) return;
    this.#deadlineAtMs = Math.max(this.#deadlineAtMs, this.#queue.succeededAtMs + this.limits.timeoutMs);
  }

  static #checkDeadline(this: void, call: Pending): void {
    // Responses that have arrived are read first: this process may be the one that was slow.
    setImmediate(() => {
      if (call.#isOver) return;
      call.#extendDeadline();
      const leftMs = call.#deadlineAtMs - performance.now();
      if (leftMs > 0) call.#timer = setTimeout(Pending.#checkDeadline, leftMs, call);
      else call.#fail(call.#queue?.obstacle ?? call.#timedOut());
    });
  }

  #timedOut(): Refusal {
    const place = this.#queue === undefined ? '' : ': the call was still queued behind earlier ones';
    const detail = `No response within ${this.limits.timeoutMs} ms${place}.`;
    return { code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true };
  }

  #fail(refusal: Refusal): void {
    const policy = this.operation.op === 'get' ? {} : { idempotencyKey: this.sentAs ?? randomUUID() };
    this.reject(labelledError(refusal, policy, this.sentAs !== undefined));
  }

  #end(): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#stopListening?.();
  }
}
