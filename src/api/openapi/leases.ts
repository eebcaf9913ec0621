import type { ErrorCode } from '../errors.ts';
import { inQuery } from './parameters.ts';
import { json, jsonBody, type RouteDescription } from './types.ts';

export const ignoredRoute = inQuery('route', 'Has no effect, because this request is always forwarded.', {
  enum: ['redirect', 'forward'],
});

const common = { tag: 'leases', parameters: ['timeoutMs', 'requestId', ignoredRoute] } as const;
const forLease = { ...common, parameters: ['leaseId', ...common.parameters] } as const;
const reading = [
  'feature_not_enabled',
  'no_leader',
  'overloaded',
  'partition_stopped',
  'restoring',
] as const satisfies ErrorCode[];
const changing = [...reading, 'outcome_unknown'] as const satisfies ErrorCode[];
const withBody = [...changing, 'value_too_large', 'unsupported_media_type'] as const satisfies ErrorCode[];

export const leaseRouteDescriptions: readonly RouteDescription[] = [
  {
    path: '/v1/leases',
    operations: {
      get: {
        ...common,
        operationId: 'listLeases',
        summary: 'List leases',
        description: 'Lists the leases of the caller’s token, or all leases for an administrator.',
        parameters: ['leaseLimit', 'leaseCursor', ...common.parameters],
        responses: [json(200, 'leases', 'A page of leases. `cursor` is absent on the last page.')],
        problems: reading,
      },
      post: {
        ...common,
        operationId: 'grantLease',
        summary: 'Grant a lease',
        description:
          '`ttl` is 1 second to 24 hours. With `near`, the lease lives in the partition of that key, which makes the ' +
          'first put there faster. A retry grants another lease, and an unused one expires.',
        body: jsonBody('grantLease', { ttl: '10s' }),
        responses: [json(201, 'leaseGrant', 'The lease.')],
        problems: [...withBody, 'invalid_ttl', 'invalid_key', 'disk_full'],
      },
      delete: {
        ...common,
        operationId: 'revokeLeases',
        summary: 'Revoke all leases of a token',
        description:
          'Also deletes their keys, which releases their locks. The token may be revoked or expired already. An ' +
          'administrator may name any token, and other callers their own.',
        parameters: ['leaseOwner', 'leaseCursor', ...common.parameters],
        responses: [json(200, 'revokedLeases', 'How many were revoked. Repeat the request with `cursor`, if present.')],
        problems: changing,
      },
    },
  },
  {
    path: '/v1/leases/keepalive',
    operations: {
      post: {
        ...common,
        operationId: 'keepLeasesAlive',
        summary: 'Renew several leases',
        body: jsonBody('keepLeasesAlive', { ids: ['3-42', '7-15'] }),
        responses: [json(200, 'leaseRenewals', 'One result per id, in request order.')],
        problems: withBody,
      },
    },
  },
  {
    path: '/v1/leases/{id}/keepalive',
    operations: {
      post: {
        ...forLease,
        operationId: 'keepLeaseAlive',
        summary: 'Renew a lease',
        description: 'Emits no watch event and changes no ETag.',
        responses: [json(200, 'leaseGrant', 'The lease lasts at least `ttlMs` from when the request was sent.')],
        problems: [...changing, 'lease_not_found'],
      },
    },
  },
  {
    path: '/v1/leases/{id}',
    operations: {
      get: {
        ...forLease,
        operationId: 'getLease',
        summary: 'Get a lease',
        parameters: [...forLease.parameters, 'leaseKeys'],
        responses: [json(200, 'lease', 'The lease.')],
        problems: [...reading, 'lease_not_found'],
      },
      delete: {
        ...forLease,
        operationId: 'revokeLease',
        summary: 'Revoke a lease and delete its keys',
        description: 'The keys are deleted in several steps, not atomically.',
        responses: [{ status: 204, description: 'The lease has ended and its keys are deleted.' }],
        problems: [...changing, 'lease_not_found'],
      },
    },
  },
];
