/**
 * Flow control. Requests of one kind to one node form a flow, whose window limits their cost in flight. The excess
 * waits here, where it has no effect and the default timeout is extended, rather than timing out at the node.
 *
 * As in TCP, a window starts small, grows while responses are quick and shrinks when they are slow. At its smallest,
 * large requests go one at a time. Kinds have separate flows, so that small calls do not wait behind large ones.
 */
import { performance } from 'node:perf_hooks';
import type { Refusal } from './responses.ts';
import type { Call } from './call.ts';
import { Latency } from './latency.ts';
import { clientLimits } from '../limits.ts';
import type { Target } from '../routing/routing.ts';
import { WaitQueue, type WaitLimits } from '../http/wait-queue.ts';

/** The cost of a request is `fixedCost + costPerByte * (body + response)`, in bytes of a raw value. */
interface Kind {
  readonly name: string;
  readonly fixedCost: number;
  readonly costPerByte: number;
  /** The cost of a response, until one has been seen. */
  readonly guess: number;
}

/** A request for a range makes the node read every partition. */
const rangeCost = 64 * 1024;
/** A byte of operations in JSON costs a node several times as much as a byte of a raw value. */
const jsonCost = 8;
/** The cost of each partition of a transaction beyond the first. */
const partitionCost = 16 * 1024;
/** A request costs a connection however small it is. Otherwise a window would admit any number of small ones. */
const requestCostMin = 1024;

const kinds = {
  get: { name: 'get', fixedCost: 0, costPerByte: 1, guess: 64 * 1024 },
  scan: { name: 'scan', fixedCost: rangeCost, costPerByte: 1, guess: clientLimits.flowBytesMin },
  count: { name: 'count', fixedCost: rangeCost, costPerByte: 1, guess: 0 },
  deletePrefix: { name: 'deletePrefix', fixedCost: rangeCost, costPerByte: 1, guess: 0 },
  batch: { name: 'batch', fixedCost: 0, costPerByte: jsonCost, guess: clientLimits.flowBytesMin },
  txn: { name: 'txn', fixedCost: 0, costPerByte: jsonCost, guess: 64 * 1024 },
  other: { name: 'other', fixedCost: 0, costPerByte: 1, guess: 0 },
} as const satisfies Record<string, Kind>;

function kindOf({ method, path }: Call): Kind {
  if (path.startsWith('/v1/kv?')) return method === 'GET' ? kinds.scan : kinds.deletePrefix;
  if (path.startsWith('/v1/snapshots/get?')) return kinds.scan;
  if (path.startsWith('/v1/count?')) return kinds.count;
  if (path.startsWith('/v1/kv')) return method === 'GET' ? kinds.get : kinds.other;
  return path === '/v1/batch' ? kinds.batch : path === '/v1/txn' ? kinds.txn : kinds.other;
}

export function hasLargeBody({ body }: Call): boolean {
  return body !== undefined && body.length > clientLimits.sharedValueBytesMax;
}

export class Flows {
  readonly #connectionsPerNode: number;
  readonly #flows = new Map<string, Flow>();

  constructor(connectionsPerNode: number) {
    this.#connectionsPerNode = connectionsPerNode;
  }

  /** Requests for a partition without a known leader may be held for long. They get a few connections of their own. */
  of({ node, leaderless }: Target, call: Call): Flow {
    const kind = kindOf(call);
    const name = `${node} ${kind.name}${hasLargeBody(call) ? ' large' : ''}${leaderless === true ? ' leaderless' : ''}`;
    let flow = this.#flows.get(name);
    if (flow === undefined) {
      const share = leaderless === true ? clientLimits.leaderlessConnectionShare : 1;
      this.#flows.set(name, (flow = new Flow(kind, Math.ceil(this.#connectionsPerNode * share))));
    }
    return flow;
  }

