/**
 * The bulk lane to one peer: a separate connection for large requests, so that they do not delay other traffic. It is
 * dialed on demand and closed when idle. It is available only while the main lane is up, and only the main lane redials
 * an unreachable peer.
 */
import type { TransportContext } from './context.ts';
import { Outbound, type PeerAddress } from './outbound.ts';
import { payloadBytes } from './payloads.ts';
import { requestFailure, type EncodedRequest } from './requests.ts';

/** A request that waits for the connection to open. */
interface QueuedBulkRequest {
  readonly request: EncodedRequest;
  /** By the monotonic clock. */
  readonly endsAtMs: number;
  readonly resolve: (response: Promise<unknown>) => void;
  readonly fail: (reason: string) => void;
  readonly cancelTimeout: () => void;
}

export class BulkLane {
  /** The address of the main lane. */
  readonly #address: () => PeerAddress;
  readonly #context: TransportContext;
  readonly #waiting = new Set<QueuedBulkRequest>();
  #waitingBytes = 0;
  #outbound: Outbound | undefined;
  #usedAtMs = 0;

  constructor(address: () => PeerAddress, context: TransportContext) {
    this.#address = address;
    this.#context = context;
  }

  get up(): boolean {
    return this.#outbound?.up ?? false;
  }

  get queuedBytes(): number {
    return this.#waitingBytes + (this.#outbound?.queuedBytes ?? 0);
  }

  /** Waiting for the connection counts toward `timeoutMs`. If it does not open, fails with `sent: false`. */
  request(request: EncodedRequest, timeoutMs: number): Promise<unknown> {
    this.#usedAtMs = this.#context.clock.monotonicMs();
    if (this.#outbound?.up) return this.#outbound.request(request, timeoutMs);
    const refusal = this.#capacityProblem(request);
    if (refusal !== undefined)
      return Promise.reject(requestFailure({ sent: false, reason: refusal, kind: 'congested' }));
    this.#outbound ??= this.#dial();
    return this.#wait(request, timeoutMs);
  }

  /** Once every `pingIntervalMs`. */
  beat(): void {
    if (!this.#outbound?.up) return;
    const { clock, config } = this.#context;
    if (this.#outbound.requestsWaiting > 0) this.#usedAtMs = clock.monotonicMs();
    if (clock.monotonicMs() - this.#usedAtMs >= config.bulkIdleMs) this.close('idle');
    else this.#outbound.beat();
  }

  dropRevoked(): void {
    this.#outbound?.dropRevoked();
  }

  /** The next request dials again. */
  close(reason: string): void {
    const outbound = this.#outbound;
    this.#outbound = undefined;
    outbound?.close(reason);
    this.#failWaiting(reason);
  }

  #capacityProblem({ payload }: EncodedRequest): string | undefined {
    const { requestsMax, peerQueueBytesMax } = this.#context.config;
    const { nodeId } = this.#address();
    if (this.#waiting.size >= requestsMax) return `${requestsMax} requests to ${nodeId} are already pending`;
    if (this.#waitingBytes + payloadBytes(payload) > peerQueueBytesMax) return `not sent to ${nodeId}: queue_full`;
    return undefined;
  }

  #dial(): Outbound {
    return new Outbound({
      address: this.#address(),
      lane: 'bulk',
      context: this.#context,
      handlers: {
        onUp: () => this.#sendWaiting(),
        onEnded: ({ reason }) => {
          this.#outbound = undefined;
          this.#failWaiting(reason);
        },
      },
    });
  }

  #wait(request: EncodedRequest, timeoutMs: number): Promise<unknown> {
    const { clock } = this.#context;
    return new Promise((resolve, reject) => {
      const waiting: QueuedBulkRequest = {
        request,
        endsAtMs: clock.monotonicMs() + timeoutMs,
        resolve,
        fail: (reason) => reject(requestFailure({ sent: false, reason })),
        cancelTimeout: clock.after(timeoutMs, () => {
          this.#remove(waiting);
          waiting.fail(`no bulk connection to ${this.#address().nodeId} within ${timeoutMs} ms`);
        }),
      };
      this.#waiting.add(waiting);
      this.#waitingBytes += payloadBytes(request.payload);
    });
  }

  #sendWaiting(): void {
    const now = this.#context.clock.monotonicMs();
    for (const waiting of [...this.#waiting]) {
      this.#remove(waiting);
      waiting.resolve(this.request(waiting.request, Math.max(0, waiting.endsAtMs - now)));
    }
  }

  #failWaiting(reason: string): void {
    for (const waiting of [...this.#waiting]) {
      this.#remove(waiting);
      waiting.fail(`no bulk connection to ${this.#address().nodeId}: ${reason}`);
    }
  }

  #remove(waiting: QueuedBulkRequest): void {
    waiting.cancelTimeout();
    this.#waiting.delete(waiting);
    this.#waitingBytes -= payloadBytes(waiting.request.payload);
  }
}
