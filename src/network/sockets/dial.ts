/** Opens every connection that a node makes, except for its request to join, which the client sends. */
import { Agent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { connect, isIP, type Socket } from 'node:net';
import * as tls from 'node:tls';
import { hostNames } from '../../base/host-names.ts';
import { identityProblem } from './peer-identity.ts';
import { sharedBufferReader, type OnBytes } from './read-in-place.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface DialTarget extends Address {
  /** An IP address to try while `host` does not resolve. */
  readonly fallbackIp?: () => string | undefined;
}

/** How long a connection waits for the first lookup of a name. Peers are redialed, and then find its result. */
const peerLookupWaitMs = 500;
const httpLookupWaitMs = 4000;

/** Connects to a peer. `onBytes` must copy what it keeps: see read-in-place.ts. */
export function dial({ host, port, fallbackIp }: DialTarget, onBytes: OnBytes): Socket {
  const resolving = hostNames.socketOptions(peerLookupWaitMs, fallbackIp);
  return connect({ host, port, ...resolving, onread: sharedBufferReader(onBytes) }).resume();
}

/**
 * Connects to a peer with mutual TLS. The socket emits 'secureConnect' only if the CA signed the peer's certificate and
 * it names `nodeId`. The host is not checked: the id is what matters, and it stays the same behind any proxy.
 */
export function dialTls(
  { host, port, fallbackIp, nodeId }: DialTarget & { readonly nodeId: string },
  secureContext: tls.SecureContext,
  onBytes: OnBytes,
): Socket {
  const checkServerIdentity = (_host: string, certificate: tls.PeerCertificate): Error | undefined => {
    const problem = identityProblem(certificate, nodeId);
    return problem === undefined ? undefined : new Error(problem);
  };
  // Proxies route by SNI, which may carry neither an IP address nor a trailing dot (RFC 6066, section 3).
  const sni = isIP(host) === 0 && { servername: host.replace(/\.$/, '') };
  const resolving = hostNames.socketOptions(peerLookupWaitMs, fallbackIp);
  // Explicit, because NODE_TLS_REJECT_UNAUTHORIZED changes the default.
  const verified = { secureContext, rejectUnauthorized: true, checkServerIdentity };
  return tls.connect({ host, port, ...sni, ...resolving, ...verified }).on('data', onBytes);
}

/** Opens the connections for HTTP requests that bypass the client, such as those of `flotilla doctor`. */
export function createHttpAgent(): Agent {
  return new Agent({ keepAlive: true, ...hostNames.socketOptions(httpLookupWaitMs) });
}

/** Like `createHttpAgent`, with TLS. Trusts the PEM certificates in `ca`, or else the CAs that Node.js trusts. */
export function createHttpsAgent(ca: string[] | undefined): Agent {
  const verified = { rejectUnauthorized: true, ca, allowPartialTrustChain: ca !== undefined };
  return new HttpsAgent({ keepAlive: true, ...verified, ...hostNames.socketOptions(httpLookupWaitMs) });
}
