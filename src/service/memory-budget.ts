/**
 * A node-wide limit on the memory held by request bodies and by responses that are being built or sent. The
 * per-request limits alone would multiply by the number of requests in flight.
 */
import { isUtf8 } from 'node:buffer';
import type { Writable } from 'node:stream';
import type { LimitsConfig } from '../config/config.ts';
import type { Exchange } from '../http/server/exchange.ts';
import { failure, type Failure } from '../http/failure.ts';
import { perServer } from '../http/front-context.ts';

/** Each request may hold this much outside the budget, so large requests cannot starve small ones. */
export const freeBytesPerRequest = 64 * 1024;
/** The budget as a multiple of the largest per-request limit. One request counts at most nine times that limit. */
const budgetFactor = 16;

export const memoryBudgetOf = perServer(({ config }) => new MemoryBudget(config.limits));

export class MemoryBudget {
  readonly refusal: Failure;
  /** Negative while responses that could no longer be refused overdraw the budget. */
  availableBytes: number;

  constructor({ jsonBytesMax, batchReadBytesMax, scanPageBytesMax, scanBytesMax, valueBytesMax }: LimitsConfig) {
    const largest = Math.max(jsonBytesMax, batchReadBytesMax, scanPageBytesMax, scanBytesMax, valueBytesMax);
    this.availableBytes = budgetFactor * largest;
    const detail =
      `Large requests and responses have used up this node's budget of ${this.availableBytes} bytes. ` +
      'Retry later, or send fewer of them at once.';
    this.refusal = failure('overloaded', detail, { headers: ['Retry-After', '1'] });
  }
}

/** One request's share of the budget. A request never waits for memory, so requests cannot deadlock over it. */
export class RequestMemory {
  readonly #budget: MemoryBudget;
  #bytes = 0;
  #finished = false;

  constructor(budget: MemoryBudget) {
    this.#budget = budget;
  }

  get refusal(): Failure {
    return this.#budget.refusal;
  }

  maybeReserve(bytes: number): boolean {
    // A scan's read-ahead can arrive after the response. Nothing would release its reservation.
    if (this.#finished) return false;
    const growth = charged(this.#bytes + bytes) - charged(this.#bytes);
    if (growth > 0 && growth > this.#budget.availableBytes) return false;
    this.#resize(this.#bytes + bytes);
    return true;
  }

  /** Call when the handler is done. From then on only the unsent response counts, until it is sent or dropped. */
  finish(exchange: Exchange): void {
    this.#finished = true;
    const { connection } = exchange;
    // A direct connection has no response object. It writes to the socket, one response at a time.
    const isDirect = connection.direct !== undefined;
    const output: Writable = isDirect ? connection.socket : exchange.node.response;
    // A watch outlives its handler and has a budget of its own.
    this.#resize(exchange.answered ? output.writableLength : 0);
    if (charged(this.#bytes) === 0) return;
    const release = (): void => {
      this.#resize(0);
      forget();
    };
    const forget = connection.whenClosed(release);
    output.once(isDirect ? 'drain' : 'finish', release);
  }

  #resize(bytes: number): void {
    this.#budget.availableBytes -= charged(bytes) - charged(this.#bytes);
    this.#bytes = bytes;
  }
}

function charged(bytes: number): number {
  return Math.max(0, bytes - freeBytesPerRequest);
}

/** The approximate memory needed to return `value` in JSON: its bytes plus their encoding. */
export function bytesToEncode(value: Uint8Array): number {
  if (!isUtf8(value)) return value.length + Math.ceil((value.length * 4) / 3);
  let bytes = 2 * value.length;
  // A control character takes up to six characters.
  for (let at = 0; at < value.length; at += 1) if ((value[at] as number) < 0x20) bytes += 5;
  return bytes;
}
