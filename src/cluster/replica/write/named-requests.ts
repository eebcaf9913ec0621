/**
 * Requests with idempotency keys that were proposed here and not yet answered. A repeat of one is proposed like the first: applied
 * behind it, it comes to the same result. Here it is only told apart, so that a client whose repeat runs out of time hears that the
 * request itself is still under way; and nothing new is begun once no more results can be kept (safety: none is ever
 * forgotten early, as its repeat would be applied a second time).
 */
import { asBuffer } from '../../../base/bytes.ts';
import { decodeCommand, requestNames } from '../../../core/kv/command.ts';
import { earlierResult, isReplay } from '../../../core/kv/idempotency.ts';
import { recordNameOf } from '../../../core/kv/sessions.ts';
import type { CommandResult, Dedup, OperationResult, RequestName, StateReader } from '../../../core/kv/types.ts';
import type { ReplicaOutcome } from '../options.ts';
import type { Waiting } from '../pending.ts';

export interface NamedRequestsOptions {
  readonly state: Pick<StateReader, 'remembered' | 'sessionHorizon'>;
  /** Results that are kept now. */
  readonly kept: () => number;
  readonly limits: {
    readonly idempotencyEntriesMax: number;
    readonly tickMs: number;
  };
}

export type WriteRefusal = Extract<ReplicaOutcome, { type: 'overloaded' | 'disk_full' }>;

type Answered = Waiting<ReplicaOutcome>;

export class NamedRequests {
  readonly #options: NamedRequestsOptions;
  /** How often each name is under way. */
  readonly #underWay = new Map<string, number>();

  constructor(options: NamedRequestsOptions) {
    this.#options = options;
  }

  /** What is to wait for the answer to `body`, or why it is not taken. The answer of what it returns must be called in the end. */
  admit(body: Buffer, waiting: Answered): Answered | { readonly refused: string } {
    const names = requestNames(body);
    if (names.length === 0) return waiting;
    if (this.#isFull(names)) {
      const { idempotencyEntriesMax } = this.#options.limits;
      return {
        refused: `idempotency record limit (${idempotencyEntriesMax}) reached; retry later or without Idempotency-Key`,
      };
    }
    const texts = names.map(text);
    const isRepeat = texts.map((name) => this.#enter(name)).some((before) => before > 0);
    const leave = (): void => texts.forEach((name) => this.#leave(name));
    if (!isRepeat) return { ...waiting, answer: (outcome) => (leave(), waiting.answer(outcome)) };
    return {
      // Whoever asked this replica gives up by itself at the deadline, and knows less.
      deadlineAt: waiting.deadlineAt - 2 * this.#options.limits.tickMs,
      answer: (outcome) => {
        leave();
        waiting.answer(outcome.type === 'unknown' ? { type: 'in_progress', detail: outcome.detail } : outcome);
      },
    };
  }

  /**
   * The response to a write that cannot be proposed now. A refusal means "not applied", which would mislead a client
   * whose earlier attempt was applied or is in flight here.
   *
   * Safety: a recorded result comes from a committed entry and never changes, so returning it needs no quorum.
   */
  refuse(
    body: Buffer,
    refusal: WriteRefusal,
    now: { readonly term: number; readonly logTime: number },
  ): ReplicaOutcome {
    const names = requestNames(body);
    if (names.length === 0) return refusal;
    const { dedup, command } = decodeCommand(body);
    const result = this.#recordedResult(dedup);
    if (result !== undefined) return { type: 'result', result, replayed: isReplay(result), ...now };
    const results = command.type === 'batch' ? command.items.map((item) => this.#recordedResult(item.dedup)) : [];
    const recorded = results.filter((one) => one !== undefined) as OperationResult[];
    if (recorded.length > 0) {
      return recorded.length === results.length
        ? { type: 'result', result: { type: 'batch', results: recorded }, replayed: false, ...now }
        : { type: 'unknown', detail: `an earlier attempt applied part of this batch; retry later: ${refusal.detail}` };
    }
    const inFlight = names.some((name) => this.#underWay.has(text(name)));
    return inFlight ? { type: 'in_progress', detail: refusal.detail } : refusal;
  }

  #recordedResult(dedup: Dedup | undefined): CommandResult | undefined {
    return dedup && earlierResult(this.#options.state, dedup);
  }

  /** As long as there is room for all that is under way, nothing is looked up. */
  #isFull(names: readonly RequestName[]): boolean {
    const { state, kept, limits } = this.#options;
    if (kept() + this.#underWay.size + names.length <= limits.idempotencyEntriesMax) return false;
    return names.some((name) => !this.#underWay.has(text(name)) && state.remembered(recordNameOf(name)) === undefined);
  }

  /** How often it was under way before. */
  #enter(name: string): number {
    const before = this.#underWay.get(name) ?? 0;
    this.#underWay.set(name, before + 1);
    return before;
  }

  #leave(name: string): void {
    const left = (this.#underWay.get(name) ?? 0) - 1;
    if (left > 0) this.#underWay.set(name, left);
    else this.#underWay.delete(name);
  }
}

function text(name: RequestName): string {
  return asBuffer(name).toString('latin1');
}
