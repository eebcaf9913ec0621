/** Parses the nodes and names that an operator gives to `flotilla init` and `flotilla cert`. */
import { isIP } from 'node:net';
import { domainToASCII } from 'node:url';
import { nodeIdPattern } from '../../api/member-fields.ts';
import { SetupError } from './setup-error.ts';

export interface NodeAddress {
  readonly nodeId: string;
  /** A lowercase DNS name or an IP address, without brackets. */
  readonly host: string;
  readonly httpPort: number;
  readonly peerPort: number;
  readonly zone?: string | undefined;
}

const firstHttpPort = 7001;
const peerPortOffset = 100;
const forms = 'ID=HOST or ID=HOST:HTTPPORT:PEERPORT, with an IPv6 address in brackets, and optionally @ZONE at the end';

/**
 * Parses entries of the form `ID=HOST[:HTTPPORT:PEERPORT][@ZONE]`. A node without ports gets 7001 and 7101, or the next
 * pair that is free on its host. Throws a `SetupError` if an entry is invalid, or conflicts with another or `existing`.
 */
export function parseNodes(entries: readonly string[], existing: readonly NodeAddress[] = []): NodeAddress[] {
  const parsed = entries.map(parseEntry);
  const ids = new Set<string>();
  const owners = new Map<string, string>();
  const socket = (host: string, port: number): string => hostPort(host === 'localhost' ? '127.0.0.1' : host, port);
  const orForget = (owner: string): string =>
    existing.some(({ nodeId }) => nodeId === owner)
      ? ` If ${owner} was removed from the cluster, first run "flotilla cert forget ${owner}".`
      : '';
  const claim = (nodeId: string, host: string, port: number): void => {
    const owner = owners.get(socket(host, port));
    if (owner !== undefined) {
      const conflict = `${nodeId} cannot use ${hostPort(host, port)}: ${owner} uses it`;
      throw new SetupError(`${conflict}. Choose another port.${orForget(owner)}`);
    }
    owners.set(socket(host, port), nodeId);
  };
  for (const { nodeId, host, httpPort, peerPort } of [...existing, ...parsed]) {
    // Ids name directories and are compared with DNS names, and both may ignore case.
    if (ids.has(nodeId.toLowerCase())) {
      throw new SetupError(`the node id ${nodeId} is taken. Choose another.${orForget(nodeId)}`);
    }
    ids.add(nodeId.toLowerCase());
    for (const port of [httpPort, peerPort]) if (port !== undefined) claim(nodeId, host, port);
  }
  return parsed.map((node) => {
    const { nodeId, host, httpPort, peerPort } = node;
    if (httpPort !== undefined && peerPort !== undefined) return { ...node, httpPort, peerPort };
    let port = firstHttpPort;
    while (owners.has(socket(host, port)) || owners.has(socket(host, port + peerPortOffset))) port += 1;
    for (const free of [port, port + peerPortOffset]) claim(nodeId, host, free);
    return { ...node, httpPort: port, peerPort: port + peerPortOffset };
  });
}

/**
 * Turns each entry into `count` entries on its host: `a=HOST` becomes `a-1=HOST`, `a-2=HOST` and so on. Ports that an
 * entry names are those of its first node, and count up from there.
 */
export function repeatPerHost(entries: readonly string[], count: number): readonly string[] {
  if (count === 1) return entries;
  return entries.map(parseEntry).flatMap(({ nodeId, host, httpPort, peerPort, zone }) =>
    Array.from({ length: count }, (_, index) => {
      const id = `${nodeId}-${index + 1}`;
      if (httpPort === undefined || peerPort === undefined) return withZone(`${id}=${bracketed(host)}`, zone);
      return formatNode({ nodeId: id, host, httpPort: httpPort + index, peerPort: peerPort + index, zone });
    }),
  );
}

/** The `host` label that nodes on one machine share. Only loopback aliases are recognized as the same machine. */
export function hostLabel({ host }: Pick<NodeAddress, 'host'>): string {
  return host === 'localhost' || host === '::1' ? '127.0.0.1' : host;
}

/** Those of `nodes` that run on the same machine as `node`. */
export function onHostOf(node: NodeAddress, nodes: readonly NodeAddress[]): NodeAddress[] {
  return nodes.filter((other) => hostLabel(other) === hostLabel(node));
}

