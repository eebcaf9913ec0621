/** Files as the openssl command writes them. certificates.long.test.ts covers the same formats without that program. */
import { execSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openCertificates, temporaryDirectory } from './pki.ts';
import { skipWithout } from '../../system.ts';

const hasOpenssl = /^OpenSSL [3-9]/.test(String(spawnSync('openssl', ['version']).stdout));
const manual = readFileSync(new URL('../../../docs/operations/security.md', import.meta.url), 'utf8');
const documented = /```sh\n(openssl .*?)```/s.exec(manual)?.[1] ?? 'false';

const signKey = (issuer: string, subject = '/CN=n1'): string => `
  printf 'subjectAltName=critical,DNS:n1\\nextendedKeyUsage=serverAuth,clientAuth\\n' > extensions
  openssl req -new -key n1.key -subj ${subject} |
    openssl x509 -req -CA ${issuer}.pem -CAkey ${issuer}.key -extfile extensions -out n1.pem`;

describe.runIf(hasOpenssl)('a node loads', () => {
  it.each([
    ['the files that the manual creates', ''],
    ['an RSA key in PKCS #1', `openssl genrsa -traditional -out n1.key 2048 ${signKey('ca')}`],
    ['a SEC 1 key after its parameters', `openssl ecparam -genkey -name secp384r1 -out n1.key ${signKey('ca')}`],
    ['an Ed25519 key', `openssl genpkey -algorithm ed25519 -out n1.key ${signKey('ca')}`],
    [
      'a chain with an intermediate and an empty subject',
      `openssl req -x509 -newkey rsa:2048 -noenc -CA ca.pem -CAkey ca.key -subj /CN=sub -keyout sub.key -out sub.pem
      ${signKey('sub', '/')}
      cat sub.pem >> n1.pem`,
    ],
    [
      'files that were exported from PKCS #12',
      `openssl pkcs12 -export -in n1.pem -inkey n1.key -certfile ca.pem -passout pass:x -out n1.p12
      openssl pkcs12 -in n1.p12 -passin pass:x -noenc -out n1.pem
      cp n1.pem n1.key`,
    ],
  ])('%s', async (_, commands) => {
    skipWithout('a POSIX shell');
    const cwd = temporaryDirectory();
    execSync(`set -e\n${documented}\n${commands}`, { cwd, stdio: 'pipe' });
    const paths = { certFile: join(cwd, 'n1.pem'), keyFile: join(cwd, 'n1.key'), caFile: join(cwd, 'ca.pem') };
    const { current } = await openCertificates('n1', paths);
    expect(current.issuers.at(-1)?.subject).toBe('CN=Flotilla CA');
  });
});
