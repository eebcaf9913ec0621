import { expect, it } from 'vitest';
import { newToken } from '../../src/api/tokens.ts';
import { loadConfiguration } from '../../src/config/configuration.ts';

function problems(environment: Record<string, string>): string {
  const result = loadConfiguration({ file: undefined, flags: [], environment });
  return result.type === 'bad' ? result.problems.join() : '';
}

it.each(['BOOTSTRAP_TOKEN_HASH', 'BOOTSTRAP_JOIN_TOKEN_HASH'])(
  'refuses a token in FLOTILLA_AUTH_%s without showing it',
  (name) => {
    expect(problems({ [`FLOTILLA_AUTH_${name}`]: newToken() })).toMatch(
      /not the token itself, found "flt_\[redacted\]"$/,
    );
  },
);

it('needs insecure off loopback unless both ports require TLS and the node requires tokens', () => {
  const secure = {
    FLOTILLA_HTTP_HOST: '10.0.0.7',
    FLOTILLA_TLS_CERT_FILE: 'cert.pem',
    FLOTILLA_TLS_KEY_FILE: 'key.pem',
    FLOTILLA_TLS_CA_FILE: 'ca.pem',
    FLOTILLA_AUTH_REQUIRED: 'true',
  };
  expect(problems(secure)).toBe('');
  for (const weaker of [
    { FLOTILLA_AUTH_REQUIRED: 'false' },
    { FLOTILLA_TLS_HTTP: 'optional' },
    { FLOTILLA_TLS_PEER: 'dial' },
  ]) {
    expect(problems({ ...secure, ...weaker })).toMatch(/^insecure/);
  }
});