/** The inverse of `parseNodes`. */
export function formatNode({ nodeId, host, httpPort, peerPort, zone }: NodeAddress): string {
  return withZone(`${nodeId}=${hostPort(host, httpPort)}:${peerPort}`, zone);
}

function withZone(entry: string, zone: string | undefined): string {
  return zone === undefined ? entry : `${entry}@${zone}`;
}

export function hostPort(host: string, port: number): string {
  return `${bracketed(host)}:${port}`;
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Returns the canonical form of a DNS name or IP address, which is what clients compare with a certificate. */
export function parseHost(text: string): string {
  const bare = /^\[(.*:.*)\]$/.exec(text)?.[1] ?? text;
  const host = isIP(bare) === 0 ? dnsName(bare) : ipAddress(bare);
  if (host === undefined) throw new SetupError(`${JSON.stringify(text)} is not a valid host name or IP address.`);
  if (host === '0.0.0.0' || host === '::') {
    throw new SetupError(`${text} is a wildcard. Give the address at which other machines reach the node.`);
  }
  return host;
}

function ipAddress(text: string): string | undefined {
  if (isIP(text) === 4) return text;
  // A zone, as in fe80::1%eth0, has no meaning on other machines, and URLs reject it.
  return URL.parse(`https://[${text}]`)?.hostname.slice(1, -1);
}

function dnsName(text: string): string | undefined {
  // domainToASCII drops a path or query, and reads "10.1" as an IP address.
  const name = /^[\p{L}\p{M}\p{N}._-]+$/u.test(text) ? domainToASCII(text).replace(/\.$/, '') : '';
  const isValid = name.length <= 253 && name.split('.').every((label) => /^\w(?:[\w-]{0,61}\w)?$/.test(label));
  return isValid && isIP(name) === 0 ? name : undefined;
}

type NodeEntry = Pick<NodeAddress, 'nodeId' | 'host'> & Partial<NodeAddress>;

function parseEntry(entry: string): NodeEntry {
  const at = entry.indexOf('@');
  if (at === -1) return parseAddress(entry);
  const zone = entry.slice(at + 1).trim();
  // An address or a port after the @ means that the entry was written like user@host, or in the wrong order.
  if (!/^[\p{L}\p{M}\p{N} ._/-]{1,64}$/u.test(zone) || isIP(zone) !== 0) {
    throw new SetupError(
      `invalid zone in ${JSON.stringify(entry)}. End the entry with a name of 1 to 64 letters, digits, spaces ` +
        'and . _ / -, like n1=10.0.0.1@eu-west-1a.',
    );
  }
  return { ...parseAddress(entry.slice(0, at)), zone };
}

function parseAddress(entry: string): NodeEntry {
  const malformed = new SetupError(`invalid node ${JSON.stringify(entry)}. Write ${forms}.`);
  const [nodeId, address, ...rest] = entry.split('=').map((part) => part.trim());
  if (nodeId === undefined || address === undefined || rest.length > 0) throw malformed;
  if (!new RegExp(nodeIdPattern).test(nodeId) || /^\.\.?$/.test(nodeId)) {
    throw new SetupError(`invalid node id ${JSON.stringify(nodeId)}. Use 1 to 64 of the characters A-Z a-z 0-9 . _ -`);
  }
  // Without brackets, "::1:7001:7101" is a valid address, so a bare one is accepted only if it cannot end in ports.
  if (isIP(address) === 6 && !/:\d{2,}:\d{2,}$/.test(address)) return { nodeId, host: parseHost(address) };
  const [, host, http, peer] = /^(\[.*\]|[^:]+)(?::(\d+):(\d+))?$/.exec(address) ?? [];
  if (host === undefined) throw malformed;
  if (http === undefined) return { nodeId, host: parseHost(host) };
  const [httpPort, peerPort] = [Number(http), Number(peer)];
  if ([httpPort, peerPort].some((port) => port < 1 || port > 65_535)) {
    throw new SetupError(`invalid node ${JSON.stringify(entry)}. Ports range from 1 to 65535.`);
  }
  return { nodeId, host: parseHost(host), httpPort, peerPort };
}
