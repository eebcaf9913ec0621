/** Tries one node after another. After a lost response, it retries only a request with an idempotency key. */
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { RequestContext } from '../../../../src/server/service/context.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { linearizable } from '../../../../src/server/service/stale-reads.ts';
import type { TransactionOutcome } from '../../../../src/server/service/transactions/transactions.ts';
import { clientContext, smallRequest } from './context.ts';
import type { ClientResponse } from './responses.ts';
import type { Random } from '../random.ts';
import type { ClientRequest } from './requests.ts';
import type { SimScheduler } from '../world/scheduler.ts';
import type { SimNode } from '../world/sim-node.ts';

/** A client waits this much longer than the request's timeout before it considers the response lost. */
export const graceMs = 300;
export const retryPauseMs = 40;
const redirectsMax = 3;
/** The one-way latency between a client and a node. */
export const latencyMsMin = 0.05;
export const latencyMsMax = 0.5;
/** The limit on retries after a lost response. */
export const retriesMax = 3;

export type Settled =
  | { readonly type: 'answered'; readonly response: ClientResponse }
  | { readonly type: 'unknown' | 'failed' };

type Sent = Pick<ClientRequest, 'request' | 'idempotencyKey'>;

export interface AttemptOptions {
  readonly scheduler: SimScheduler;
  readonly random: Random;
  /** All nodes of the simulation. */
  readonly nodes: readonly SimNode[];
  readonly timeoutMs: number;
}

export class RetriedRequest {
  readonly #options: AttemptOptions;
  readonly #sent: Sent;
  readonly #settle: (settled: Settled) => void;
  #deadlineAt: number;
  /** The nodes that the client knows. */
  #nodes: readonly SimNode[];
  #settled = false;
  /** Counts the attempts, so that a late response to an earlier one is ignored. */
  #attempts = 0;
  #retries = 0;

  constructor(options: AttemptOptions, sent: Sent, nodes: readonly SimNode[], settle: (settled: Settled) => void) {
    this.#options = options;
    this.#sent = sent;
    this.#nodes = nodes;
    this.#deadlineAt = options.scheduler.now() + options.timeoutMs;
    this.#settle = settle;
  }

  /** Sends the request to `to`, or to a random known node. */
  sendTo(to: NodeId | undefined, redirects: number): void {
    const { scheduler, random, nodes } = this.#options;
    const node = nodes.find((candidate) => candidate.nodeId === to) ?? random.pick(this.#nodes);
    this.#attempts += 1;
    const attempt = this.#attempts;
    scheduler.after(random.between(latencyMsMin, latencyMsMax), () => {
      const kv = node.kv();
      const leftMs = this.#deadlineAt - scheduler.now();
      // An earlier attempt whose response was lost may have been applied.
      if (leftMs <= 0) return this.#finish({ type: this.#retries === 0 ? 'failed' : 'unknown' });
      // The node is down, so nothing was applied. Try all nodes from now on.
      if (kv === undefined) {
        this.#nodes = nodes;
        return this.#retry();
      }
      const lost = (): void => {
        if (this.#attempts === attempt) this.#lost();
      };
      const forget = node.onEnd(lost);
      const giveUp = scheduler.after(leftMs + graceMs, () => {
        forget();
        lost();
      });
      const respond = (onResponse: () => void): void => {
        const isLost = node.stepFaults()?.losesResponse() === true;
        scheduler.after(node.busyMs() + random.between(latencyMsMin, latencyMsMax), () => {
          forget();
          giveUp();
          if (this.#settled || this.#attempts !== attempt) return;
          if (isLost) this.#lost();
          else onResponse();
        });
      };
      const start = (timeoutMs: number): Promise<void> => {
        const route = random.chance(0.5) ? 'forward' : 'redirect';
        const context = { ...clientContext(timeoutMs, this.#sent.idempotencyKey), route } as const;
        const running = node.counted(send(kv, this.#sent, context));
        return running.then((outcome) => respond(() => this.#onResponse(outcome, redirects)));
      };
      node.receive({ ...smallRequest, timeoutMs: leftMs, start, refuse: () => respond(() => this.#retry()) });
    });
  }

  #onResponse(outcome: TransactionOutcome, redirects: number): void {
    switch (outcome.type) {
      case 'value':
      case 'done':
        return this.#finish({ type: 'answered', response: outcome });
      case 'unknown':
      case 'in_progress':
        return this.#lost();
      case 'not_leader':
        if (redirects < redirectsMax) return this.sendTo(outcome.hint.nodeId, redirects + 1);
        return this.#retry();
      case 'refused':
      case 'empty':
        throw new Error(`a valid request was not sent: ${JSON.stringify(outcome)}`);
      default:
        return this.#retry();
    }
  }

  #retry(): void {
    const { scheduler, random } = this.#options;
    this.#attempts += 1;
    scheduler.after(random.between(retryPauseMs / 2, retryPauseMs * 2), () => {
      if (!this.#settled) this.sendTo(undefined, 0);
    });
  }

  /** No response will come. A write may have been applied, or may still be. */
  #lost(): void {
    const { scheduler, nodes, timeoutMs } = this.#options;
    if (this.#sent.idempotencyKey === undefined || this.#retries === retriesMax)
      return this.#finish({ type: 'unknown' });
    this.#retries += 1;
    this.#deadlineAt = scheduler.now() + timeoutMs;
    this.#nodes = nodes;
    this.#retry();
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
