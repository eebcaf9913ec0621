/** Counts each request and logs the slow ones. It runs for every request, so it must be cheap. */
import type { Config } from '../../../config/config.ts';
import type { Logger } from '../../../base/logger.ts';
import type { RequestMeter, RequestOutcome } from '../../metrics/ports.ts';
import type { Exchange } from './exchange.ts';
import { SlowRequests } from './slow-requests.ts';

export class RequestObserver {
  readonly #meter: RequestMeter;
  readonly #slowMs: number;
  readonly #slow: SlowRequests;

  constructor(meter: RequestMeter, limits: Config['limits'], logger: Logger) {
    this.#meter = meter;
    this.#slowMs = limits.slowRequestMs === 0 ? Infinity : limits.slowRequestMs;
    this.#slow = new SlowRequests(logger, limits.slowRequestLinesMax);
  }

  /** Call before `headers` (name, value, name, value) are sent. A slow response gets the request id of its log line. */
  beforeResponse(exchange: Exchange, status: number, headers: string[]): void {
    const outcome = outcomeOf(status);
    const ms = this.#count(exchange, outcome);
    if (ms < this.#slowMs) return;
    this.#logSlow(exchange, {
      outcome,
      status,
      ms,
      partition: numberIn(headers, partitionName),
      term: numberIn(headers, termName),
    });
    if (!headers.includes(requestIdName)) headers.push(requestIdName, exchange.requestId());
  }

  /** The client disconnected before the response. */
  gone(exchange: Exchange): void {
    const ms = this.#count(exchange, 'gone');
    if (ms >= this.#slowMs) this.#logSlow(exchange, { outcome: 'gone', status: undefined, ms });
  }

  close(): void {
    this.#slow.close();
  }

  #count({ operation, startedAt }: Exchange, outcome: RequestOutcome): number {
    const ms = performance.now() - startedAt;
    this.#meter.responded(operation, outcome, ms);
    return ms;
  }

  #logSlow(
    exchange: Exchange,
    details: Omit<Parameters<SlowRequests['log']>[0], 'requestId' | 'method' | 'operation'>,
  ): void {
    this.#meter.slow();
    const { operation, request } = exchange;
    this.#slow.log({ requestId: exchange.requestId(), method: request.method, operation, ...details });
  }
}

const requestIdName = 'X-Request-Id';
const partitionName = 'Flotilla-Partition';
const termName = 'Flotilla-Term';

function numberIn(headers: readonly string[], name: string): number | undefined {
  const at = headers.indexOf(name);
  return at === -1 ? undefined : Number(headers[at + 1]);
}

export function outcomeOf(status: number): RequestOutcome {
  switch (status) {
    case 303:
    case 304:
      return 'ok';
    case 307:
      return 'redirected';
    case 404:
      return 'not_found';
    case 412:
      return 'condition_failed';
    case 429:
      return 'overloaded';
    case 503:
    case 507:
      return 'unavailable';
    case 504:
      return 'unknown';
    default:
      if (status < 300) return 'ok';
      return status < 500 ? 'refused' : 'error';
  }
}
