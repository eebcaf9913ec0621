/**
 * Logs slow requests, at most `linesMax` per second, so that logging does not worsen an overload. The number of
 * suppressed lines is logged when that second ends.
 */
import type { Logger } from '../../../base/logger.ts';
import type { OperationLabel, RequestOutcome } from '../../metrics/ports.ts';

/** How a log line names the sender of a request. */
export type LoggedCaller = Readonly<Record<'tokenId' | 'tokenName' | 'address' | 'client', string | undefined>>;

export interface SlowRequest extends LoggedCaller {
  readonly requestId: string;
  readonly method: string | undefined;
  readonly operation: OperationLabel;
  readonly outcome: RequestOutcome;
  /** Undefined if the client disconnected before the response. */
  readonly status: number | undefined;
  readonly ms: number;
  readonly partition?: number | undefined;
  readonly term?: number | undefined;
}

const intervalMs = 1000;

export class SlowRequests {
  readonly #logger: Logger;
  readonly #linesMax: number;
  #lines = 0;
  #suppressed = 0;
  /** Runs until the current one-second interval ends. */
  #timer: NodeJS.Timeout | undefined;

  constructor(logger: Logger, linesMax: number) {
    this.#logger = logger;
    this.#linesMax = linesMax;
  }

  log(request: SlowRequest): void {
    this.#timer ??= setTimeout(() => this.#endInterval(), intervalMs).unref();
    if (this.#lines === this.#linesMax) {
      this.#suppressed += 1;
      return;
    }
    this.#lines += 1;
    this.#logger.warn({ ...request, ms: Math.round(request.ms) }, 'slow request');
  }

  /** Logs the current interval's count of suppressed lines. */
  close(): void {
    clearTimeout(this.#timer);
    this.#endInterval();
  }

  #endInterval(): void {
    this.#timer = undefined;
    this.#lines = 0;
    if (this.#suppressed === 0) return;
    this.#logger.warn({ leftOut: this.#suppressed }, 'slow request log lines suppressed');
    this.#suppressed = 0;
  }
}
