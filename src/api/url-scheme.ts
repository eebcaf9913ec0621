/** A node serves HTTP and HTTPS on the same port, so the scheme is not part of its address. */

export type Scheme = 'http' | 'https';

/** Replaces the scheme of a member URL. An omitted port is spelled out, because the default differs by scheme. */
export function withScheme(url: string, scheme: Scheme): string {
  const [, current, authority] = /^(https?):\/\/([^/]+)$/.exec(url) ?? [];
  if (authority === undefined || current === scheme) return url;
  const port = /:\d+$/.test(authority) ? '' : current === 'http' ? ':80' : ':443';
  return `${scheme}://${authority}${port}`;
}

/** Whether two member URLs name the same host and port. */
export function isSameAddress(a: string, b: string): boolean {
  return (
    a === b || withScheme(a, 'https') === withScheme(b, 'https') || withScheme(a, 'http') === withScheme(b, 'http')
  );
}
