/** Recognizes the requests that a 307 would fail or corrupt. They are forwarded, unless they ask for a redirect. */
import type { RequestHead } from '../server/carrier.ts';

/** These clients follow no redirect unless the program tells them to. */
const nonFollowingAgent = /^(?:Java-http-client|python-httpx)\//;
/** These follow it only for a read: `urllib` always, and `HttpURLConnection` if it streams its body. */
const readFollowingAgent = /^(?:Python-urllib|Java)\//;
const dotSegment = /^[^?]*\/\.\.?(?:[/?]|$)/;

export function cannotBeRedirected({ method, url = '', headers }: RequestHead): boolean {
  // Safety: a body without a length comes from a stream, which the client cannot read twice. Python's requests follows
  // a redirect all the same, with an empty body that the leader would store.
  if (headers['transfer-encoding'] !== undefined) return true;
  // Safety: Go sends the key `a/../b` as it is, but resolves it to `b` in a Location.
  if (url.includes('/.') && dotSegment.test(url)) return true;
  const agent = headers['user-agent'];
  // Python's http.client follows no redirect either. It sends no name, but always this header.
  if (agent === undefined) return headers['accept-encoding'] !== undefined;
  if (readFollowingAgent.test(agent)) return method !== 'GET' && method !== 'HEAD';
  return nonFollowingAgent.test(agent);
}
