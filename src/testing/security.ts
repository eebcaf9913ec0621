/** The CA, tokens and node certificates of a secure test cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newToken, tokenHash } from '../api/tokens.ts';
import { createCa, issueNodeCertificate } from '../network/pki/certificates.ts';

type Section = Readonly<Record<string, unknown>>;

export interface Security {
  readonly ca: string;
  readonly token: string;
  /** Issues the node's certificate, and returns the settings that make it require TLS and tokens. */
  settingsFor(nodeId: string): Promise<{ readonly tls: Section; readonly auth: Section }>;
}

/** Writes `ca.pem`, `ca.key`, `admin.token` and `join.token` to the directory, like `flotilla init`. */
export async function createSecurity(directory: string): Promise<Security> {
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return name;
  };
  const ca = await createCa();
  const [token, joinToken] = [newToken(), newToken()];
  const caFile = write('ca.pem', ca.cert);
  const joinTokenFile = write('join.token', `${joinToken}\n`);
  write('ca.key', ca.key);
  write('admin.token', `${token}\n`);
  const hashes = { bootstrapTokenHash: tokenHash(token), bootstrapJoinTokenHash: tokenHash(joinToken) };
  return {
    ca: ca.cert,
    token,
    async settingsFor(nodeId) {
      const { cert, key } = await issueNodeCertificate(ca, { nodeId, hosts: ['127.0.0.1', 'localhost'] });
      return {
        tls: { certFile: write(`${nodeId}.pem`, cert), keyFile: write(`${nodeId}.key`, key), caFile },
        auth: { required: true, ...hashes, joinTokenFile },
      };
    },
  };
}
