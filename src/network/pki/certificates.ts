/** Creates a certificate authority (CA) and issues node certificates. All keys are ECDSA P-256. */
import { randomBytes, webcrypto, createPrivateKey, KeyObject } from 'node:crypto';
import { isIP } from 'node:net';

/** A certificate and its private key in PEM, named like the options of `node:tls`. */
export interface PemCredentials {
  readonly cert: string;
  readonly key: string;
}

export interface Validity {
  /** Default: a day ago, so that a machine whose clock is slow accepts the certificate. */
  readonly notBefore?: Date;
  /** Default: `caDays` or `nodeDays` from now. */
  readonly notAfter?: Date;
}

export interface NodeSubject extends Validity {
  /** Becomes the subject's common name, which peers compare with the id that the node claims. */
  readonly nodeId: string;
  /** The DNS names and IP addresses (without brackets) at which clients and peers reach the node. */
  readonly hosts: readonly string[];
}

const caDays = 3650;
/** Apple's systems reject server certificates that are valid for more than 825 days. */
export const nodeDays = 730;
export const dayMs = 86_400_000;

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** The default name is unique, so that a trust store can hold the CAs of several clusters. */
export async function createCa(options: Validity & { readonly name?: string } = {}): Promise<PemCredentials> {
  const x509 = await loadX509();
  const keys = await generateKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [options.name ?? `Flotilla CA ${randomBytes(4).toString('hex')}`] }],
    keys,
    signingAlgorithm: algorithm,
    ...validity(options, caDays),
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return credentials(certificate.toString('pem'), keys.privateKey);
}

/** Issues a certificate with a new key. It serves both ports, and identifies the node when it dials a peer. */
export async function issueNodeCertificate(ca: PemCredentials, subject: NodeSubject): Promise<PemCredentials> {
  const x509 = await loadX509();
  const issuer = new x509.X509Certificate(ca.cert);
  const issuerKey = createPrivateKey(ca.key).export({ type: 'pkcs8', format: 'der' });
  const keys = await generateKeys();
  const names = [...new Set(subject.hosts)].map(alternativeName);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ CN: [subject.nodeId] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey('pkcs8', issuerKey, algorithm, false, ['sign']),
    signingAlgorithm: algorithm,
    ...validity(subject, nodeDays),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return credentials(certificate.toString('pem'), keys.privateKey);
}

/** The library takes half a second to load, so it is loaded on first use. It needs the polyfill before it runs. */
async function loadX509(): Promise<typeof import('@peculiar/x509')> {
  await import('reflect-metadata');
  return import('@peculiar/x509');
}

function alternativeName(host: string): { readonly type: 'dns' | 'ip'; readonly value: string } {
  // The library misreads an IPv6 address that ends in dotted IPv4 notation. URL rewrites it in hexadecimal.
  if (isIP(host) === 6) return { type: 'ip', value: new URL(`https://[${host}]`).hostname.slice(1, -1) };
  return { type: isIP(host) === 4 ? 'ip' : 'dns', value: host };
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
}

function validity({ notBefore, notAfter }: Validity, days: number): Required<Validity> {
  const now = Date.now();
  return { notBefore: notBefore ?? new Date(now - dayMs), notAfter: notAfter ?? new Date(now + days * dayMs) };
}

function credentials(cert: string, key: webcrypto.CryptoKey): PemCredentials {
  return { cert: `${cert}\n`, key: KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }) };
}
