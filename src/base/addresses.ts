/** Peer addresses (`host:port`) and member URLs, in the forms that the configuration accepts. */

export interface HostAndPort {
  /** An IPv6 address has no brackets. */
  readonly host: string;
  readonly port: number;
}

/** Accepts a peer address or a member URL. */
export function hostAndPort(address: string): HostAndPort {
  const [, scheme, host = '', port] = /^(?:(https?):\/\/)?(.*?)(?::(\d+))?$/.exec(address) ?? [];
  return { host: host.replace(/^\[(.*)\]$/, '$1'), port: Number(port ?? (scheme === 'https' ? 443 : 80)) };
}

export function formatAddress({ host, port }: HostAndPort): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}
