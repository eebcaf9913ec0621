/** Certificates that `src/network/pki/` does not issue, but other CAs do. */
import 'reflect-metadata';
import { KeyObject, webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';

export interface Issued {
  readonly cert: string;
  readonly key: string;
  readonly keys: webcrypto.CryptoKeyPair;
}

export interface Shape {
  /** Such as `CN=n1`. May be empty. */
  readonly subject: string;
  /** Default: self-signed. */
  readonly issuer?: Issued;
  readonly rsaBits?: number;
  readonly isCa?: boolean;
  readonly dnsNames?: readonly string[];
  readonly usages?: readonly ('serverAuth' | 'clientAuth')[];
  readonly keyUsage?: keyof typeof x509.KeyUsageFlags;
  readonly notAfter?: Date;
}

export async function shaped(shape: Shape): Promise<Issued> {
  const { subject, issuer, rsaBits, isCa = false, dnsNames, usages, keyUsage } = shape;
  const rsa = { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256', publicExponent: new Uint8Array([1, 0, 1]) };
  const algorithm = rsaBits === undefined ? { name: 'ECDSA', namedCurve: 'P-256' } : { ...rsa, modulusLength: rsaBits };
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const names = dnsNames?.map((value) => ({ type: 'dns' as const, value }));
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: issuer === undefined ? subject : new x509.X509Certificate(issuer.cert).subjectName,
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    notBefore: new Date(Date.now() - 86_400_000),
    notAfter: shape.notAfter ?? new Date(Date.now() + 90 * 86_400_000),
    extensions: [
      new x509.BasicConstraintsExtension(isCa, undefined, true),
      names && new x509.SubjectAlternativeNameExtension(names, subject === ''),
      usages && new x509.ExtendedKeyUsageExtension(usages.map((usage) => x509.ExtendedKeyUsage[usage])),
      keyUsage && new x509.KeyUsagesExtension(x509.KeyUsageFlags[keyUsage], true),
    ].filter((extension) => extension !== undefined),
  });
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' });
  return { cert: `${certificate.toString('pem')}\n`, key, keys };
}
