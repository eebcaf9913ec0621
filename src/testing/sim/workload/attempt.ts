/**
 * Sends one request to one node after another until it has an outcome. After a lost response, only a request with an
 * idempotency key is retried, because it cannot be applied twice.
 */
import type { NodeId } from '../../../core/ports/ids.ts';
import type { RequestContext } from '../../../server/service/context.ts';
import type { KvService } from '../../../server/service/kv-service.ts';
import { linearizable } from '../../../server/service/stale-reads.ts';
import type { TransactionOutcome } from '../../../server/service/transactions/transactions.ts';
import { clientContext } from './context.ts';
import type { Answered } from './answers.ts';
import type { Random } from '../random.ts';
import type { Asked } from './requests.ts';
import type { Scheduler } from '../world/scheduler.ts';
import type { SimNode } from '../world/sim-node.ts';

/** A client waits this much longer than the request's timeout before it considers the response lost. */
export const patienceMs = 300;
export const retryPauseMs = 40;
const redirectsMax = 3;
/** The one-way latency between a client and a node. */
export const wayMsMin = 0.05;
export const wayMsMax = 0.5;
/** The limit on retries after a lost response. */
export const repeatsMax = 3;

export type Settled =
  | { readonly type: 'answered'; readonly answer: Answered }
  | { readonly type: 'unknown' | 'failed' };

type Sent = Pick<Asked, 'request' | 'idempotencyKey'>;

export interface AttemptOptions {
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** All nodes of the simulation. */
  readonly nodes: readonly SimNode[];
  readonly timeoutMs: number;
}

export class Attempt {
  readonly #options: AttemptOptions;
  readonly #asked: Sent;
  readonly #settle: (settled: Settled) => void;
  #deadlineAt: number;
  /** The nodes that the client knows. */
  #nodes: readonly SimNode[];
  #settled = false;
  /** Counts the attempts, so that a late response to an earlier one is ignored. */
  #asks = 0;
  #repeats = 0;

  constructor(options: AttemptOptions, asked: Sent, nodes: readonly SimNode[], settle: (settled: Settled) => void) {
    this.#options = options;
    this.#asked = asked;
    this.#nodes = nodes;
    this.#deadlineAt = options.scheduler.now() + options.timeoutMs;
    this.#settle = settle;
  }

  /** Sends the request to `to`, or to a random known node. */
  go(to: NodeId | undefined, redirects: number): void {
    const { scheduler, random, nodes } = this.#options;
    const node = nodes.find((candidate) => candidate.nodeId === to) ?? random.pick(this.#nodes);
    this.#asks += 1;
    const asks = this.#asks;
    scheduler.after(random.between(wayMsMin, wayMsMax), () => {
      const kv = node.kv();
      const leftMs = this.#deadlineAt - scheduler.now();
      // An earlier attempt whose response was lost may have been applied.
      if (leftMs <= 0) return this.#finish({ type: this.#repeats === 0 ? 'failed' : 'unknown' });
      // The node is down, so nothing was applied. Try all nodes from now on.
      if (kv === undefined) {
        this.#nodes = nodes;
        return this.#again();
      }
      const lost = (): void => {
        if (this.#asks === asks) this.#lost();
      };
      const forget = node.onEnd(lost);
      const giveUp = scheduler.after(leftMs + patienceMs, () => {
        forget();
        lost();
      });
      node.run(() => {
        const route = random.chance(0.5) ? 'forward' : 'redirect';
        const context = { ...clientContext(leftMs, this.#asked.idempotencyKey), route } as const;
        void node.counted(send(kv, this.#asked, context)).then((outcome) => {
          scheduler.after(random.between(wayMsMin, wayMsMax), () => {
            forget();
            giveUp();
            if (!this.#settled && this.#asks === asks) this.#answered(outcome, redirects);
          });
        });
      });
    });
  }

  #answered(outcome: TransactionOutcome, redirects: number): void {
    switch (outcome.type) {
      case 'value':
      case 'done':
        return this.#finish({ type: 'answered', answer: outcome });
      case 'unknown':
      case 'in_progress':
        return this.#lost();
      case 'not_leader':
        if (redirects < redirectsMax) return this.go(outcome.hint.nodeId, redirects + 1);
        return this.#again();
      case 'refused':
      case 'empty':
        // A node that has not joined yet does not know which features are enabled.
        if (outcome.type === 'refused' && outcome.code === 'no_leader') return this.#again();
        throw new Error(`a valid request was not sent: ${JSON.stringify(outcome)}`);
      default:
        return this.#again();
    }
  }

  #again(): void {
    const { scheduler, random } = this.#options;
    this.#asks += 1;
    scheduler.after(random.between(retryPauseMs / 2, retryPauseMs * 2), () => {
      if (!this.#settled) this.go(undefined, 0);
    });
  }

  /** No response will come. A write may have been applied, or may still be. */
  #lost(): void {
    const { scheduler, nodes, timeoutMs } = this.#options;
    if (this.#asked.idempotencyKey === undefined || this.#repeats === repeatsMax)
      return this.#finish({ type: 'unknown' });
    this.#repeats += 1;
    this.#deadlineAt = scheduler.now() + timeoutMs;
    this.#nodes = nodes;
    this.#again();
  }

  #finish(settled: Settled): void {
    if (this.#settled) return;
    this.#settled = true;
    this.#settle(settled);
  }
}

function send(kv: KvService, { request }: Sent, context: RequestContext): Promise<TransactionOutcome> {
  if (request.type === 'transaction') return kv.transaction(request, context);
  return new Promise((answer, fail) => {
    if (request.type === 'get') kv.get(request.key, linearizable, context, { answer, fail });
    else kv.write(request, context, { answer, fail });
  });
}
