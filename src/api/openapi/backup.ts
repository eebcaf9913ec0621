/** The routes that take and restore a backup. */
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
        'connection is closed before the end of the response. Leased keys are omitted. With `since`, the file is ' +
        'an increment: only the keys that have changed since an earlier backup.',
      parameters: [
        'credentials',
        'maxPause',
        'backupSince',
        'backupHold',
        'backupStored',
        'backupConfirm',
        'timeoutMs',
        'requestId',
      ],
      responses: [
        { status: 200, description: 'The backup file.', headers: ['Content-Disposition'], content: { type: 'gzip' } },
      ],
      problems: ['backup_failed', 'cursor_expired', 'no_leader', 'restoring', 'feature_not_enabled'],
    },
  },
};

export const confirmBackupRouteDescription: RouteDescription = {
  path: '/v1/backup/confirm',
  operations: {
    post: {
      operationId: 'confirmBackup',
      tag: 'cluster',
      access: 'backup',
      summary: 'Confirm that a backup is stored',
      description: 'Sets the time of the last successful backup in the metrics. Send it once the file is stored.',
      parameters: ['requestId'],
      responses: [{ status: 204, description: 'The backup counts as successful.' }],
    },
  },
};

const problems = ['change_refused', 'restore_failed', 'feature_not_enabled', 'no_leader'] as const;

export const restoreRouteDescription: RouteDescription = {
  path: '/v1/restore',
  operations: {
    post: {
      operationId: 'restore',
      tag: 'cluster',
      access: 'admin',
      summary: 'Restore a backup into an empty cluster',
      description:
        'The body is a backup file of any size. Clients get `restoring` until all of it has been verified and ' +
        'stored. If the request fails after the header of the file was accepted, they keep getting it until the ' +
        'restore is repeated or aborted. A new restore replaces an unfinished one.',
      parameters: [
        'restoreGeneration',
        'restoreCredentials',
        'restoreCredentialsOnly',
        'restorePauseTtls',
        'requestId',
      ],
      body: { type: 'bytes' },
      responses: [
        { status: 200, description: 'The cluster serves the backup.', content: { type: 'json', schema: 'restored' } },
      ],
      problems: ['invalid_backup', 'value_too_large', 'unsupported_media_type', ...problems],
    },
    delete: {
      operationId: 'abortRestore',
      tag: 'cluster',
      access: 'admin',
      summary: 'Abort an unfinished restore',
      description: 'Deletes the keys that it has imported, and opens the empty cluster to clients.',
      parameters: ['requestId'],
      responses: [
        {
          status: 200,
          description: '`aborted` is false if no restore was unfinished.',
          content: { type: 'json', schema: 'restoreAborted' },
        },
      ],
      problems,
    },
  },
};
