/** Opens the client's connections. For TLS, it checks the trusted CAs and explains handshake failures. */
import { X509Certificate } from 'node:crypto';
import { connect, isIP, type Socket } from 'node:net';
import { isUint8Array } from 'node:util/types';
import { hostNames } from '../../base/host-names.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { clientLimits } from '../limits.ts';
import type { TlsOptions } from '../options/security.ts';

export interface DialTarget {
  readonly host: string;
  readonly port: number;
  /** From the `session` event of an earlier connection to this address. */
  readonly tlsSession?: Buffer | undefined;
}

/** Opens a connection. The bytes that `onBytes` receives are valid only during the call. */
export type Dial = (target: DialTarget, onBytes: (bytes: Buffer) => void) => Socket;

export interface Transport {
  /** Opens every connection of the store. */
  readonly dial: Dial;
  /** Names the other end in errors, if its address would mislead. */
  readonly describe?: () => string;
}

/** `ca`: PEM certificates. */
export function createTransport(useTls: boolean, ca: readonly string[] | undefined): Transport {
  const resolving = hostNames.socketOptions(clientLimits.connectTimeoutMs / 2);
  const tuned = (socket: Socket): Socket => socket.setNoDelay(true).setKeepAlive(true, clientLimits.tcpKeepAliveMs);
  if (!useTls) {
    // The `onread` option would save an allocation, but the sockets of nock and msw ignore it.
    const dial: Dial = ({ host, port }, onBytes) => tuned(connect({ host, port, ...resolving })).on('data', onBytes);
    return { dial };
  }
  // Loaded on demand, so that a plaintext command starts faster.
  const tls = process.getBuiltinModule('node:tls');
  // A cluster's CA may be an intermediate.
  const trust = ca && { ca: [...ca], allowPartialTrustChain: true };
  // Explicit, because NODE_TLS_REJECT_UNAUTHORIZED=0 would otherwise hand the token to any server.
  const verified = { ...resolving, secureContext: tls.createSecureContext(trust), rejectUnauthorized: true };
  const dial: Dial = ({ host, port, tlsSession: session }, onBytes) => {
    // SNI may not carry an IP address (RFC 6066, section 3).
    const sni = isIP(host) === 0 && { servername: host };
    const socket = tls.connect({ host, port, session, ...sni, ...verified });
    // Safety: Bun checks the CA but not the host. A resumed session has passed this check on an earlier connection.
    const checkHost = (): void => {
      const error = socket.isSessionReused() ? undefined : tls.checkServerIdentity(host, socket.getPeerCertificate());
      if (error !== undefined) socket.destroy(error);
    };
    // Other runtimes check it themselves, and there nock and msw report a connection before it has a certificate.
    if ('bun' in process.versions) socket.once('secureConnect', checkHost);
    return tuned(socket).on('data', onBytes);
  };
  return { dial };
}

/** Validates the `tls` option and returns its CAs as PEM. Throws a FlotillaError (`invalid_argument`). */
export function trustedCas(tls: unknown): string[] | undefined {
  if (typeof tls !== 'object' || tls === null || isUint8Array(tls)) {
    throw invalidArgument('tls must be an object: { ca } for a private CA, or {} for the CAs that Node.js trusts.');
  }
  const unknown = Object.keys(tls).find((name) => name !== 'ca');
  if (unknown !== undefined) throw invalidArgument(`tls has no option ${JSON.stringify(unknown)}. It takes only ca.`);
  const { ca } = tls as TlsOptions;
  if (ca === undefined) return undefined;
  const sources = [ca].flat().map(certificatesIn);
  if (sources.length === 0 || sources.some((certificates) => certificates.length === 0)) {
    throw invalidArgument("tls.ca must be the contents of a certificate file, as in readFileSync('ca.pem').");
  }
  return sources.flat();
}

/**
 * The certificates of a PEM bundle or a DER file, each as PEM. Empty if there is none or one is malformed, which
 * OpenSSL would ignore silently.
 */
export function certificatesIn(source: unknown): string[] {
  if (typeof source !== 'string' && !isUint8Array(source)) return [];
  const bytes = Buffer.from(source);
  const blocks = [...bytes.toString().matchAll(/-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----/g)];
  const encoded = blocks.length === 0 ? [bytes] : blocks.map(([, base64 = '']) => Buffer.from(base64, 'base64'));
  try {
    return encoded.map((der) => new X509Certificate(der).toString());
  } catch {
    return [];
  }
}

const untrusted = "its certificate is not signed by a trusted CA; pass the cluster's ca.pem as tls.ca or --ca";

const handshakeFailures: Readonly<Record<string, string>> = {
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: untrusted,
  UNABLE_TO_GET_ISSUER_CERT: untrusted,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: untrusted,
  SELF_SIGNED_CERT_IN_CHAIN: untrusted,
  DEPTH_ZERO_SELF_SIGNED_CERT: untrusted,
  CERT_SIGNATURE_FAILURE: untrusted,
  CERT_HAS_EXPIRED: "its certificate or the CA's has expired; renew it, or correct this machine's clock",
  CERT_NOT_YET_VALID: "its certificate is not valid yet; check this machine's clock",
  INVALID_PURPOSE: 'its certificate does not allow serverAuth; issue one that does',
};

/** Says what went wrong in a handshake and what to do. Undefined if the connection merely broke. */
export function handshakeFailure(error: Error, certificateRejected: boolean): string | undefined {
  const { code = '', message, cert } = error as NodeJS.ErrnoException & { cert?: { subjectaltname?: string } };
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const names = cert?.subjectaltname ?? 'no host';
    return `its certificate is for ${names}; connect by a name that it lists, or issue one for this address`;
  }
  if (code in handshakeFailures) return handshakeFailures[code];
  if (certificateRejected) return `its certificate was rejected: ${message}`;
  if (code !== 'EPROTO' && !code.startsWith('ERR_SSL_')) return undefined;
  return /wrong version number|packet length too long/.test(message)
    ? 'it does not speak TLS; check the port, or use http:// without a CA'
    : `the handshake failed: ${/SSL routines:[^:]*:([^:]+)/.exec(message)?.[1] ?? code}`;
}
