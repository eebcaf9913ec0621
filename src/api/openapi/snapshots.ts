/** The routes of snapshots. Scans and counts take their ids too. */
import { binaryPageType } from '../binary-page.ts';
import { readProblems } from './keys.ts';
import { jsonBody, type RouteDescription } from './types.ts';

const withId = { status: 200, content: { type: 'json', schema: 'snapshot' } } as const;

export const snapshotRoutes: readonly RouteDescription[] = [
  {
    path: '/v1/snapshots',
    operations: {
      post: {
        operationId: 'openSnapshot',
        tag: 'many keys',
        summary: 'Take a snapshot of a range',
        description:
          'Holds the keys of the range as they are at one instant. Pass the id as `snapshot` to scans and counts, on ' +
          'any node. The snapshot lasts for `ttlMs` after its last use. Every read of it needs a read grant.',
        parameters: ['prefix', 'prefixBase64', 'start', 'startBase64', 'end', 'endBase64', 'timeoutMs', 'requestId'],
        responses: [{ ...withId, description: 'The id of the snapshot.' }],
        problems: ['invalid_key', 'feature_not_enabled', ...readProblems],
      },
      delete: {
        operationId: 'releaseSnapshot',
        tag: 'many keys',
        summary: 'Release a snapshot',
        description: 'Frees what the snapshot holds. Reads of it fail from then on, if their keys have changed.',
        parameters: ['snapshotId', 'requestId'],
        responses: [{ status: 204, description: 'The snapshot is released, or was gone already.' }],
        problems: ['feature_not_enabled'],
      },
    },
  },
  {
    path: '/v1/snapshots/renew',
    operations: {
      post: {
        operationId: 'renewSnapshot',
        tag: 'many keys',
        summary: 'Renew a snapshot',
        description:
          'Keeps the snapshot for another `ttlMs`. The returned id names the same instant, and is more likely to ' +
          'outlast the loss of a node. Earlier ids stay valid.',
        parameters: ['snapshotId', 'timeoutMs', 'requestId'],
        responses: [{ ...withId, description: 'An id of the same snapshot.' }],
        problems: ['feature_not_enabled', ...readProblems],
      },
    },
  },
  {
    path: '/v1/snapshots/get',
    operations: {
      post: {
        operationId: 'getFromSnapshot',
        tag: 'many keys',
        summary: 'Get keys from a snapshot',
        description:
          'Returns those of the keys that existed at the instant of the snapshot, in no order, with their metadata. ' +
          'If the response is full, `unread` has the positions of the keys to request again.',
        parameters: ['snapshotId', 'timeoutMs', 'requestId'],
        body: jsonBody('snapshotKeys', { keys: [{ key: 'user/1' }, { key: 'user/2' }] }),
        responses: [
          {
            status: 200,
            description: 'The keys that exist.',
            content: { type: 'json', schema: 'snapshotItems', binary: binaryPageType },
          },
        ],
        problems: [
          'invalid_key',
          'value_too_large',
          'unsupported_media_type',
          'feature_not_enabled',
          'snapshot_expired',
          ...readProblems,
        ],
      },
    },
  },
];