  close(): void {
    for (const flow of this.#flows.values()) flow.close();
  }
}

export class Flow {
  readonly latency = new Latency();
  /** When a request last got a final response. */
  servedAtMs = -Infinity;
  /** Why requests have failed since then. */
  recentRefusal: Refusal | undefined;
  readonly #kind: Kind;
  readonly #requestsMax: number;
  /** New calls, and those that have already waited elsewhere. The two queues take turns. */
  readonly #queues: [WaitQueue<Call>, WaitQueue<Call>] = [new WaitQueue(), new WaitQueue()];
  #turn = 0;
  #window: number = clientLimits.flowBytesMin;
  #requests = 0;
  /** The cost of the requests in flight, without their responses. */
  #requestCost = 0;
  /** A moving average of the response sizes. */
  #responseBytes: number | undefined;

  constructor(kind: Kind, requestsMax: number) {
    this.#kind = kind;
    this.#requestsMax = requestsMax;
  }

  /** Returns whether the request may be sent. If so, call `leave` afterwards. */
  maybeEnter(call: Call): boolean {
    // The next burst may consist of other requests than the last, so an idle flow starts small again.
    if (this.#requests === 0 && performance.now() - this.servedAtMs > clientLimits.flowIdleMs) {
      this.#window = clientLimits.flowBytesMin;
    }
    if (!this.#hasCapacity()) return false;
    this.#add(call);
    return true;
  }

  /** Waits for capacity and enters the flow. Resolves to false, without entering, on a timeout, abort or close. */
  wait(call: Call, hasWaited: boolean, waitLimits: WaitLimits): Promise<boolean> {
    return this.#queues[hasWaited ? 1 : 0].wait(call, waitLimits);
  }

  leave(call: Call): void {
    this.#requests -= 1;
    this.#requestCost -= this.#costOf(call);
    while (this.#hasCapacity()) {
      this.#turn = 1 - this.#turn;
      const next = this.#queues[this.#turn]?.wakeNext() ?? this.#queues[1 - this.#turn]?.wakeNext();
      if (next === undefined) return;
      this.#add(next);
    }
  }

  /** A request got its final response. Call it before `leave`. */
  served(call: Call, { bytes, tookMs }: { readonly bytes: number; readonly tookMs: number }): void {
    const { flowBytesMin, flowBytesMax, quickBatchShare, timeoutMsDefault } = clientLimits;
    const average = this.#responseBytes ?? bytes;
    this.#responseBytes = average + (bytes - average) / 4;
    this.servedAtMs = performance.now();
    this.recentRefusal = undefined;
    this.latency.add(tookMs);
    const cost = Math.max(requestCostMin, this.#costOf(call) + this.#responseCost());
    if (tookMs > Math.min(call.timeoutMs, timeoutMsDefault) * quickBatchShare) {
      this.#window = Math.max(flowBytesMin, this.#window - cost);
    } else if (this.#queues[0].size + this.#queues[1].size > 0 && this.#isWindowFull()) {
      // A window that was not full has not shown that the node can take more.
      this.#window = Math.min(flowBytesMax, this.#window + cost);
    }
  }

  /** A request timed out, or the node is overloaded. */
  congested(): void {
    this.#window = Math.max(clientLimits.flowBytesMin, this.#window / 2);
  }

  close(): void {
    for (const queue of this.#queues) queue.clear();
  }

  #add(call: Call): void {
    this.#requests += 1;
    this.#requestCost += this.#costOf(call);
  }

  #hasCapacity(): boolean {
    return this.#requests < this.#requestsMax && !this.#isWindowFull();
  }

  /** The last request may exceed the window, so that one of any size is sent. */
  #isWindowFull(): boolean {
    const cost = this.#requestCost + this.#requests * this.#responseCost();
    return Math.max(cost, this.#requests * requestCostMin) >= this.#window;
  }

  #costOf({ body, partitions = 1 }: Call): number {
    const { fixedCost, costPerByte } = this.#kind;
    return fixedCost + (body?.length ?? 0) * costPerByte + Math.max(0, partitions - 1) * partitionCost;
  }

  #responseCost(): number {
    return this.#responseBytes === undefined ? this.#kind.guess : this.#responseBytes * this.#kind.costPerByte;
  }
}
