/** OpenSSL, through `node:crypto` and `node:tls`, checks what the X.509 library produced. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { describe, expect, it } from 'vitest';
import {
  createCa,
  dayMs,
  issueNodeCertificate,
  nodeDays,
  type PemCredentials,
} from '../../../src/network/pki/certificates.ts';

const ca = await createCa();
const hosts = ['127.0.0.1'];

/** Resolves with the client's name as the server sees it, after both sides have verified each other. */
async function handshake(server: PemCredentials, client: PemCredentials): Promise<unknown> {
  const listener = createServer({ ...server, ca: ca.cert, requestCert: true }).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const socket = connect({ ...client, ca: ca.cert, host: '127.0.0.1', port: (listener.address() as AddressInfo).port });
  try {
    const [accepted] = await Promise.all([once(listener, 'secureConnection'), once(socket, 'secureConnect')]);
    return (accepted[0] as TLSSocket).getPeerCertificate().subject.CN;
  } finally {
    socket.destroy();
    listener.close();
  }
}

describe('node certificates', () => {
  it('serve both sides of mutual TLS', async () => {
    const server = await issueNodeCertificate(ca, { nodeId: 'n1', hosts });
    const client = await issueNodeCertificate(ca, { nodeId: 'n2', hosts: [] });
    expect(await handshake(server, client)).toBe('n2');
  });

  it('name the node and its hosts, and cannot sign other certificates', async () => {
    const names = ['db-1.example.com', '10.0.0.1', '::1', '2001:db8::7', '::ffff:10.0.0.2', 'fd00::'];
    const issued = await issueNodeCertificate(ca, { nodeId: '1234', hosts: names });
    const certificate = new X509Certificate(issued.cert);
    expect(certificate.subject).toBe('CN=1234');
    expect(certificate.checkHost('db-1.example.com')).toBe('db-1.example.com');
    for (const address of names.slice(1)) expect(certificate.checkIP(address)).toBe(address);
    expect(certificate.checkIP('10.0.0.2')).toBeUndefined();
    expect(certificate.ca).toBe(false);
    expect(certificate.checkPrivateKey(createPrivateKey(issued.key))).toBe(true);
    expect(Math.round((Date.parse(certificate.validTo) - Date.now()) / dayMs)).toBe(nodeDays);
  });

  it('are refused when expired or issued by another CA', async () => {
    const valid = await issueNodeCertificate(ca, { nodeId: 'n1', hosts });
    const expired = await issueNodeCertificate(ca, { nodeId: 'n1', hosts, notAfter: new Date(Date.now() - 60_000) });
    const foreign = await issueNodeCertificate(await createCa(), { nodeId: 'n1', hosts });
    await expect(handshake(expired, valid)).rejects.toMatchObject({ code: 'CERT_HAS_EXPIRED' });
    await expect(handshake(foreign, valid)).rejects.toThrow(/certificate/);
  });
});
