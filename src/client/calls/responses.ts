/** Classifies a node's response as a result, a redirect to the leader, or a refusal. */
import type { IncomingHttpHeaders } from 'node:http';
import { asSentence, type Outcome, type Problem } from '../../api/errors.ts';
import { FlotillaError, type FlotillaErrorDetails } from '../flotilla-error.ts';
import { contentCodingOf } from '../http/codings.ts';
import { exceedsProxyLimit, foreignReason, isProxyStatus } from '../http/foreign-response.ts';
import type { NodeResponse } from '../http/exchange.ts';
import { numberHeader, parseJson } from '../http/response-parts.ts';

/** A failed attempt. It becomes the call's error, unless another attempt succeeds or fails more informatively. */
export interface Refusal extends FlotillaErrorDetails {
  /** A stalled transaction holds a key of the request. */
  readonly stalled?: true | undefined;
}

export type ResponseKind =
  | { readonly type: 'result' }
  /** `node` is a URL without a trailing slash. */
  | { readonly type: 'redirect'; readonly node: string; readonly refusal: Refusal }
  /** `again` is true if resending the request, to this node or another, is allowed and may succeed. */
  | { readonly type: 'refused'; readonly again: boolean; readonly refusal: Refusal };

/** Every response of a node has the `Flotilla-Node` header. One without it comes from a proxy or another server. */
export function classifyResponse(response: NodeResponse, node: string): ResponseKind {
  const { status, headers } = response;
  if (headers['flotilla-node'] === undefined) return classifyForeign(response, node);
  const coding = contentCodingOf(headers);
  if (coding !== undefined && status !== 204 && status !== 304) return compressed(node, status, coding);
  if ((status >= 200 && status < 300) || status === 304) return { type: 'result' };
  const problem = problemOf(response);
  if (problem === undefined) return unrecognizedError(node, status);
  const refusal = refusalOf(problem, headers);
  const location = status === 307 ? originOf(headers.location, node) : undefined;
  if (location !== undefined) return { type: 'redirect', node: location, refusal };
  return refusedWith(problem, refusal);
}

export function refusedWith(problem: Problem, refusal = refusalOf(problem)): ResponseKind {
  // A retry with the same idempotency key resolves an unknown outcome.
  return { type: 'refused', again: problem.retryable || problem.code === 'outcome_unknown', refusal };
}

export const closedRefusal: Refusal = {
  code: 'closed',
  detail: 'The store is closed. Call connect() to open a new one.',
  outcome: 'not_applied',
  retryable: false,
};

export function noFreeConnection(
  node: string,
  limits: { readonly perNode: number; readonly timeoutMs: number },
): Refusal {
  const { perNode, timeoutMs } = limits;
  const detail =
    `Timed out after ${timeoutMs} ms waiting for a free connection to ${node} (${perNode} in use). Make fewer ` +
    'concurrent calls, or raise connectionsPerNode.';
  return { code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true };
}

export function queuedTooLong(node: string, timeoutMs: number): Refusal {
  const detail =
    `The call could not finish within ${timeoutMs} ms, so it was not sent: it was queued behind earlier calls to ` +
    `${node}. Make fewer concurrent calls, or omit timeoutMs.`;
  return { code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true };
}

/** These errors describe one node or a proxy, and say nothing about the partition. */
const localCodes: ReadonlySet<string> = new Set(['shutting_down', 'not_leader', 'unexpected_answer']);

/** Returns the failure that better explains why a call failed. A tie goes to the later one. */
export function moreInformative(earlier: Refusal | undefined, later: Refusal): Refusal {
  const rank = ({ status, code }: Refusal): number =>
    status === undefined ? Number(code !== 'unreachable') : localCodes.has(code) ? 2 : 3;
  return earlier !== undefined && rank(earlier) > rank(later) ? earlier : later;
}

/** The error of a call that has stopped retrying. `tried` lists the nodes that failed, with their reasons. */
export function finalRefusal(
  last: Refusal | undefined,
  { tried, timeoutMs }: { readonly tried: string; readonly timeoutMs: number },
): Refusal {
  if (last !== undefined && last.detail !== '') {
    return last.detail.includes(tried)
      ? last
      : { ...last, detail: `${asSentence(last.detail)} Nodes that failed: ${tried}.` };
  }
  const detail =
    last?.code === 'unreachable'
      ? `No node can be reached (${tried}). Check the addresses and that the nodes are running.`
      : `No response within ${timeoutMs} ms${tried === '' ? '' : ` (${tried})`}.`;
  const outcome = 'not_applied';
  return { retryable: true, ...last, outcome, detail, code: last?.code ?? 'deadline_exceeded' };
}

