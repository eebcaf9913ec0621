/**
 * A client that increments and touches a counter with a TTL, mostly just before it expires. It is the only writer of
 * its key, so it can check each result exactly. After an unknown outcome it moves on to a new key, and to a new slot of
 * its session.
 */
import { sessionId, sessionKey } from '../../../../src/api/session-keys.ts';
import type { IncrementOperation } from '../../../../src/core/kv/commands/increment.ts';
import type { TouchOperation } from '../../../../src/core/kv/commands/touch.ts';
import { unconditional, type OperationResult } from '../../../../src/core/kv/types.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { ClientResponse } from './responses.ts';
import { RetriedRequest, type AttemptOptions, type Settled } from './attempt.ts';
import type { ClientRequest } from './requests.ts';
import { expiringIssueTimeMax } from './sessions.ts';

export interface CountersOptions extends AttemptOptions {
  readonly trace: SimTrace;
  readonly violated: (error: unknown) => void;
}

type CounterOperation = IncrementOperation | TouchOperation;

interface Counter {
  readonly count: bigint;
  readonly revision: number;
  readonly expiresAt: number;
}

const session = sessionId(expiringIssueTimeMax + 1, Buffer.alloc(10));
const ttlMsMin = 200;
const ttlMsMax = 1500;
/** A request is sent up to this long before the counter expires, so that it races with the sweep. */
const leadMsMax = 15;

export class Counters {
  readonly #options: CountersOptions;
  #keys = 1;
  #requests = 0;
  #counter: Counter | undefined;
  #stopped = false;

  constructor(options: CountersOptions) {
    this.#options = options;
  }

  start(): void {
    this.#next(0);
  }

  stop(): void {
    this.#stopped = true;
  }

  #next(delayMs: number): void {
    const { scheduler, random } = this.#options;
    scheduler.after(Math.max(0, delayMs), () => {
      if (this.#stopped) return;
      const head = {
        key: Buffer.from(`counter-${this.#keys}`),
        ttlMs: random.whole(ttlMsMin, ttlMsMax),
        conditions: unconditional,
      };
      const operation: CounterOperation = random.chance(0.5)
        ? { type: 'touch', ...head }
        : { type: 'increment', ...head, by: BigInt(random.whole(1, 9)) };
      this.#requests += 1;
      const transaction = { type: 'transaction', compare: [], then: [operation], otherwise: [] } as const;
      this.#send(transaction, sessionKey(session, this.#keys, this.#requests), (settled) =>
        this.#settle(operation, settled),
      );
      // A read of an expired key proposes its removal at once.
      scheduler.after(leadMsMax, () => this.#send({ type: 'get', key: head.key }, undefined, () => undefined));
    });
  }

  #send(
    request: ClientRequest['request'],
    idempotencyKey: string | undefined,
    settle: (settled: Settled) => void,
  ): void {
    new RetriedRequest(this.#options, { request, idempotencyKey }, this.#options.nodes, settle).sendTo(undefined, 0);
  }

  #settle(operation: CounterOperation, settled: Settled): void {
    const { random, trace, violated } = this.#options;
    if (settled.type === 'unknown') {
      this.#keys += 1;
      this.#counter = undefined;
    }
    if (settled.type !== 'answered') return this.#next(ttlMsMin);
    const { response } = settled;
    const before = this.#counter;
    const after = counterAfter(before, operation, response);
    if (after === 'impossible') {
      const state = before === undefined ? 'absent' : `${before.count} until ${before.expiresAt}`;
      const what = `${operation.type} of counter-${this.#keys}, which was ${state}, gave ${JSON.stringify(response)}`;
      return violated(new Violation('counters', what, response.origin.partition));
    }
    trace.text(`counter ${after?.count ?? 'absent'}`);
    this.#counter = after;
    const leftMs = after === undefined ? 0 : after.expiresAt - response.logTime;
    this.#next(random.chance(0.5) ? leftMs - random.between(0, leadMsMax) : random.between(0, leftMs));
  }
}

/** The log time of a response is an upper bound for that of its entry. A new `expiresAt` minus the TTL is exact. */
function counterAfter(
  before: Counter | undefined,
  operation: CounterOperation,
  response: ClientResponse,
): Counter | undefined | 'impossible' {
  if (response.type !== 'done' || response.result.type !== 'transaction') return 'impossible';
  const result = response.result.results[0] as OperationResult;
  const aliveAt = (logTime: number): boolean => before !== undefined && logTime < before.expiresAt;
  if (operation.type === 'touch') {
    if (result.type === 'not_found' && !aliveAt(response.logTime)) return undefined;
    if (result.type !== 'put' || result.revision !== before?.revision) return 'impossible';
    return aliveAt(result.expiresAt - operation.ttlMs) ? { ...before, expiresAt: result.expiresAt } : 'impossible';
  }
  if (result.type !== 'value') return 'impossible';
  const { value, revision, expiresAt } = result.record;
  const count = BigInt(Buffer.from(value).toString());
  const created = count === operation.by && !aliveAt(expiresAt - operation.ttlMs);
  const added = before !== undefined && count === before.count + operation.by && expiresAt === before.expiresAt;
  return created || added ? { count, revision, expiresAt } : 'impossible';
}
