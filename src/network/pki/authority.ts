/** A cluster directory's CA files. During a CA rotation, `ca.pem` lists both, and `ca.key` selects the signer. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { certificateTrust, type CertificateTrust } from '../sockets/certificate-trust.ts';
import { decodeText } from '../../base/text-encoding.ts';
import type { PemCredentials } from './certificates.ts';
import { nodeFiles } from './node-config.ts';

export interface Authority {
  readonly signer: PemCredentials;
  /** Every CA that nodes must trust, in PEM. */
  readonly bundle: string;
}

/** Returns the problem if these texts of `ca.pem` and `ca.key` cannot issue certificates. */
export function parseAuthority(bundle: string, key: string): Authority | string {
  const malformed = 'expected a certificate and a key without a passphrase, both in PEM';
  try {
    const [certificates, privateKey] = [certificatesIn(bundle), createPrivateKey(key)];
    if (certificates.length === 0) return malformed;
    if (!certificates.some(({ ca }) => ca)) return 'the certificate is not that of a CA';
    const signer = certificates
      .filter((certificate) => certificate.ca && certificate.checkPrivateKey(privateKey))
      .toSorted((one, other) => Date.parse(other.validTo) - Date.parse(one.validTo))[0];
    if (signer === undefined) return 'the key does not belong to any CA in ca.pem. Append the certificate of its CA';
    if (privateKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1') return 'only ECDSA P-256 keys are supported';
    if (Date.parse(signer.validTo) <= Date.now()) return `the CA expired on ${signer.validTo}`;
    return { signer: { cert: signer.toString(), key }, bundle: certificates.join('') };
  } catch {
    return malformed;
  }
}

/** Undefined if the node's directory is gone, or its certificate or CA file cannot be read. */
export function directoryTrust(nodeDirectory: string): CertificateTrust | undefined {
  const read = (name: string): X509Certificate[] => certificatesIn(decodeText(readFileSync(join(nodeDirectory, name))));
  try {
    const [chain, authorities] = [read(nodeFiles.cert), read(nodeFiles.ca)];
    const issuers = authorities.filter(({ publicKey }) => chain.some((certificate) => certificate.verify(publicKey)));
    return certificateTrust(issuers, authorities);
  } catch {
    return undefined;
  }
}

/** The trust of the node directories that this authority issues. */
export function issuedTrust({ signer, bundle }: Authority): CertificateTrust {
  return certificateTrust(certificatesIn(signer.cert), certificatesIn(bundle));
}

function certificatesIn(text: string): X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
  return blocks.map((block) => new X509Certificate(block));
}
