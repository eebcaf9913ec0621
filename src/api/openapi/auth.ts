/** The routes for roles, tokens and enabling authentication. */
import type { ErrorCode } from '../errors.ts';
import { json, jsonBody, type RouteDescription } from './types.ts';

const common = { tag: 'auth', access: 'admin', parameters: ['timeoutMs', 'requestId'] } as const;
const reading = ['no_leader', 'feature_not_enabled'] as const satisfies ErrorCode[];
const changing = [...reading, 'change_refused', 'outcome_unknown'] as const satisfies ErrorCode[];
const withBody = [...changing, 'value_too_large', 'unsupported_media_type'] as const satisfies ErrorCode[];
const forRole = { ...common, parameters: ['roleName', ...common.parameters] } as const;
const forToken = { ...common, parameters: ['tokenId', ...common.parameters] } as const;

export const authRouteDescriptions: readonly RouteDescription[] = [
  {
    path: '/v1/auth',
    operations: {
      get: {
        ...common,
        access: 'monitor',
        operationId: 'getAuth',
        summary: 'Get whether the members require tokens',
        responses: [json(200, 'authStatus', 'The state, and what stands in the way of enabling.')],
        problems: reading,
      },
    },
  },
  {
    path: '/v1/auth/enable',
    operations: {
      post: {
        ...common,
        operationId: 'enableAuth',
        summary: 'Require tokens on every node, permanently',
        description:
          'Needs an admin token even while none is required, and every member to be reachable. Refused while a ' +
          'member accepts plaintext, unless `insecure` is set. Safe to repeat.',
        body: { ...jsonBody('enableAuth', { insecure: false }), optional: true },
        responses: [json(200, 'authStatus', 'Every member has durably promised to require tokens.')],
        problems: withBody,
      },
    },
  },
  {
    path: '/v1/auth/self',
    operations: {
      get: {
        ...common,
        access: 'token',
        operationId: 'getSelf',
        summary: 'Get the caller’s name, roles and grants',
        description: 'Verifies the token even on a node that requires none.',
        responses: [json(200, 'self', 'The caller.')],
        problems: reading,
      },
    },
  },
  {
    path: '/v1/auth/roles',
    operations: {
      get: {
        ...common,
        operationId: 'listRoles',
        summary: 'List roles',
        responses: [json(200, 'roles', 'The built-in roles, then the others by name.')],
        problems: reading,
      },
    },
  },
  {
    path: '/v1/auth/roles/{name}',
    operations: {
      get: {
        ...forRole,
        operationId: 'getRole',
        summary: 'Get a role',
        responses: [{ ...json(200, 'role', 'The role.'), headers: ['ETag'] }],
        problems: [...reading, 'not_found'],
      },
      put: {
        ...forRole,
        operationId: 'putRole',
        parameters: [...forRole.parameters, 'roleIfMatch', 'roleIfNoneMatch'],
        summary: 'Create or replace a role',
        description:
          'Grants read and write on key prefixes. Write does not include read. `""` covers all keys. `rate` limits each token of the role to that many operations per second on each node.',
        body: jsonBody('putRole', { read: ['config/', 'orders/'], write: ['orders/'] }),
        responses: [
          { ...json(200, 'role', 'The role was replaced.'), headers: ['ETag'] },
          { ...json(201, 'role', 'The role was created.'), headers: ['ETag'] },
        ],
        problems: [...withBody, 'invalid_key', 'precondition_failed'],
      },
      delete: {
        ...forRole,
        operationId: 'deleteRole',
        summary: 'Delete a role and remove it from all tokens',
        responses: [json(200, 'deletedRole', 'The role was deleted.')],
        problems: [...changing, 'not_found'],
      },
    },
  },
  {
    path: '/v1/auth/tokens',
    operations: {
      get: {
        ...common,
        operationId: 'listTokens',
        summary: 'List tokens',
        responses: [json(200, 'tokens', 'The tokens, oldest first, without their secrets.')],
        problems: reading,
      },
      post: {
        ...common,
        operationId: 'createToken',
        summary: 'Create a token',
        body: jsonBody('createToken', { name: 'prometheus', roles: ['monitor'], ttl: '90d' }),
        responses: [json(201, 'createdToken', 'The token. Its secret is shown only this once.')],
        problems: [...withBody, 'invalid_ttl'],
      },
    },
  },
  {
    path: '/v1/auth/tokens/{id}/rotate',
    operations: {
      post: {
        ...forToken,
        operationId: 'rotateToken',
        summary: 'Give a token a new secret',
        description:
          'The token keeps its id, roles, leases and idempotency records. Its earlier secrets work until `overlap` ' +
          'has passed (default: 1h). `ttl` defaults to the lifetime of the replaced secret. If the response is lost, ' +
          'rotate again.',
        body: { ...jsonBody('rotateToken', { overlap: '10m' }), optional: true },
        responses: [json(200, 'createdToken', 'The token. Its new secret is shown only this once.')],
        problems: [...withBody, 'invalid_ttl', 'not_found'],
      },
    },
  },
  {
    path: '/v1/auth/tokens/{id}',
    operations: {
      get: {
        ...forToken,
        operationId: 'getToken',
        summary: 'Get a token',
        responses: [json(200, 'token', 'The token, without its secret.')],
        problems: [...reading, 'not_found'],
      },
      delete: {
        ...forToken,
        operationId: 'revokeToken',
        summary: 'Revoke a token',
        description: 'Takes effect on connected nodes within 5 seconds, and ends the token’s open watches.',
        parameters: [...forToken.parameters, 'force'],
        responses: [json(200, 'deletedToken', 'The token was revoked.')],
        problems: [...changing, 'not_found'],
      },
    },
  },
  {
    path: '/v1/auth/limits/{id}',
    operations: {
      put: {
        ...forToken,
        operationId: 'limitToken',
        summary: 'Limit the rate of one token',
        description:
          'Limits the token to `rate` operations per second on each node, by giving it the role `limit-{id}`, which ' +
          'has no grants. `enforced` is false if the node requires no tokens, and so ignores rates. Safe to repeat.',
        body: jsonBody('limitToken', { rate: 20 }),
        responses: [json(200, 'limitedToken', 'The token, with the lowest rate of all its roles.')],
        problems: [...withBody, 'not_found'],
      },
      delete: {
        ...forToken,
        operationId: 'liftTokenLimit',
        summary: 'Lift the limit of one token',
        responses: [json(200, 'limitedToken', 'The token. It still has a rate if one of its other roles does.')],
        problems: [...changing, 'not_found'],
      },
    },
  },
];
