/** The bodies of the lease routes. */
import { errorTable } from './errors.ts';
import { operationsMax } from './limits.ts';
import { count, list, name, object, text, withKey, type JsonSchema } from './schema-parts.ts';

export interface LeaseRequestBodies {
  readonly grantLease: { readonly ttl: string | number; readonly near?: string };
  readonly keepLeasesAlive: { readonly ids: readonly string[] };
}

export const leaseRequestSchemas = {
  grantLease: object({ ttl: { type: ['string', 'number'] } }, { near: text }),
  keepLeasesAlive: object({ ids: { ...list({ ...text, maxLength: 128 }), maxItems: operationsMax } }),
} as const satisfies Record<keyof LeaseRequestBodies, JsonSchema>;

const granted = { id: name, ttlMs: count };
const standing = { ...granted, remainingMs: count };
const renewal = {
  oneOf: [
    object({ ...granted, status: { const: 200 } }),
    object({ id: text, status: { type: 'integer', minimum: 400 }, code: { enum: Object.keys(errorTable) } }),
  ],
};

export const leaseSchemas = {
  leaseGrant: object(granted),
  leaseRenewals: object({ results: list(renewal) }),
  revokedLeases: object({ revoked: count }, { cursor: name }),
  lease: object(standing, { owner: name, keys: list(withKey({})), moreKeys: { const: true } }),
  leases: object({ leases: list(object(standing, { owner: name })) }, { cursor: name }),
} as const satisfies Record<string, JsonSchema>;
