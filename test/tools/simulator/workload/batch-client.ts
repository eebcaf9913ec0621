/**
 * A client's batch. One with an idempotency key is resent whole after a failure, and sometimes after a success, as if
 * the response had been lost.
 */
import { mayApply, type BatchResult } from '../../../../src/server/service/batch/run.ts';
import { outputOf, type PartOutcome } from './responses.ts';
import { graceMs, retriesMax, retryPauseMs, type AttemptOptions } from './attempt.ts';
import { BatchChecker } from '../checkers/batch-checker.ts';
import type { ClientBatch } from './requests.ts';
import type { SimNode } from '../world/sim-node.ts';
import { clientContext } from './context.ts';
import { callService } from './service-call.ts';

const resendShare = 0.3;
/** Steps that are refused at random. Faults alone rarely fail one step of a batch and spare the next. */
const refusedShare = 0.1;
/** Small enough that batches are also split by size and that reads queue. */
const limits = { commandBytesMax: 1200, batchReadsAtOnce: 2 };

export interface BatchClientOptions extends AttemptOptions {
  readonly violated: (error: unknown) => void;
  readonly done: (outcomes: readonly PartOutcome[]) => void;
}

export class BatchClient {
  readonly #options: BatchClientOptions;
  readonly #batch: ClientBatch;
  readonly #checker: BatchChecker;
  /** Positions of operations that some attempt may have applied without reporting a result. */
  readonly #uncertain = new Set<number>();
  #retries = 0;

  constructor(options: BatchClientOptions, batch: ClientBatch) {
    this.#options = options;
    this.#batch = batch;
    this.#checker = new BatchChecker(batch.parts);
  }

  send(nodes: readonly SimNode[]): void {
    const { random, timeoutMs, violated } = this.#options;
    const { operations, idempotencyKey } = this.#batch;
    callService(
      this.#options,
      {
        node: random.pick(nodes),
        limits,
        waitMs: timeoutMs + graceMs,
        intercept: (step) => (random.chance(refusedShare) ? undefined : step),
        run: (kv, memory) => kv.batch(operations, clientContext(timeoutMs, idempotencyKey), memory),
      },
      (reply) => {
        if (reply.type === 'unreachable') this.#retryOrFinish(true);
        else if (reply.type === 'lost') this.#received(undefined);
        else if (reply.result.type === 'batch') this.#received(reply.result.results);
        else violated(new Error(`a batch was refused: ${reply.result.detail}`));
      },
    );
  }

  /** `results` is undefined if no response came. */
  #received(results: readonly BatchResult[] | undefined): void {
    const { random, violated } = this.#options;
    for (const position of this.#batch.parts.keys()) {
      const result = results?.[position];
      if (result === undefined || (result.type === 'failure' && mayApply(result.cause))) this.#uncertain.add(position);
    }
    try {
      if (results !== undefined)
        this.#checker.add(results.map((one) => (one.type === 'result' ? one.result : undefined)));
    } catch (violation) {
      violated(violation);
    }
    const complete = results?.every(({ type }) => type === 'result') === true;
    this.#retryOrFinish(this.#batch.idempotencyKey !== undefined && (!complete || random.chance(resendShare)));
  }

  #retryOrFinish(retry: boolean): void {
    const { scheduler, nodes, done } = this.#options;
    if (retry && this.#retries < retriesMax) {
      this.#retries += 1;
      scheduler.after(retryPauseMs, () => this.send(nodes));
      return;
    }
    const outcomes = this.#batch.parts.map((part, position): PartOutcome => {
      const result = this.#checker.results[position];
      if (result !== undefined) return { part, output: outputOf(part, result), outcome: 'ok' };
      return { part, output: null, outcome: part.op !== 'get' && this.#uncertain.has(position) ? 'unknown' : 'failed' };
    });
    done(outcomes);
  }
}
