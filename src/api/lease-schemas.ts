/** The bodies of the lease routes. */
import { errorCodes } from './errors.ts';
import { operationsMax } from './limits.ts';
import { count, duration, list, name, object, text, withKey } from './schema-parts.ts';

export const leaseRequestSchemas = {
  grantLease: object({ ttl: duration }, { near: text }),
  keepLeasesAlive: object({ ids: { ...list({ ...text, maxLength: 128 }), maxItems: operationsMax } }),
};

const granted = { id: name, ttlMs: count };
const current = { ...granted, remainingMs: count };
const renewal = {
  oneOf: [
    object({ ...granted, status: { const: 200 } }),
    object({ id: text, status: { type: 'integer', minimum: 400 }, code: { enum: errorCodes } }),
  ],
} as const;

export const leaseSchemas = {
  leaseGrant: object(granted),
  leaseRenewals: object({ results: list(renewal) }),
  revokedLeases: object({ revoked: count }, { cursor: name }),
  lease: object(current, { owner: name, keys: list(withKey({})), moreKeys: { const: true } }),
  leases: object({ leases: list(object(current, { owner: name })) }, { cursor: name }),
};
