/** The checks that every request passes before routing, on both the fast path and Express. */
import type { HttpContext } from '../http-context.ts';
import type { RequestHead } from './carrier.ts';
import { checkIntent } from './cross-site.ts';
import type { Exchange } from './exchange.ts';
import { checkHost } from './host-check.ts';
import { busy, failure, type Failure } from '../failure.ts';
import { cursorInUrl } from '../watch-resume.ts';

const monitoringUrl = /^\/(?:livez|readyz|metrics)\/?(?:\?|$)/;
const renewalUrl = /^\/v1\/leases\/(?:[^/?]+\/)?keepalive(?:\?|$)/;

/** Health checks and metrics are never refused or delayed, so that a busy or draining node does not look dead. */
export function isMonitoring({ url = '' }: RequestHead): boolean {
  return monitoringUrl.test(url);
}

export function isRenewal({ method, url = '' }: RequestHead): boolean {
  return method === 'POST' && renewalUrl.test(url);
}

/** Sheds load on arrival. */
export function checkAdmission(context: HttpContext, exchange: Exchange, isDraining: boolean): Failure | undefined {
  return isMonitoring(exchange.request) ? undefined : checkLoad(context, exchange, isDraining);
}

function checkLoad(
  { config: { limits }, scheduler }: HttpContext,
  exchange: Exchange,
  isDraining: boolean,
): Failure | undefined {
  if (isDraining) {
    return failure('shutting_down', 'This node is shutting down. Try another node.', { headers: ['Retry-After', '1'] });
  }
  const reason = scheduler.requests.overload(exchange.account, isRenewal(exchange.request));
  if (reason !== undefined) return busy(reason);
  if (exchange.connection.pendingRequests >= limits.pipelinedRequestsMax) {
    return overloaded(
      `More than ${limits.pipelinedRequestsMax} requests are pipelined on this connection. Send fewer at once.`,
    );
  }
  return undefined;
}

/** Refuses a request that is meant for another cluster. */
export function checkCluster({ headers }: RequestHead, clusterId: string | undefined): Failure | undefined {
  const expected = headers['flotilla-cluster'];
  if (expected === undefined || expected === clusterId) return undefined;
  if (clusterId === undefined) {
    // The request must not wait for a leader here: the node could join a different cluster in the meantime.
    const detail = 'This node has not joined a cluster yet. Try another node.';
    return failure('no_leader', detail, { headers: ['Retry-After', '1'] });
  }
  const detail = `This node belongs to cluster ${clusterId}, not to the one in Flotilla-Cluster. Check the address.`;
  return failure('wrong_cluster', detail);
}

/** Checks that the request is well formed and allowed. Runs when the request gets its turn on the connection. */
export function checkRequest(context: HttpContext, exchange: Exchange): Failure | undefined {
  const { limits } = context.config;
  const { request } = exchange;
  const { headers, url = '' } = request;
  if (url.length > limits.urlBytesMax && url.length - cursorInUrl(url).length > limits.urlBytesMax) {
    return failure('uri_too_long', `The URL is too long. Use at most ${limits.urlBytesMax} bytes.`);
  }
  if (!hasValidHost(request)) {
    return failure('invalid_request', 'Send exactly one Host header, with a host name and an optional port.');
  }
  // RFC 9110, section 14.5: the fragment would be stored as the whole value.
  if (!exchange.safe && headers['content-range'] !== undefined) {
    return failure('invalid_request', 'Partial writes are not supported. Send the whole value without Content-Range.');
  }
  // Nothing has a modification date. If-Match takes the place of this header (RFC 9110, section 13.1.4).
  if (!exchange.safe && headers['if-unmodified-since'] !== undefined && headers['if-match'] === undefined) {
    return failure('invalid_request', 'If-Unmodified-Since is not supported. For a key, send its ETag in If-Match.');
  }
  return checkHost(context, exchange) ?? (exchange.safe ? undefined : checkIntent(exchange));
}

const notInHost = /[\s/?#@\\]/;

/** RFC 9112, section 3.2. Node keeps the first of several Host headers, but a proxy may have used another. */
function hasValidHost({ headers: { host }, httpVersion, rawHeaders }: RequestHead): boolean {
  if (host === undefined) return httpVersion !== '1.1';
  if (notInHost.test(host)) return false;
  return rawHeaders === undefined || rawHeaders.filter(isHostHeader).length === 1;
}

function isHostHeader(text: string, index: number): boolean {
  return index % 2 === 0 && text.length === 4 && text.toLowerCase() === 'host';
}

function overloaded(detail: string): Failure {
  return failure('overloaded', detail, { headers: ['Retry-After', '1'] });
}
