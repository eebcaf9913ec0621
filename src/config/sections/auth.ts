import { boolean, dayMs, integer, milliseconds, minuteMs, section, setting, type Format } from '../declaration.ts';
import { file } from '../formats.ts';

const sha256: Format = {
  reads: 'text',
  expected: 'the SHA-256 hash of a token as 64 hex digits, not the token itself',
  check: { type: 'string', pattern: '^[0-9A-Fa-f]{64}$' },
};

export const auth = section('Tokens and roles. See [Authentication](../operations/authentication.md).', {
  required: boolean({
    default: false,
    public: true,
    description:
      'This node requires a token from its first request. A cluster that is created with this setting requires tokens ' +
      'on every node, permanently.',
  }),
  bootstrapTokenHash: setting<string | undefined>(sha256, {
    defaultText: 'none',
    public: true,
    description:
      'SHA-256 hash, in hex, of an `admin` token. The cluster stores each hash once, as an ordinary token that stays ' +
      'revoked once it is revoked.',
  }),
  bootstrapJoinTokenHash: setting<string | undefined>(sha256, {
    defaultText: 'none',
    public: true,
    description: 'Like `auth.bootstrapTokenHash`, for a token with only the `join` role.',
  }),
  joinTokenFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description:
      'File with the token that this node presents to join the cluster, or to rejoin it after losing its data.',
  }),
  policyMaxAgeMs: milliseconds({
    default: minuteMs,
    range: [100, dayMs],
    public: true,
    description:
      'A node that could not confirm its tokens and roles with the metadata group for this long refuses requests ' +
      'with 503.',
  }),
  allowStalePolicy: boolean({
    default: false,
    public: true,
    description:
      'Ignores `auth.policyMaxAgeMs`. A node then serves through a metadata outage of any length, but accepts revoked ' +
      'tokens for as long as it is cut off.',
  }),
  policyRefreshMs: milliseconds({
    default: 1000,
    range: [10, 2000],
    description:
      'Interval between confirmations of the tokens and roles. At most a third of `auth.policyMaxAgeMs` is used.',
  }),
  auditLinesMax: integer({
    default: 20,
    range: [1, 100_000],
    description:
      'Audit log lines per second for each of 401 and 403 refusals. Changes have their own limit of ten times this.',
  }),
});
