/** Restores an uploaded backup file, or aborts a restore. */
import { generationMax } from '../../../api/limits.ts';
import { BackupError } from '../../../api/backup/backup-error.ts';
import { readBackup, type BackupSummary, type BackupVisitor } from '../../../api/backup/reader.ts';
import { refusal, type Refusal } from '../../service/refusal.ts';
import { failure, type Failure } from '../failure.ts';
import { flag, optionalFlag, parameter } from '../parse/query.ts';
import { streamBody, UploadBroken } from '../parse/upload.ts';
import { endpoint, json, route } from './endpoint.ts';

const parameters = {
  credentials: optionalFlag,
  credentials_only: flag,
  pause_ttls: flag,
  generation: parameter(parseGeneration),
};

const restore = endpoint({ query: parameters, body: 'stream' }, async (request) => {
  const { restores, config, exchange, principal, query } = request;
  const { generation, credentials, credentials_only: credentialsOnly, pause_ttls: pauseTtls } = query;
  if (credentialsOnly && (generation !== undefined || pauseTtls)) {
    return failure('invalid_request', 'credentials_only restores no keys, so it takes no generation or pause_ttls.');
  }
  if (credentialsOnly && credentials === false) {
    return failure('invalid_request', 'credentials_only contradicts credentials=false. Omit one of them.');
  }
  const body = streamBody(exchange, config.limits.receiveTimeoutMs);
  const read = async (visitor: BackupVisitor): Promise<BackupSummary | Refusal> => {
    try {
      return await readBackup(body, visitor);
    } catch (error) {
      if (error instanceof BackupError) return refusal('invalid_backup', error.message);
      if (error instanceof UploadBroken) return refusal('restore_failed', error.message);
      throw error;
    }
  };
  const isWanted = (): boolean => exchange.connection.socket.writable;
  const outcome = await (credentialsOnly
    ? restores.restoreCredentials(principal, read)
    : restores.restore(principal, { read, generation, credentials, pauseTtls, isWanted }));
  return isWanted() ? json('restored', outcome) : { type: 'aborted' };
});

const abort = endpoint({ body: 'none' }, async ({ restores, principal }) =>
  json('restoreAborted', await restores.abort(principal)),
);

export const restoreRoute = route('/v1/restore', 'admin', 'restore', { POST: restore, DELETE: abort });

function parseGeneration(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const generation = /^\d{1,3}$/.test(sent) ? Number(sent) : 0;
  if (generation >= 2 && generation <= generationMax) return generation;
  return failure('invalid_request', `generation must be a whole number from 2 to ${generationMax}.`);
}
