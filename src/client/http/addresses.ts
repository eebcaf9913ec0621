/** Parses configured addresses (`localhost:7001`, `https://proxy/flotilla`) and advertised ones. */
import { redactTokens } from '../../api/tokens.ts';
import { invalidArgument } from '../flotilla-error.ts';

const portDefault = 7001;

/**
 * Returns distinct URLs without a trailing slash, all with the same scheme: `https:` if `tls` is set or any address
 * asks for it. Throws a FlotillaError (`invalid_argument`) that names the bad address.
 */
export function parseServers(servers: string | readonly string[], { tls = false } = {}): string[] {
  const given: unknown[] = [servers].flat();
  if (!given.every((text) => typeof text === 'string')) {
    throw invalidArgument('The servers must be a string or an array of strings, as in connect("localhost:7001").');
  }
  const named = given.flatMap((text) => text.split(','));
  const addresses = named.map((address) => address.trim()).filter((address) => address !== '');
  if (addresses.length === 0)
    throw invalidArgument('No server address was given. Pass at least one, such as localhost:7001.');
  const protocol = tls || addresses.some((address) => /^https:\/\//i.test(address)) ? 'https:' : 'http:';
  return [...new Set(addresses.map((address) => parseServer(address, protocol)))];
}

export function usesTls(node: string): boolean {
  return node.startsWith('https:');
}

/** The same host and port as `address`, reached with or without TLS. Undefined unless it is an HTTP or HTTPS URL. */
export function withTls(address: string, tls: boolean): string | undefined {
  const url = parseUrl(address);
  if (url?.protocol !== 'http:' && url?.protocol !== 'https:') return undefined;
  return new URL(`${tls ? 'https' : 'http'}://${url.hostname}:${portOf(url)}`).origin;
}

/** The path under which a proxy serves the API, without a trailing slash. Empty for a node's own address. */
export function prefixOf({ pathname }: URL): string {
  return pathname.replace(/\/+$/, '');
}

/** The name or IP address, without brackets. */
export function hostOf(node: string): string {
  return new URL(node).hostname.replace(/^\[|\]$/g, '');
}

export interface Address {
  /** The name or IP address, without brackets. */
  readonly host: string;
  readonly port: number;
  /** The value of the Host header. */
  readonly authority: string;
  readonly prefix: string;
}

export function addressOf(node: string): Address {
  const url = new URL(node);
  return { host: hostOf(node), port: portOf(url), authority: url.host, prefix: prefixOf(url) };
}

export function portOf({ port, protocol }: URL): number {
  if (port !== '') return Number(port);
  return protocol === 'https:' ? 443 : 80;
}

export function isLoopback(node: string): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(node).hostname);
}

function parseServer(address: string, protocol: 'http:' | 'https:'): string {
  const hasScheme = /^[a-z][a-z0-9+.-]*:\/\//i.test(address);
  const url = parseUrl(hasScheme ? address : `${protocol}//${address}`);
  if (url === undefined || url.hostname === '') throw bad(address, 'is not a valid address');
  if (url.username !== '' || url.password !== '') throw bad(address, 'must not contain credentials');
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw bad(address, 'must use HTTP or HTTPS');
  if (url.search !== '' || url.hash !== '') throw bad(address, 'must not have a query or fragment');
  if (/^\/v1(\/kv(\/|$)|$)/.test(prefixOf(url))) throw bad(address, 'must not include /v1, which the client adds');
  if (url.protocol !== protocol) {
    throw invalidArgument(
      `The server ${quoted(address)} uses plain HTTP, but a CA or another address asks for TLS. Write it with https://.`,
    );
  }
  // A URL defaults to its scheme's port, and a bare host to Flotilla's.
  if (!hasScheme && !/^[^/]*:\d+(\/|$)/.test(address)) url.port = String(portDefault);
  return url.origin + prefixOf(url);
}

function parseUrl(text: string): URL | undefined {
  return URL.canParse(text) ? new URL(text) : undefined;
}

function bad(address: string, problem: string): Error {
  return invalidArgument(
    `The server ${quoted(address)} ${problem}. Use the form localhost:7001 or http://localhost:7001.`,
  );
}

/** Hides a token that was written into an address by mistake. */
function quoted(address: string): string {
  return JSON.stringify(redactTokens(address));
}
