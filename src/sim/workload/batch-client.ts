/**
 * A client's batch, run on a node by the same code as `POST /v1/batch`. A batch with an idempotency key is resent whole
 * after a failure, and sometimes after a success, as if the response had been lost.
 */
import { mayApply, runBatch, type BatchResult } from '../../service/batch/run.ts';
import type { AdminService } from '../../service/admin-service.ts';
import { outputOf, type Told } from './answers.ts';
import { patienceMs, repeatsMax, retryPauseMs, wayMsMax, wayMsMin, type AttemptOptions } from './attempt.ts';
import { BatchJudge } from '../checkers/batch-judge.ts';
import type { AskedBatch } from './requests.ts';
import type { SimNode } from '../world/sim-node.ts';

const resendShare = 0.3;
/** Steps that are refused at random. Faults alone rarely fail one step of a batch and spare the next. */
const refusedShare = 0.1;
/** Small enough that batches are also split by size and that reads queue. */
const commandBytesMax = 1200;
const readsAtOnce = 2;

export interface BatchClientOptions extends AttemptOptions {
  readonly violated: (error: unknown) => void;
  readonly done: (told: readonly Told[]) => void;
}

export class BatchClient {
  readonly #options: BatchClientOptions;
  readonly #batch: AskedBatch;
  readonly #judge: BatchJudge;
  /** Positions of operations that some attempt may have applied without reporting a result. */
  readonly #uncertain = new Set<number>();
  #retries = 0;

  constructor(options: BatchClientOptions, batch: AskedBatch) {
    this.#options = options;
    this.#batch = batch;
    this.#judge = new BatchJudge(batch.parts);
  }

  send(nodes: readonly SimNode[]): void {
    const { scheduler, random, timeoutMs, violated } = this.#options;
    const node = random.pick(nodes);
    scheduler.after(random.between(wayMsMin, wayMsMax), () => {
      const facade = node.facade();
      if (facade === undefined) return this.#retryOrFinish(true);
      let waiting = true;
      const end = (results?: readonly BatchResult[]): void => {
        if (!waiting) return;
        waiting = false;
        forget();
        cancel();
        this.#received(results);
      };
      const forget = node.onEnd(end);
      const cancel = scheduler.after(timeoutMs + patienceMs, end);
      node.run(() => {
        scheduler.promisesMove();
        this.#run(node, facade).then((results) => {
          scheduler.after(random.between(wayMsMin, wayMsMax), () => end(results));
        }, violated);
      });
    });
  }

  #run(node: SimNode, facade: AdminService): Promise<BatchResult[]> {
    const options = { route: 'forward', hops: 0, deadlineAt: facade.nowMs() + this.#options.timeoutMs } as const;
    return runBatch(this.#batch.operations, {
      partitionOf: (key) => facade.locate(key).partition,
      execute: (request) =>
        node.facade() === facade && !this.#options.random.chance(refusedShare)
          ? node.execute(request, options)
          : Promise.resolve({ type: 'shutting_down' }),
      maybeReserve: () => true,
      dedupOf: this.#batch.dedupOf,
      commandBytesMax,
      readBytesMax: Infinity,
      readSlots: { max: readsAtOnce, used: 0 },
    });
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
        this.#judge.add(results.map((one) => (one.type === 'result' ? one.result : undefined)));
    } catch (violation) {
      violated(violation);
    }
    const complete = results?.every(({ type }) => type === 'result') === true;
    this.#retryOrFinish(this.#batch.dedupOf !== undefined && (!complete || random.chance(resendShare)));
  }

  #retryOrFinish(retry: boolean): void {
    const { scheduler, nodes, done } = this.#options;
    if (retry && this.#retries < repeatsMax) {
      this.#retries += 1;
      scheduler.after(retryPauseMs, () => this.send(nodes));
      return;
    }
    const told = this.#batch.parts.map((part, position): Told => {
      const result = this.#judge.results[position];
      if (result !== undefined) return { part, output: outputOf(part, result), outcome: 'ok' };
      return { part, output: null, outcome: part.op !== 'get' && this.#uncertain.has(position) ? 'unknown' : 'failed' };
    });
    done(told);
  }
}
