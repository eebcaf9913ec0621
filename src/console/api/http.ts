/** Sends every request of the console, to the node that served it. */
import type { Problem } from '../../api/errors.ts';
import { urlOf } from '../base-url.ts';
import { currentToken, tokenRefused } from '../session/token.ts';

/** The node's deadline. The browser waits a second longer, so that the node's own error arrives first. */
const defaultTimeoutMs = 5000;
const timeoutMarginMs = 1000;
/** The `Date` header has whole seconds, so a smaller difference says nothing about the clocks. */
const clockSkewMsMin = 3000;

export interface RequestOptions {
  readonly method?: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array<ArrayBuffer>;
  readonly json?: unknown;
  readonly signal?: AbortSignal | undefined;
  /** `null` for a stream, which has no deadline. */
  readonly timeoutMs?: number | null;
}

/** A failed request. `problem` is undefined if the node did not respond. */
export class ApiError extends Error {
  readonly problem: Problem | undefined;
  /** A write may have taken effect. */
  readonly mayApply: boolean;

  constructor(cause: Problem | string, mayApply = true) {
    super(typeof cause === 'string' ? cause : cause.detail);
    this.problem = typeof cause === 'string' ? undefined : cause;
    this.mayApply = mayApply && this.problem?.outcome !== 'not_applied';
  }
}

export function errorCode(error: unknown): string | undefined {
  return error instanceof ApiError ? error.problem?.code : undefined;
}

let clockSkewMs = 0;
let respondingNode: string | undefined;

/** The time on the node's clock, which expiry times refer to. The browser's clock may be wrong. */
export const nodeNow = (): number => Date.now() + clockSkewMs;

/** The most by which `nodeNow` may be slower than the node's clock. */
export const clockLagMsMax = clockSkewMsMin;

/** The node that sent the latest response. */
export const connectedNode = (): string | undefined => respondingNode;

export async function requestJson<T>(path: string, options: RequestOptions = {}): Promise<T> {
  const response = await request(path, options);
  try {
    return (await response.json()) as T;
  } catch (error) {
    throw connectionError(error);
  }
}

/** Resolves with a successful response, and otherwise rejects with an `ApiError`. */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', json, timeoutMs = defaultTimeoutMs } = options;
  const token = currentToken();
  const headers = new Headers({
    'Flotilla-Client': 'console',
    'Flotilla-Route': 'forward',
    ...(token !== undefined && { Authorization: `Bearer ${token}` }),
    ...(timeoutMs !== null && { 'Flotilla-Timeout-Ms': String(timeoutMs) }),
    ...(json !== undefined && { 'Content-Type': 'application/json' }),
    ...options.headers,
  });
  const timeout = timeoutMs === null ? undefined : AbortSignal.timeout(timeoutMs + timeoutMarginMs);
  const signal = AbortSignal.any([options.signal, timeout].filter((one) => one !== undefined));
  const body = json === undefined ? (options.body ?? null) : JSON.stringify(json);
  let response: Response;
  try {
    // No redirect is followed, so the token reaches only the node that served the page.
    response = await fetch(urlOf(path), { method, headers, body, signal, cache: 'no-store', redirect: 'error' });
  } catch (error) {
    throw connectionError(error);
  }
  noteOrigin(response.headers);
  const isProxyPage = !response.headers.has('Flotilla-Node') && /html/.test(response.headers.get('Content-Type') ?? '');
  if (response.ok && !isProxyPage) return response;
  const problem = (await response.json().catch((error: unknown) => {
    // A body that does not arrive says nothing about a proxy, unlike one that is not JSON.
    if (!(error instanceof SyntaxError) && response.headers.has('Flotilla-Node')) throw connectionError(error);
  })) as Partial<Problem> | null | undefined;
  if (problem?.detail === undefined) throw proxyError(response.status);
  if (response.status === 401 && token !== undefined) tokenRefused(token);
  throw new ApiError(problem as Problem);
}

const proxyLimits: Readonly<Record<number, string>> = { 413: 'request body', 414: 'URL', 431: 'request headers' };

function proxyError(status: number): ApiError {
  const limit = proxyLimits[status];
  const start = `A proxy responded with HTTP status ${status}`;
  if (limit !== undefined) return new ApiError(`${start}. Raise its limit on the size of the ${limit}.`, false);
  return new ApiError(status >= 502 ? `${start}: it got no response from a node.` : `${start} in place of a node.`);
}

function noteOrigin(headers: Headers): void {
  respondingNode = headers.get('Flotilla-Node') ?? respondingNode;
  const skewMs = Date.parse(headers.get('Date') ?? '') - Date.now();
  if (!Number.isNaN(skewMs)) clockSkewMs = Math.abs(skewMs) < clockSkewMsMin ? 0 : skewMs;
}

function connectionError(error: unknown): ApiError {
  const timedOut = error instanceof DOMException && error.name === 'TimeoutError';
  return new ApiError(timedOut ? 'The request timed out.' : 'The connection to the node failed.');
}
