/** Binds a certificate to a node id. */
import type { PeerCertificate } from 'node:tls';

/**
 * Returns why the certificate does not identify the node, or undefined if it does. The id must equal a common name or a
 * DNS name. Safety: case matters and wildcards do not match, or one certificate could speak for several nodes.
 */
export function identityProblem(certificate: Partial<PeerCertificate>, nodeId: string): string | undefined {
  const names = namesOf(certificate);
  if (names.includes(nodeId)) return undefined;
  return `the certificate is not for node ${nodeId}: it names ${JSON.stringify(names).slice(0, 200)}`;
}

function namesOf({ subject, subjectaltname = '' }: Partial<PeerCertificate>): string[] {
  // Node escapes a comma inside a name, so a name cannot pose as two.
  const dnsNames = subjectaltname
    .split(', ')
    .filter((entry) => entry.startsWith('DNS:'))
    .map((entry) => entry.slice('DNS:'.length));
  // A subject with several common names gives an array.
  return [...new Set([subject?.CN ?? [], dnsNames].flat())];
}
