/** Explains a response that no node sent. Most come from a reverse proxy or load balancer. */

/** A proxy sends these instead of passing the whole request on, so the request has had no effect. */
const sizeLimits: Readonly<Record<number, string>> = {
  413: "the request body exceeds the proxy's limit; raise that limit (client_max_body_size in nginx)",
  414: "the URL exceeds the proxy's limit; raise that limit (large_client_header_buffers in nginx)",
  431: "the headers exceed the proxy's limit; raise that limit",
};

const needsLogin = 'the proxy refused access; check its access rules';

const causes: Readonly<Record<number, string>> = {
  ...sizeLimits,
  401: needsLogin,
  403: needsLogin,
  407: needsLogin,
  408: "the request took too long to arrive; raise the proxy's timeout",
  429: "the proxy's rate limit was exceeded",
  502: "the proxy got no valid response from a node; check the nodes and the proxy's upstream addresses",
  503: "the proxy has no node available; check the nodes and the proxy's limits",
  504: "the proxy gave up waiting for a node; check the nodes and the proxy's timeout (proxy_read_timeout in nginx)",
};

export function exceedsProxyLimit(status: number): boolean {
  return status in sizeLimits;
}

export function isProxyStatus(status: number): boolean {
  return status in causes;
}

/** Continues a sentence that starts with the address. */
export function foreignReason(status: number): string {
  const cause = causes[status];
  return cause === undefined ? `responded ${status}, but not as a Flotilla node` : `responded ${status}: ${cause}`;
}
