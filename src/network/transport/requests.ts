/** Encodes requests, and tracks those that wait for a response. */
import type { Clock } from '../../base/clock.ts';
import type { PeerLane, RequestFailure } from '../../core/ports/transport.ts';
import { remoteFailureKind } from '../../core/ports/failure-reasons.ts';
import { encodeInPlace, encodePayload, type EncodedPayload } from './payloads.ts';
import { receiptId } from './wire.ts';

/** The length of a request's kind is one byte. */
const kindBytesMax = 255;

/** The part of a request frame that follows its id. */
export interface EncodedRequest {
  readonly kind: Buffer;
  readonly payload: EncodedPayload;
}

const noTail = Buffer.alloc(0);

/** Throws a RequestFailure if the request cannot be encoded. */
export function encodeRequest(kind: string, payload: unknown, lane: PeerLane): EncodedRequest {
  const kindText = Buffer.from(kind);
  if (kindText.length > kindBytesMax) throw requestFailure({ sent: false, reason: 'the kind is too long' });
  try {
    const encoded = lane === 'bulk' ? encodeInPlace(payload) : { head: encodePayload(payload), tail: noTail };
    return { kind: kindText, payload: encoded };
  } catch (error) {
    throw requestFailure({ sent: false, reason: `the payload can't be encoded: ${String(error)}` });
  }
}

/** Also an Error, so that an unhandled one has a stack trace. */
export function requestFailure({ sent, reason, kind }: Omit<RequestFailure, 'type'>): Error & RequestFailure {
  return Object.assign(new Error(reason), { type: 'request_failure' as const, sent, reason, kind });
}

/** The failure that a peer has sent. */
export function remoteFailure(reason: string): Error & RequestFailure {
  return requestFailure({ sent: true, reason, kind: remoteFailureKind(reason) });
}

interface OutstandingRequest {
  /** Cleared once settled, because this object can stay reachable for long and must not retain the response. */
  settlement: RequestResolvers | undefined;
  /** Some of its bytes may have been sent. Never reset. */
  sent: boolean;
}

interface RequestResolvers {
  readonly resolve: (value: unknown) => void;
  readonly reject: (failure: RequestFailure) => void;
  readonly cancelTimeout: () => void;
}

/** The pending requests of one connection. Each is settled exactly once. */
export class RequestTable {
  readonly #clock: Clock;
  readonly #waiting = new Map<number, OutstandingRequest>();
  #unsent: OutstandingRequest[] = [];
  #lastId = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** An id that no pending request has. The loop ends because far fewer than 2^32 are pending. */
  nextId(): number {
    do {
      this.#lastId = (this.#lastId + 1) >>> 0;
    } while (this.#lastId === receiptId || this.#waiting.has(this.#lastId));
    return this.#lastId;
  }

  /** Registers a queued, unsent request. The promise settles within `timeoutMs`. */
  add(id: number, timeoutMs: number): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const cancelTimeout = this.#clock.after(timeoutMs, () => {
        // Safety: a queued request goes out with the next flush and may be executed, so it counts as sent.
        request.sent = true;
        this.fail(id, `no response within ${timeoutMs} ms`);
      });
      const request: OutstandingRequest = { settlement: { resolve, reject, cancelTimeout }, sent: false };
      this.#waiting.set(id, request);
      this.#unsent.push(request);
    });
  }

  /** Everything queued so far was handed to the socket. */
  markSent(): void {
    if (this.#unsent.length === 0) return;
    for (const request of this.#unsent) request.sent = true;
    this.#unsent = [];
  }

  /** Ignores the response to a request that has timed out. */
  settle(id: number, value: unknown): void {
    this.#remove(id)?.settlement.resolve(value);
  }

  fail(id: number, reason: string): void {
    const removed = this.#remove(id);
    removed?.settlement.reject(requestFailure({ sent: removed.sent, reason }));
  }

  /** The peer has responded with a failure. */
  refuse(id: number, reason: string): void {
    this.#remove(id)?.settlement.reject(remoteFailure(reason));
  }

  failAll(reason: string): void {
    for (const id of [...this.#waiting.keys()]) this.fail(id, reason);
  }

  #remove(id: number): { readonly settlement: RequestResolvers; readonly sent: boolean } | undefined {
    const request = this.#waiting.get(id);
    if (request?.settlement === undefined) return undefined;
    const { settlement, sent } = request;
    this.#waiting.delete(id);
    request.settlement = undefined;
    settlement.cancelTimeout();
    return { settlement, sent };
  }
}
