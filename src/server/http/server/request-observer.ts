/** Counts each request and logs the slow and the refused ones. It runs for every request, so it must be cheap. */
import type { RequestMeter, RequestOutcome } from '../../metrics/ports.ts';
import type { HttpContext } from '../http-context.ts';
import type { Exchange } from './exchange.ts';
import { RefusedRequests } from './refused-requests.ts';
import { SlowRequests, type LoggedCaller, type SlowRequest } from './slow-requests.ts';

type RequestLine = LoggedCaller & Pick<SlowRequest, 'requestId' | 'method' | 'operation'>;

export class RequestObserver {
  readonly #meter: RequestMeter;
  readonly #slowMs: number;
  readonly #slow: SlowRequests;
  readonly #refused: RefusedRequests;
  readonly #access: HttpContext['access'];

  constructor({ metrics, config: { limits }, logger, access }: HttpContext) {
    this.#meter = metrics.requests;
    this.#access = access;
    this.#refused = new RefusedRequests(logger);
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

  /** The response has ended, or the client has disconnected. */
  finished(exchange: Exchange): void {
    const code = exchange.usage.refusal;
    // The audit log has the refusals of access.
    if (code === 'overloaded' || code === 'disk_full') {
      this.#refused.log(exchange.account.owner, performance.now(), () => ({ ...this.#lineOf(exchange), code }));
    }
    if (exchange.responseStarted) return;
    const ms = this.#count(exchange, 'gone');
    if (ms >= this.#slowMs) this.#logSlow(exchange, { outcome: 'gone', status: undefined, ms });
  }

  close(): void {
    this.#slow.close();
  }

  #count({ operation, startedAt, usage }: Exchange, outcome: RequestOutcome): number {
    const ms = performance.now() - startedAt;
    this.#meter.responded(operation, outcome, ms);
    if (outcome !== 'redirected' && operation !== 'health' && operation !== 'metrics') usage.end(operation);
    return ms;
  }

  #logSlow(exchange: Exchange, details: Omit<SlowRequest, keyof RequestLine>): void {
    this.#meter.slow();
    this.#slow.log({ ...this.#lineOf(exchange), ...details });
  }

  /** It names no key, because more people read logs than may read keys. */
  #lineOf(exchange: Exchange): RequestLine {
    const { tokenId, address, client } = exchange.usage.caller;
    return {
      requestId: exchange.requestId(),
      method: exchange.request.method,
      operation: exchange.operation,
      tokenId: tokenId || undefined,
      tokenName: this.#access.actorOf(exchange.principal).tokenName,
      address,
      client: client || undefined,
    };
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
