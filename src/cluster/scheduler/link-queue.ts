/**
 * Shares the requests that a node may have in flight to one peer (`transport.requestsMax`) among its callers. One HTTP
 * request can become a thousand peer requests, so a single caller could otherwise take them all.
 *
 * Three quarters of a link's places go to any caller, in a fair order once they are all taken. An eighth is a reserve
 * for light callers. The rest is left to the calls that take no place, such as renewals and the node's own.
 * Unlike those of a window, these places do not lapse, because the transport counts a request until it ends.
 *
 * A peer needs no place here to serve a request that it receives, except to pass it on once around a broken link. So two
 * nodes never wait for each other's places.
 */
import type { Clock } from '../../base/clock.ts';
import type { Config } from '../../config/config.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Account } from './account.ts';
import { LightSteps } from './light-steps.ts';
import type { Pace } from './pace.ts';
import { CallerSteps } from './caller-steps.ts';
import { StepQueue, type QueueReadings } from './step-queue.ts';
import { lastStartOf } from './write-window.ts';

export interface LinkQueueOptions {
  readonly clock: Clock;
  readonly pace: Pace;
  readonly limits: Pick<Config['transport'], 'requestsMax' | 'peerQueueBytesMax'>;
}

export interface LinkRequest {
  readonly peer: NodeId;
  readonly account: Account;
  /** The size of a write. It takes as large a share of the places as of the connection's send queue. */
  readonly bytes: number;
}

/** Call it once, when the peer has responded or the request has failed. */
export type LeaveLink = () => void;

const commonShare = 3 / 4;
const reserveShare = 1 / 8;
const quantum = 16;
/** See `LightSteps`. */
const lightRequestsMax = 16;

export class LinkQueue {
  readonly #options: LinkQueueOptions;
  readonly #links = new Map<NodeId, PeerLinkQueue>();

  constructor(options: LinkQueueOptions) {
    this.#options = options;
  }

  /** Takes a place if the request may be sent now. Otherwise call `wait`. */
  maybeTake(request: LinkRequest): LeaveLink | undefined {
    return this.#linkTo(request.peer).maybeTake(request.account, this.#costOf(request));
  }

  /** Resolves when the request may be sent, or with a reason once too little of its time is left. */
  wait(request: LinkRequest, deadlineAt: number): Promise<LeaveLink | string> {
    const giveUpAt = lastStartOf(this.#options.clock.monotonicMs(), deadlineAt);
    return this.#linkTo(request.peer).wait(request.account, this.#costOf(request), giveUpAt);
  }

  /** Of all links together. */
  readings(): QueueReadings {
    const all = Array.from(this.#links.values(), (link) => link.readings());
    const sum = (name: keyof QueueReadings): number => all.reduce((total, one) => total + one[name], 0);
    return {
      waiting: sum('waiting'),
      longestWaitMs: Math.max(0, ...all.map(({ longestWaitMs }) => longestWaitMs)),
      waited: sum('waited'),
      waitedMs: sum('waitedMs'),
      refused: sum('refused'),
    };
  }

  #costOf({ bytes }: LinkRequest): number {
    const { requestsMax, peerQueueBytesMax } = this.#options.limits;
    return Math.max(1, Math.ceil((bytes * requestsMax) / peerQueueBytesMax));
  }

  #linkTo(peer: NodeId): PeerLinkQueue {
    let link = this.#links.get(peer);
    if (link === undefined) this.#links.set(peer, (link = new PeerLinkQueue(peer, this.#options)));
    return link;
  }
}

class PeerLinkQueue {
  readonly #queue: StepQueue;
  readonly #reserveMax: number;
  /** Counts only the requests that wait or use the reserve, so that a link with free places keeps no accounts. */
  readonly #callerSteps = new CallerSteps();
  readonly #lightSteps: LightSteps;
  #common = 0;
  #reserved = 0;

  constructor(peer: NodeId, { clock, pace, limits }: LinkQueueOptions) {
    const commonMax = commonShare * limits.requestsMax;
    this.#reserveMax = reserveShare * limits.requestsMax;
    this.#lightSteps = new LightSteps({
      callerSteps: this.#callerSteps,
      pace,
      costMax: lightRequestsMax,
      ownerCostMax: lightRequestsMax,
    });
    this.#queue = new StepQueue({
      clock,
      pace,
      quantum,
      turnCostMax: Infinity,
      hasRoom: () => this.#common < commonMax,
      explain: (account) =>
        `too many requests wait to be forwarded to ${peer}, and ${this.#callerSteps.describe(account, 'waiting requests')}`,
      wake: () => undefined,
    });
  }

  maybeTake(account: Account, cost: number): LeaveLink | undefined {
    return this.#queue.maybeStart(cost, false) ? this.#takeCommon(cost) : this.#maybeTakeReserve(account, cost);
  }

  wait(account: Account, cost: number, giveUpAt: number): Promise<LeaveLink | string> {
    this.#callerSteps.add(account, 1);
    return new Promise((resolve) => {
      const end = (result: LeaveLink | string): void => {
        this.#callerSteps.add(account, -1);
        resolve(result);
      };
      this.#queue.wait({ account, cost, giveUpAt, start: () => end(this.#takeCommon(cost)), refuse: end });
    });
  }

  readings(): QueueReadings {
    return this.#queue.readings();
  }

  #takeCommon(cost: number): LeaveLink {
    this.#common += cost;
    return () => {
      this.#common -= cost;
      this.#queue.advance();
    };
  }

  #maybeTakeReserve(account: Account, cost: number): LeaveLink | undefined {
    const endLight = this.#reserved < this.#reserveMax ? this.#lightSteps.maybeBegin(account, 1) : undefined;
    if (endLight === undefined) return undefined;
    this.#reserved += cost;
    this.#callerSteps.add(account, 1);
    return () => {
      this.#reserved -= cost;
      this.#callerSteps.add(account, -1);
      endLight();
    };
  }
}
