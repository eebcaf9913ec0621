/**
 * Tracks the requests with idempotency keys that were proposed here and have no response yet.
 *
 * A retry is proposed like the original, and gets the same result because it is applied after it. Retries are
 * recognized here only so that one that times out can report that the original is still in flight.
 *
 * Safety: new requests are refused once the table of records is full. Evicting a record early would let a retry be
 * applied a second time.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { decodeCommand, requestNames, requestOf } from '../../../core/kv/command.ts';
import { earlierResult, isReplay } from '../../../core/kv/idempotency.ts';
import { recordNameOf } from '../../../core/kv/sessions.ts';
import type { CommandResult, Dedup, OperationResult, RequestName, StateReader } from '../../../core/kv/types.ts';
import type { Outcomes, ReplicaOutcome } from '../outcomes.ts';
import type { Waiting } from '../pending.ts';

export interface IdempotentRequestsOptions {
  readonly outcomes: Outcomes;
  readonly state: Pick<StateReader, 'remembered' | 'sessionHorizon'>;
  /** The number of stored idempotency records. */
  readonly kept: () => number;
  readonly limits: {
    readonly idempotencyEntriesMax: number;
    readonly tickMs: number;
  };
}

export type WriteRefusal = Extract<ReplicaOutcome, { type: 'overloaded' | 'disk_full' }>;

type IdempotentWaiter = Waiting<ReplicaOutcome>;

export class IdempotentRequests {
  readonly #options: IdempotentRequestsOptions;
  /** The number of attempts in flight, by request name. */
  readonly #inFlight = new Map<string, number>();

  constructor(options: IdempotentRequestsOptions) {
    this.#options = options;
  }

  /** Returns the waiter to use for `body`, or the reason to refuse it. The waiter's `answer` must be called. */
  admit(body: Buffer, waiting: IdempotentWaiter): IdempotentWaiter | { readonly refused: string } {
    const names = requestNames(body);
    if (names.length === 0) return waiting;
    if (this.#isFull(names)) {
      const { idempotencyEntriesMax } = this.#options.limits;
      return {
        refused: `idempotency record limit (${idempotencyEntriesMax}) reached; retry later or without Idempotency-Key`,
      };
    }
    const texts = names.map(text);
    const isRetry = texts.map((name) => this.#enter(name)).some((before) => before > 0);
    const leave = (): void => texts.forEach((name) => this.#leave(name));
    if (!isRetry) return { ...waiting, answer: (outcome) => (leave(), waiting.answer(outcome)) };
    return {
      // Respond before the deadline, at which the caller would give up with a less precise outcome.
      deadlineAt: waiting.deadlineAt - 2 * this.#options.limits.tickMs,
      answer: (outcome) => {
        leave();
        waiting.answer(outcome.type === 'unknown' ? { ...outcome, type: 'in_progress' } : outcome);
      },
    };
  }

  /**
   * The response to a write that cannot be proposed now. A refusal means "not applied", which would mislead a client
   * whose earlier attempt was applied or is in flight here.
   *
   * Safety: a recorded result comes from a committed entry and never changes, so returning it needs no quorum.
   */
  refuse(body: Buffer, refusal: WriteRefusal, logTime: number): ReplicaOutcome {
    const { outcomes } = this.#options;
    const names = requestNames(body);
    if (names.length === 0) return refusal;
    const decoded = decodeCommand(body);
    const { command } = decoded;
    const result = this.#recordedResult(requestOf(decoded));
    if (result !== undefined) return outcomes.done(result, logTime, isReplay(result));
    const results = command.type === 'batch' ? command.items.map((item) => this.#recordedResult(item.dedup)) : [];
    const recorded = results.filter((one) => one !== undefined) as OperationResult[];
    if (recorded.length > 0) {
      return recorded.length === results.length
        ? outcomes.done({ type: 'batch', results: recorded }, logTime)
        : outcomes.unknown(`an earlier attempt applied part of this batch; retry later: ${refusal.detail}`);
    }
    const inFlight = names.some((name) => this.#inFlight.has(text(name)));
    return inFlight ? { type: 'in_progress', partition: refusal.partition, detail: refusal.detail } : refusal;
  }

  #recordedResult(dedup: Dedup | undefined): CommandResult | undefined {
    return dedup && earlierResult(this.#options.state, dedup);
  }

  /** Storage is consulted only if the table could not hold all requests in flight. */
  #isFull(names: readonly RequestName[]): boolean {
    const { state, kept, limits } = this.#options;
    if (kept() + this.#inFlight.size + names.length <= limits.idempotencyEntriesMax) return false;
    return names.some((name) => !this.#inFlight.has(text(name)) && state.remembered(recordNameOf(name)) === undefined);
  }

  /** Returns how many attempts were already in flight. */
  #enter(name: string): number {
    const before = this.#inFlight.get(name) ?? 0;
    this.#inFlight.set(name, before + 1);
    return before;
  }

  #leave(name: string): void {
    const left = (this.#inFlight.get(name) ?? 0) - 1;
    if (left > 0) this.#inFlight.set(name, left);
    else this.#inFlight.delete(name);
  }
}

function text(name: RequestName): string {
  return asBuffer(name).toString('latin1');
}
