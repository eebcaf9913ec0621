/** Recognizes the requests that a 307 would fail or corrupt. They are forwarded, unless they ask for a redirect. */
import type { RequestHead } from '../server/carrier.ts';

/** These clients follow no redirect unless the program tells them to. `Ruby` is `Net::HTTP`. */
const nonFollowingAgent = startsWithAny([
  /Java-http-client\/|ReactorNetty\//,
  /python-httpx\/|HTTPie\//,
  /Ruby$|Faraday v|excon\/|http\.rb\//,
  /Mojolicious /,
]);
/** These follow it only for a read. `Java/` is `HttpURLConnection`, which does so if it streams its body. */
const readFollowingAgent = startsWithAny([
  /Java\/|Apache-HttpClient\/4\.|okhttp\/(?:[23]|4\.[0-5])\.|[Kk]tor[ -]client/,
  /Python-urllib\/|Python-httplib2\//,
  /rest-client\//,
  /libwww-perl\/|lwp-request\/|HTTP-Tiny\//,
  /Dart\//,
]);
/** Before 3.13, aiohttp may follow it without the body, if that is a file, a `StringIO` or a `BytesIO`. */
const bodyDroppingAgent = /^Python\/\S+ aiohttp\/3\.(?:\d|1[0-2])\./;
const dotSegment = /^[^?]*\/\.\.?(?:[/?]|$)/;

export function cannotBeRedirected({ method, url = '', headers }: RequestHead): boolean {
  // A body without a length comes from a stream, which the client cannot read twice. Python's requests follows a
  // redirect all the same, with an empty body.
  if (headers['transfer-encoding'] !== undefined) return true;
  // Safety: Go sends the key `a/../b` as it is, but resolves it to `b` in a Location.
  if (url.includes('/.') && dotSegment.test(url)) return true;
  const agent = headers['user-agent'];
  // Python's http.client follows no redirect either. It sends no name, but always this header.
  if (agent === undefined) return headers['accept-encoding'] !== undefined;
  if (nonFollowingAgent.test(agent)) return true;
  if (method === 'GET' || method === 'HEAD') return false;
  return readFollowingAgent.test(agent) || (method !== 'DELETE' && bodyDroppingAgent.test(agent));
}

function startsWithAny(patterns: readonly RegExp[]): RegExp {
  return new RegExp(`^(?:${patterns.map(({ source }) => source).join('|')})`);
}
