/** Opens every connection that a node makes. */
import { Agent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { connect, type Socket } from 'node:net';
import * as tls from 'node:tls';
import { identityProblem } from './peer-identity.ts';
import { sharedBufferReader, type OnBytes } from './read-in-place.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Connects to a peer. `onBytes` must copy what it keeps: see read-in-place.ts. */
export function dial({ host, port }: Address, onBytes: OnBytes): Socket {
  return connect({ host, port, onread: sharedBufferReader(onBytes) }).resume();
}

/**
 * Connects to a peer with mutual TLS. The socket emits 'secureConnect' only if the CA signed the peer's certificate and
 * that names `nodeId`. The host is not checked: the id is what matters, and it stays the same behind any proxy.
 */
export function dialTls(
  { host, port, nodeId }: Address & { readonly nodeId: string },
  secureContext: tls.SecureContext,
  onBytes: OnBytes,
): Socket {
  const checkServerIdentity = (_host: string, certificate: tls.PeerCertificate): Error | undefined => {
    const problem = identityProblem(certificate, nodeId);
    return problem === undefined ? undefined : new Error(problem);
  };
  // Explicit, because NODE_TLS_REJECT_UNAUTHORIZED changes the default.
  return tls.connect({ host, port, secureContext, rejectUnauthorized: true, checkServerIdentity }).on('data', onBytes);
}

/** Opens the connections for a node's own HTTP requests, such as the request to join. */
export function createHttpAgent(): Agent {
  return new Agent({ keepAlive: true });
}

/** Like `createHttpAgent`, with TLS. Trusts the PEM certificates in `ca`, or else the CAs that Node.js trusts. */
export function createHttpsAgent(ca: string[] | undefined): Agent {
  return new HttpsAgent({ keepAlive: true, rejectUnauthorized: true, ca, allowPartialTrustChain: ca !== undefined });
}