/** `tried` lists the nodes that failed, each with its reason and remedy. */
export function tlsRefusal(tried: string, cause: unknown): Refusal {
  const detail = `No TLS connection could be established (${tried}).`;
  return { code: 'tls_failed', detail, outcome: 'not_applied', retryable: false, cause };
}

/** Parses the body. Throws a FlotillaError if it is not JSON, as when a proxy has modified it. */
export function jsonOf(response: NodeResponse, outcome: Outcome): unknown {
  const value = parseJson(response.body);
  if (value !== undefined) return value;
  const detail = 'The response is not valid JSON. Check whether a proxy is modifying responses.';
  throw new FlotillaError({
    ...{ code: 'unexpected_answer', detail, outcome, retryable: false, status: response.status },
  });
}

/** Converts the problem details of a response body, or of one operation in a batch. */
export function refusalOf(problem: Problem, headers: IncomingHttpHeaders = {}): Refusal {
  const { code, detail, outcome, retryable, status, requestId, revision, stalled, deleted, keyBytesMax } = problem;
  const etag = headers.etag;
  const retryAfterS = numberHeader(headers, 'retry-after');
  const retryAfterMs = retryAfterS === undefined ? undefined : retryAfterS * 1000;
  return {
    code,
    detail: withUpgradeAdvice(detail),
    outcome,
    retryable,
    status,
    requestId,
    revision,
    etag,
    retryAfterMs,
    stalled,
    deleted,
    keyBytesMax,
  };
}

/** The client writes every query itself, so the node's own advice to correct it cannot help. */
function withUpgradeAdvice(detail: string): string {
  const unknown = /^Unknown query parameter "\w+"\./.exec(detail)?.[0];
  return unknown === undefined
    ? detail
    : `${unknown} The node is probably older than this client. Upgrade the nodes first.`;
}

function problemOf({ headers, body }: NodeResponse): Problem | undefined {
  if (headers['content-type']?.startsWith('application/problem+json') !== true) return undefined;
  const value = parseJson(body) as Partial<Problem> | null | undefined;
  return typeof value?.code === 'string' && typeof value.detail === 'string' ? (value as Problem) : undefined;
}

/** Gateway errors are retried. Unless the proxy refused the request's size, a node may have applied it. */
function classifyForeign({ status }: NodeResponse, node: string): ResponseKind {
  const detail = `${node} ${foreignReason(status)}.${isProxyStatus(status) ? '' : ' Check the address.'}`;
  const outcome = exceedsProxyLimit(status) ? 'not_applied' : 'unknown';
  const refusal: Refusal = { code: 'unexpected_answer', detail, outcome, retryable: false, status };
  return { type: 'refused', again: status === 502 || status === 503 || status === 504, refusal };
}

function compressed(node: string, status: number, coding: string): ResponseKind {
  const detail =
    `${node} responded with Content-Encoding: ${coding}, although the client asked for identity. ` +
    "Turn off the proxy's compression.";
  const refusal: Refusal = { code: 'unexpected_answer', detail, outcome: 'unknown', retryable: false, status };
  return { type: 'refused', again: false, refusal };
}

function unrecognizedError(node: string, status: number): ResponseKind {
  const detail = `${node} responded ${status} with an unrecognized error. Check the client and server versions.`;
  const refusal: Refusal = { code: 'unexpected_answer', detail, outcome: 'unknown', retryable: false, status };
  return { type: 'refused', again: false, refusal };
}

/**
 * Returns only the origin. The rest is the request's own path, which a URL parser would normalize, although `a/../b` is
 * a valid key. If a proxy has rewritten the location to its own address, returns `requested`, with its path prefix.
 */
function originOf(location: string | undefined, requested: string): string | undefined {
  if (location === undefined || !URL.canParse(location, requested)) return undefined;
  const { protocol, origin } = new URL(location, requested);
  if (origin === new URL(requested).origin) return requested;
  return protocol === 'http:' || protocol === 'https:' ? origin : undefined;
}
