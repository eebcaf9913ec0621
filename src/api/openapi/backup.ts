import type { RouteDescription } from './types.ts';

export const backupRouteDescription: RouteDescription = {
  path: '/v1/backup',
  withoutHead: true,
  operations: {
    get: {
      operationId: 'backup',
      tag: 'cluster',
      access: 'backup',
      summary: 'Download a backup',
      description:
        'Streams all keys as they were at one instant, as gzip-compressed NDJSON with a checksum. Writes pause ' +
        'briefly while the cut is taken, and the timeout applies only to that. If the backup fails later, the ' +
        'connection is closed before the end of the response. Leased keys are omitted.',
      parameters: ['credentials', 'maxPause', 'timeoutMs', 'requestId'],
      responses: [{ status: 200, description: 'The backup file.', content: { type: 'gzip' } }],
      problems: ['backup_failed', 'no_leader', 'restoring', 'feature_not_enabled', 'cross_site_refused'],
    },
  },
};
