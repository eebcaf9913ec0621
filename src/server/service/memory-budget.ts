/**
 * A node-wide limit on the memory held by request bodies and by responses that are being built or sent. The
 * per-request limits alone would multiply by the number of requests in flight.
 */
import { isUtf8 } from 'node:buffer';
import type { LimitsConfig } from '../../config/config.ts';
import { refusal, type Refusal } from './refusal.ts';

/** Each request may hold this much outside the budget, so large requests cannot starve small ones. */
export const freeBytesPerRequest = 64 * 1024;
/** The budget as a multiple of the largest per-request limit. One request counts at most nine times that limit. */
const budgetFactor = 16;

export class MemoryBudget {
  readonly refusal: Refusal;
  readonly halfBytes: number;
  /** Negative while responses that could no longer be refused overdraw the budget. */
  availableBytes: number;

  constructor({ jsonBytesMax, batchReadBytesMax, scanPageBytesMax, scanBytesMax, valueBytesMax }: LimitsConfig) {
    const largest = Math.max(jsonBytesMax, batchReadBytesMax, scanPageBytesMax, scanBytesMax, valueBytesMax);
    this.availableBytes = budgetFactor * largest;
    this.halfBytes = this.availableBytes / 2;
    const detail =
      `Large requests and responses have used up this node's budget of ${this.availableBytes} bytes. ` +
      'Retry later, or send fewer of them at once.';
    this.refusal = refusal('overloaded', detail);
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

  get refusal(): Refusal {
    return this.#budget.refusal;
  }

  /** The sum of its reservations. */
  get bytes(): number {
    return this.#bytes;
  }

  maybeReserve(bytes: number): boolean {
    // A scan's read-ahead can arrive after the response. Nothing would release its reservation.
    if (this.#finished) return false;
    const growth = charged(this.#bytes + bytes) - charged(this.#bytes);
    if (growth > 0 && growth > this.#budget.availableBytes) return false;
    this.#resize(this.#bytes + bytes);
    return true;
  }

  /** Like `maybeReserve`, for memory that only saves time. It leaves half of the budget to other requests. */
  maybeReserveSpare(bytes: number): boolean {
    const growth = charged(this.#bytes + bytes) - charged(this.#bytes);
    return (growth <= 0 || this.#budget.availableBytes - growth >= this.#budget.halfBytes) && this.maybeReserve(bytes);
  }

  /**
   * Replaces all reservations with the size of a response, which must have a limit of its own. While the other requests
   * leave half of the budget, any size is granted, so that a response which exceeds the budget still succeeds alone.
   */
  maybeHold(bytes: number): boolean {
    if (this.#finished || this.isContended) return this.maybeReserve(bytes - this.#bytes);
    this.#resize(bytes);
    return true;
  }

  /** Whether the other requests hold more than half of the budget. */
  get isContended(): boolean {
    return this.#budget.availableBytes + charged(this.#bytes) < this.#budget.halfBytes;
  }

  /** Whether the request holds more than its free allowance. */
  get isCharged(): boolean {
    return charged(this.#bytes) > 0;
  }

  /** Replaces all reservations with the size of the unsent response, even over the budget. 0 releases everything. */
  finish(unsentBytes: number): void {
    this.#finished = true;
    this.#resize(unsentBytes);
  }

  #resize(bytes: number): void {
    this.#budget.availableBytes -= charged(bytes) - charged(this.#bytes);
    this.#bytes = bytes;
  }
}

function charged(bytes: number): number {
  return Math.max(0, bytes - freeBytesPerRequest);
}

/** The memory needed to return `value` as it is: its bytes, and their copy in the response. */
export function bytesToCopy(value: Uint8Array): number {
  return 2 * value.length;
}

const escapeBytes = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte < 0x20 ? 5 : Number(byte === 0x22 || byte === 0x5c),
);

/** The approximate memory needed to return `value` in JSON: its bytes plus their encoding. */
export function bytesToEncode(value: Uint8Array): number {
  if (!isUtf8(value)) return value.length + Math.ceil((value.length * 4) / 3);
  let bytes = 2 * value.length;
  // A control character takes up to six characters, and a quote or a backslash two.
  for (let at = 0; at < value.length; at += 1) bytes += escapeBytes[value[at] as number] as number;
  return bytes;
}
