/**
 * Decides which addresses a member advertises.
 *
 * Unless an `advertise` setting fixes it, an address comes from the bootstrap list or from the member's record. If that
 * differs from the listener, either the node has moved or a proxy is in front of it. The data directory tells the two
 * apart: it remembers where the node has listened, and a host or port that was the node's own follows its listener.
 */
import { formatAddress, hostAndPort, isWildcard, type HostAndPort } from '../../../base/addresses.ts';
import { isLoopback } from '../../../base/loopback.ts';
import { isSameAddress } from '../../../api/url-scheme.ts';
import type { NodeAddresses } from '../../../cluster/map/descriptors.ts';
import type { AdvertiseOrigins, Config } from '../../../config/config.ts';
import type { Listeners } from '../../../storage/directory/identity.ts';

type Kind = keyof NodeAddresses;

export interface AdvertisedInput {
  readonly config: Pick<Config, 'http' | 'peer' | 'bootstrap' | 'tls'>;
  readonly origins: AdvertiseOrigins;
  /** Where the node has listened, including this start. */
  readonly listeners: readonly Listeners[];
  /** The node's addresses in its stored map. */
  readonly recorded: NodeAddresses | undefined;
}

export interface Advertised {
  readonly addresses: NodeAddresses;
  readonly warnings: readonly string[];
}

const listenersMax = 16;

/** Adds the current listeners. The first are always kept, because the bootstrap list goes on naming them. */
export function withListeners(earlier: readonly Listeners[], { http, peer }: Pick<Config, Kind>): readonly Listeners[] {
  const current = { http: formatAddress(http), peer: formatAddress(peer) };
  if (earlier.some((one) => one.http === current.http && one.peer === current.peer)) return earlier;
  return [...earlier.slice(0, 1), ...earlier.slice(1).slice(2 - listenersMax), current];
}

export function advertisedAddresses(input: AdvertisedInput): Advertised {
  const [http, peer] = [resolve('http', input), resolve('peer', input)];
  const warnings = [http.warning, peer.warning].filter((warning) => warning !== undefined);
  return { addresses: { http: http.address, peer: peer.address }, warnings };
}

function resolve(kind: Kind, input: AdvertisedInput): { readonly address: string; readonly warning?: string } {
  const { config, origins, listeners, recorded } = input;
  const listener = config[kind];
  // `flotilla node add` may have given a joined node other addresses than it derives from its listeners.
  const hasJoined = origins[kind] === 'derived' && config.bootstrap === undefined;
  const known = (hasJoined ? recorded?.[kind] : undefined) ?? listener.advertise;
  const earlier = listeners.map((one) => hostAndPort(one[kind]));
  const before = hostAndPort(known);
  const after = follow(before, listener, earlier);
  const moved = formatAddress(after) !== formatAddress(before);
  if (moved && origins[kind] === 'fixed') {
    const warning = `this node now listens on ${formatAddress(listener)}, but ${kind}.advertise is still ${known}`;
    return { address: known, warning: `${warning}: update it, unless that address is forwarded to this node` };
  }
  const scheme = kind === 'peer' ? '' : config.tls.http === 'required' ? 'https://' : /^\w+:\/\//.exec(known)?.[0];
  const address = moved ? `${scheme ?? ''}${formatAddress(after)}` : known;
  if (isSameAddress(address, listener.advertise)) return { address: listener.advertise };
  if (!moved) return { address };
  return { address, warning: `this node has moved from ${known} to ${address}: set ${kind}.advertise to confirm that` };
}

function follow(address: HostAndPort, listener: HostAndPort, earlier: readonly HostAndPort[]): HostAndPort {
  // A listener that retreats to loopback has been put behind a proxy. Other machines could not reach it there.
  if (isLoopback(listener.host) && !isLoopback(address.host)) return address;
  const followsHost = !isWildcard(listener.host) && earlier.some(({ host }) => host === address.host);
  const followsPort = earlier.some(({ port }) => port === address.port);
  return { host: followsHost ? listener.host : address.host, port: followsPort ? listener.port : address.port };
}
