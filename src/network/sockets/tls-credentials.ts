/** Turns a node's PEM files into credentials, after checking that its peers and clients could accept them. */
import type { X509Certificate } from 'node:crypto';
import { Duplex } from 'node:stream';
import { connect, createSecureContext, createServer, type SecureContext, type TLSSocket } from 'node:tls';
import { identityProblem } from './peer-identity.ts';
import { parseCertificates, parsePrivateKey, TlsFileError, toPem, type PemFile } from './pem-files.ts';

export interface TlsFiles {
  readonly cert: PemFile;
  readonly key: PemFile;
  readonly ca: PemFile | undefined;
}

export interface Credentials {
  /** Options for `node:tls`. Without `ca`, it trusts the public CAs, so peer TLS always has one. */
  readonly pem: { readonly cert: string; readonly key: string; readonly ca?: string };
  /** For dialing peers. */
  readonly context: SecureContext;
  readonly certificate: X509Certificate;
  /** The intermediates and the CA above `certificate`, as far as the files contain them. */
  readonly issuers: readonly X509Certificate[];
  /** The certificates in the CA file. */
  readonly authorities: readonly X509Certificate[];
}

export interface Requirements {
  /** The id that the certificate must prove to peers. Undefined if it only serves clients. */
  readonly nodeId: string | undefined;
  readonly nowMs: number;
}

const usages = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

/** Rejects with a `TlsFileError`. */
export async function buildCredentials(files: TlsFiles, requirements: Requirements): Promise<Credentials> {
  const chain = parseCertificates(files.cert);
  const key = parsePrivateKey(files.key);
  const authorities = files.ca && parseCertificates(files.ca);
  const certificate = chain.find((candidate) => candidate.checkPrivateKey(key));
  if (certificate === undefined) {
    throw new TlsFileError(files.key, `the key does not match the certificate in ${files.cert.path}`);
  }
  const intermediates = chain.filter((other) => other !== certificate);
  const problem = validityProblem(certificate, requirements.nowMs) ?? purposeProblem(certificate, requirements);
  if (problem !== undefined) throw new TlsFileError(files.cert, problem);
  const pem = {
    cert: [certificate, ...intermediates].join(''),
    key: key.export({ type: 'pkcs8', format: 'pem' }),
    ...(authorities && { ca: authorities.map(asTrustAnchor).join('') }),
  };
  const context = contextOf(pem, files);
  const issuers = issuersOf(certificate, [...(authorities ?? []), ...intermediates]);
  if (files.ca !== undefined && requirements.nodeId !== undefined) {
    const code = await tryHandshake(pem, context);
    if (code !== undefined) throw new TlsFileError(files.cert, trustProblem(code, files.ca));
  }
  return { pem, context, certificate, issuers, authorities: authorities ?? [] };
}

function validityProblem({ validFrom, validTo }: X509Certificate, nowMs: number): string | undefined {
  const [from, to] = [new Date(validFrom), new Date(validTo)];
  if (nowMs > to.getTime()) return `the certificate expired at ${to.toISOString()}. Issue a new one`;
  if (nowMs < from.getTime()) return `the certificate is not valid before ${from.toISOString()}. Check the clock`;
  return undefined;
}

function purposeProblem(certificate: X509Certificate, { nodeId }: Requirements): string | undefined {
  const identity = nodeId === undefined ? undefined : identityProblem(certificate.toLegacyObject(), nodeId);
  if (identity !== undefined) return `${identity}. Use the node id as its common name or as a DNS name`;
  // Despite its name, this is the extended key usage. A certificate without that extension allows every usage.
  const allowed = certificate.keyUsage as readonly string[] | undefined;
  const needed = nodeId === undefined ? (['serverAuth'] as const) : (['serverAuth', 'clientAuth'] as const);
  const missing = needed.filter((usage) => allowed?.includes(usages[usage]) === false);
  if (missing.length === 0) return undefined;
  return `the certificate lacks the extended key usage ${missing.join(' and ')}. Issue it with ${needed.join(' and ')}`;
}

function contextOf(pem: Credentials['pem'], files: TlsFiles): SecureContext {
  try {
    return createSecureContext({ ...pem, minVersion: 'TLSv1.3' });
  } catch (error) {
    // For example, a key that is too short.
    throw new TlsFileError(files.cert, `OpenSSL rejects the certificate or its key: ${(error as Error).message}`);
  }
}

/** OpenSSL's trust settings for serverAuth and clientAuth, as `openssl x509 -addtrust` appends them. */
const trustSettings = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex');

/**
 * OpenSSL ends a chain only at a root, unless a certificate is marked as trusted. The mark lets a cluster trust its own
 * intermediate without trusting everything else under a company's root.
 */
function asTrustAnchor({ raw }: X509Certificate): string {
  return toPem('TRUSTED CERTIFICATE', Buffer.concat([raw, trustSettings]));
}

/** Only for reporting expiry. Of a CA that was renewed with the same key, the later certificate counts. */
function issuersOf(certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] {
  const issuer = candidates
    .filter((candidate) => certificate.checkIssued(candidate) && certificate.verify(candidate.publicKey))
    .toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))[0];
  if (issuer === undefined) return [];
  const others = candidates.filter(({ publicKey }) => !publicKey.equals(issuer.publicKey));
  return [issuer, ...issuersOf(issuer, others)];
}

/**
 * Connects the node to itself in memory, so that OpenSSL verifies the chain exactly as a peer will, in both roles.
 * Resolves with OpenSSL's error code, or undefined on success.
 */
function tryHandshake(pem: Credentials['pem'], secureContext: SecureContext): Promise<string | undefined> {
  const pipeTo = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write(chunk, _encoding, done) {
        setImmediate(() => other().push(chunk));
        done();
      },
    });
  const near: Duplex = pipeTo(() => far);
  const far: Duplex = pipeTo(() => near);
  return new Promise<string | undefined>((resolve) => {
    const fail = (error: NodeJS.ErrnoException): void => resolve(error.code ?? error.message);
    createServer({ ...pem, requestCert: true, rejectUnauthorized: false })
      .on('secureConnection', (socket: TLSSocket) => {
        socket.on('error', fail);
        resolve(socket.authorized ? undefined : String(socket.authorizationError));
      })
      .on('tlsClientError', fail)
      .emit('connection', far);
    const checkServerIdentity = (): undefined => undefined;
    connect({ socket: near, secureContext, rejectUnauthorized: true, checkServerIdentity }).on('error', fail);
  }).finally(() => {
    near.destroy();
    far.destroy();
  });
}

function trustProblem(code: string, ca: PemFile): string {
  if (/ISSUER|SELF_SIGNED|SIGNATURE/.test(code) && !code.startsWith('ERR_')) {
    return `the certificate is not signed by a CA in ${ca.path} (${code}). Check that file, and append any intermediates to the certificate`;
  }
  if (code === 'CERT_HAS_EXPIRED') return `an intermediate, or the CA in ${ca.path}, has expired. Renew it`;
  if (code === 'INVALID_PURPOSE') {
    return 'the key usage does not allow TLS. The certificate needs digitalSignature, and its issuers must be CAs that allow serverAuth and clientAuth';
  }
  return `peers would reject the certificate (${code}). Check it with: openssl verify -CAfile CA CERTIFICATE`;
}
