import { boolean, dayMs, integer, milliseconds, minuteMs, section, setting, type Format } from '../declaration.ts';
import { file } from '../formats.ts';

const sha256: Format = {
  reads: 'text',
  rangeText: 'SHA-256 in hex',
  expected: 'the SHA-256 hash of a token as 64 hex digits, not the token itself',
  check: { type: 'string', pattern: '^[0-9A-Fa-f]{64}$' },
};

export const auth = section('Tokens and roles. See [Authentication](../operations/security.md#authentication).', {
  required: boolean({
    default: false,
    public: true,
    description: 'This node requires tokens. A cluster created with it requires them on every node, permanently.',
  }),
  bootstrapTokenHash: setting<string | undefined>(sha256, {
    defaultText: 'none',
    public: true,
    description: 'Hash of an `admin` token. The cluster stores it once, so a revocation lasts.',
  }),
  bootstrapJoinTokenHash: setting<string | undefined>(sha256, {
    defaultText: 'none',
    public: true,
    description: 'The same for a `join` token.',
  }),
  joinTokenFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description: 'Token with which this node joins, or rejoins after losing its data.',
  }),
  policyMaxAgeMs: milliseconds({
    default: minuteMs,
    range: [100, dayMs],
    public: true,
    description: 'A node that cannot confirm its tokens and roles for this long responds with 503.',
  }),
  allowStalePolicy: boolean({
    default: false,
    public: true,
    description:
      'Ignores `auth.policyMaxAgeMs`. A node that is cut off then keeps serving, but accepts revoked tokens.',
  }),
  policyRefreshMs: milliseconds({
    default: 1000,
    range: [10, 2000],
    description: 'Interval between confirmations of tokens and roles, capped at a third of `auth.policyMaxAgeMs`.',
  }),
  auditLinesMax: integer({
    default: 20,
    range: [1, 100_000],
    public: true,
    description: 'Audit lines per second for each of 401 and 403. Changes get ten times this.',
  }),
});
