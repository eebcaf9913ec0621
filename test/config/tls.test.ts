import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { isSameAddress, withScheme } from '../../src/api/url-scheme.ts';
import type { Config } from '../../src/config/config.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';
import { temporaryDirectory } from '../network/sockets/pki.ts';

const files = { certFile: 'n1.pem', keyFile: '/keys/n1.key', caFile: '../ca.pem' };

function load(settings: object, environment = {}, directory = temporaryDirectory()): Config | readonly string[] {
  const file = join(directory, 'config.json');
  const nodes = [{ nodeId: 'n1', http: 'http://db1:7001', peer: 'db1:7101' }];
  const node = { nodeId: 'n1', dataDir: 'data', http: { port: 7001 }, peer: { port: 7101 } };
  writeFileSync(
    file,
    JSON.stringify({ ...node, bootstrap: { partitions: 1, replicationFactor: 1, nodes }, ...settings }),
  );
  const result = loadConfiguration({ file, flags: [], environment });
  return result.type === 'ok' ? result.config : result.problems;
}

it('requires TLS on both ports once there is a certificate, and leaves the bootstrap list as it is', () => {
  expect(load({})).toMatchObject({ tls: { http: 'off', peer: 'off' }, http: { advertise: 'http://db1:7001' } });
  expect(load({ tls: files })).toMatchObject({
    tls: { http: 'required', peer: 'required' },
    http: { advertise: 'https://db1:7001' },
    bootstrap: { nodes: [{ http: 'http://db1:7001' }] },
  });
});

it('keeps advertising http:// while plaintext clients are served', () => {
  const tls = { ...files, http: 'optional', peer: 'off' };
  expect(load({ tls })).toMatchObject({ tls: { peer: 'off' }, http: { advertise: 'http://db1:7001' } });
});

it('resolves the paths in a file against that file, and leaves those from the environment', () => {
  const directory = temporaryDirectory();
  expect(load({ tls: files }, { FLOTILLA_TLS_CERT_FILE: 'other.pem\r\n' }, directory)).toMatchObject({
    tls: { certFile: 'other.pem', keyFile: '/keys/n1.key', caFile: join(directory, '../ca.pem') },
  });
});

it.each([
  [{ certFile: 'a', caFile: 'c' }, ['tls.keyFile']],
  [{ keyFile: 'b', caFile: 'c' }, ['tls.certFile']],
  [{ certFile: 'a', keyFile: 'b' }, ['tls.caFile']],
  [{ http: 'optional' }, ['tls.certFile', 'tls.keyFile']],
])('refuses the incomplete section %j', (tls, missing) => {
  expect(load({ tls })).toEqual(missing.map((path): unknown => expect.stringMatching(`^${path}: expected the path`)));
});

it.each(['-----BEGIN PRIVATE KEY-----\nc2VjcmV0', btoa('-----BEGIN PRIVATE KEY-----\nc2VjcmV0')])(
  'does not repeat a key that was given in place of its path',
  (key) => {
    expect(load({ tls: files }, { FLOTILLA_TLS_KEY_FILE: key })).toEqual([
      'tls.keyFile (FLOTILLA_TLS_KEY_FILE): expected the path of a file, not its content, found "(hidden)"',
    ]);
  },
);

it('binds beyond loopback without insecure only if both ports require TLS and tokens are required', () => {
  const exposed = { http: { host: '0.0.0.0', port: 7001 } };
  const auth = { required: true, bootstrapTokenHash: 'a'.repeat(64) };
  expect(load({ ...exposed, tls: files, auth })).toMatchObject({ insecure: false });
  for (const weaker of [
    { tls: files },
    { tls: { ...files, http: 'optional' }, auth },
    { tls: { ...files, peer: 'dial' }, auth },
  ]) {
    expect(load({ ...exposed, ...weaker })).toContainEqual(expect.stringMatching(/^insecure .*flotilla init/));
  }
});

it('keeps the port of a URL whose scheme changes', () => {
  expect(withScheme('http://db1', 'https')).toBe('https://db1:80');
  expect(withScheme('https://[::1]', 'http')).toBe('http://[::1]:443');
  expect(withScheme('https://db1', 'https')).toBe('https://db1');
  expect(isSameAddress('https://db1', 'http://db1:443')).toBe(true);
  expect(isSameAddress('https://db1', 'http://db1')).toBe(false);
});
