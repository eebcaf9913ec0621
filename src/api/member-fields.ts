/** The formats of a member's id, addresses and labels, shared by the configuration and the API. */
import { name } from './schema-parts.ts';

/** ASCII only, because headers carry host names. An international name must be in Punycode (`xn--…`). */
const host = '(?:\\[[0-9A-Fa-f:.]+\\]|[A-Za-z0-9._-]+)';
/** 1 to 65535. A larger port could be stored, but never dialed. */
const port = '(?:[1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])';

export const nodeIdPattern = '^[A-Za-z0-9._-]{1,64}$';
export const hostPortPattern = `^${host}:${port}$`;
export const httpUrlPattern = `^https?://${host}(?::${port})?$`;

export const nodeId = {
  ...name,
  maxLength: 64,
  pattern: nodeIdPattern,
  description: '1 to 64 of the characters A-Z a-z 0-9 . _ -',
} as const;
export const peerAddress = {
  ...name,
  maxLength: 300,
  pattern: hostPortPattern,
  description: 'host:port, such as 10.0.0.4:7101',
} as const;
export const httpAddress = {
  ...name,
  maxLength: 300,
  pattern: httpUrlPattern,
  description: 'a URL such as http://10.0.0.4:7001, without a path or trailing slash',
} as const;
export const labels = {
  type: 'object',
  maxProperties: 64,
  // This also excludes `__proto__`, which the wire format refuses.
  propertyNames: {
    pattern: '^[A-Za-z0-9][A-Za-z0-9._/-]{0,63}$',
    description:
      'an object whose names use 1 to 64 of the characters A-Z a-z 0-9 . _ / - and start with a letter or digit',
  },
  // UTF-8 cannot encode an unpaired surrogate.
  additionalProperties: {
    type: 'string',
    maxLength: 256,
    pattern: '^[^\\ud800-\\udfff]*$',
    description: 'a well-formed Unicode string',
  },
} as const;
