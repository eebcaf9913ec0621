/** Which CAs a node trusts, and which signed its certificate. For diagnosis only: it authorizes no connection. */
import { createHash, type X509Certificate } from 'node:crypto';

/** A CA is named by a hash of its public key, because its subject may be reused and its certificate renewed. */
export interface CertificateTrust {
  /** The CAs above the node's certificate, lowest first. */
  readonly issuers: readonly string[];
  /** The CAs in the node's CA file, sorted. */
  readonly authorities: readonly string[];
}

export function certificateTrust(
  issuers: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): CertificateTrust {
  return { issuers: issuers.map(keyId), authorities: [...new Set(authorities.map(keyId))].sort() };
}

/** Whether a node with the CA file of `verifier` accepts the certificate of `subject`. */
export function trusts(verifier: CertificateTrust, subject: CertificateTrust): boolean {
  return subject.issuers.some((issuer) => verifier.authorities.includes(issuer));
}

function keyId({ publicKey }: X509Certificate): string {
  const key = publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(key).digest('hex').slice(0, 16);
}
