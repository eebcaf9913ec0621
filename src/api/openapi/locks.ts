/** The routes for locks and elections. */
import type { ErrorCode } from '../errors.ts';
import { ignoredRoute } from './leases.ts';
import { jsonBody, type RouteDescription } from './types.ts';

const common = ['timeoutMs', 'requestId', ignoredRoute] as const;
const reading = [
  'invalid_key',
  'feature_not_enabled',
  'no_leader',
  'overloaded',
  'partition_stopped',
] as const satisfies ErrorCode[];
const changing = [...reading, 'outcome_unknown'] as const satisfies ErrorCode[];

export const lockRouteDescriptions: readonly RouteDescription[] = [
  {
    path: '/v1/locks',
    operations: {
      get: {
        operationId: 'listLocks',
        tag: 'locks',
        summary: 'List the locks that are held',
        parameters: ['lockPrefix', 'lockLimit', 'lockCursor', ...common],
        responses: [
          {
            status: 200,
            description: 'A page of locks, which may be short. `cursor` is absent on the last page.',
            content: { type: 'json', schema: 'locks' },
          },
        ],
        problems: reading,
      },
    },
  },
  {
    path: '/v1/locks/{name}',
    operations: {
      get: {
        operationId: 'getLock',
        tag: 'locks',
        summary: 'Get the holder of a lock, or the leader of an election',
        description: 'To follow changes, watch the prefix `locks/{NAME}/`. The key with the lowest revision holds.',
        parameters: ['lockName', ...common],
        responses: [
          {
            status: 200,
            description: '`holder` is null if the lock is free.',
            content: { type: 'json', schema: 'lock' },
          },
        ],
        problems: reading,
      },
      post: {
        operationId: 'acquireLock',
        tag: 'locks',
        summary: 'Acquire a lock, or campaign in an election',
        description:
          'Contenders are served in order of arrival. Pass a `lease`, or a `ttl` for a lease that the node grants and ' +
          'renews while the request waits. `wait` is 30 seconds by default and at most 1 hour, and 0 only tries. A ' +
          'request that fails or loses its connection leaves the queue, unless it has `stay` and a `lease`: repeating ' +
          'it then keeps its place. `value` is text of up to 4,096 bytes, which observers see. A node that shuts down ' +
          'ends its waiting requests with 503.',
        parameters: ['lockName', ...common],
        body: jsonBody('acquireLock', { ttl: '30s', wait: '5s' }),
        responses: [
          {
            status: 200,
            description:
              'The lock is held until it is released or its lease ends. `token`, the fencing token, is the revision of ' +
              '`key`, and is higher for each later holder. Fence a write with a transaction that compares the two.',
            content: { type: 'json', schema: 'lockGrant' },
          },
        ],
        problems: [
          ...changing,
          'lock_held',
          'lease_not_found',
          'invalid_ttl',
          'value_too_large',
          'unsupported_media_type',
          'disk_full',
        ],
      },
      delete: {
        operationId: 'releaseLock',
        tag: 'locks',
        summary: 'Release a lock, or leave its queue',
        description: 'The lease stays. Repeating the request is harmless.',
        parameters: ['lockName', 'lockLease', 'lockToken', ...common],
        responses: [
          {
            status: 204,
            description: 'The contender neither holds the lock nor waits for it.',
            headers: ['Flotilla-Not-Held'],
          },
        ],
        problems: changing,
      },
    },
  },
];
