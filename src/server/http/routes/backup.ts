/** Streams a backup file, and takes the client's confirmation that it is stored. */
import { backupLimits } from '../../../api/limits.ts';
import { parseTtl } from '../../../api/ttl.ts';
import { backupContentType, type BackupHeader } from '../../../api/backup/format.ts';
import { decodePosition, type Position } from '../../../api/backup/position.ts';
import { writeBackup } from '../../../api/backup/writer.ts';
import { isTls } from '../../../network/sockets/listen.ts';
import type { RunningBackup } from '../../service/backup/running-backup.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, type Failure } from '../failure.ts';
import { flag, optionalFlag, parameter } from '../parse/query.ts';
import type { Exchange } from '../server/exchange.ts';
import { endpoint, noContent, route, type Reply, type Request } from './endpoint.ts';

const input = {
  query: {
    credentials: optionalFlag,
    max_pause: parameter(parsePause),
    since: parameter(parseSince),
    stored: flag,
    confirm: flag,
    hold: parameter(parseHold),
  },
  timed: true,
  withoutHead: true,
} as const;

export const backupRoute = route('/v1/backup', 'backup', 'backup', { GET: endpoint(input, serveBackup) });

const confirmBackup = endpoint({ query: {} }, ({ backups, principal }) => backups.confirm(principal) ?? noContent);

export const confirmBackupRoute = route('/v1/backup/confirm', 'backup', 'backup', { POST: confirmBackup });

async function serveBackup({ backups, exchange, principal, query, deadlineAt }: Request<typeof input>): Promise<Reply> {
  const { connection } = exchange;
  const { credentials = true, max_pause: pauseMs, since, stored: isStored, hold: holdMs } = query;
  if (isStored && since === undefined) return failure('invalid_request', 'stored refers to since, which is missing.');
  const isWanted = (): boolean => !connection.socket.destroyed;
  const backup = await backups.start(principal, {
    credentials,
    pauseMs,
    deadlineAt,
    isWanted,
    since,
    isStored,
    holdMs,
    willConfirm: query.confirm,
  });
  if (isRefusal(backup)) return backup;
  const unsubscribe = connection.whenClosed(() => backup.fail('The client disconnected or stopped reading.'));
  send(backup, exchange).catch((error: unknown) => backup.fail(String(error)));
  const failed = await backup.ended;
  unsubscribe();
  if (failed !== undefined) abort(exchange);
}

/**
 * Safety: a partial download must not look complete. It lacks the last chunk and the file's trailer, but HTTP/1.0 has
 * no chunks, and Node's `fetch` accepts a clean close after `Connection: close`. Both report a reset.
 */
function abort(exchange: Exchange): void {
  const { socket } = exchange.connection;
  if (!socket.destroyed && !isTls(socket)) socket.resetAndDestroy();
  exchange.destroy();
}

async function send(backup: RunningBackup, exchange: Exchange): Promise<void> {
  exchange.connection.stallTimeoutFactor = backupLimits.stallTimeoutFactor;
  const stream = exchange.stream([
    ...['Content-Type', backupContentType, 'Cache-Control', 'no-store', 'X-Accel-Buffering', 'no'],
    ...['Content-Disposition', `attachment; filename="${fileName(backup.header)}"`],
  ]);
  exchange.detach();
  // Sent now, so that the client's response timeout covers only the cut, not the first page.
  exchange.node.response.flushHeaders();
  for await (const chunk of writeBackup(backup)) {
    await stream.write(chunk);
    if (stream.gone) return;
  }
  stream.end('');
  backup.succeed();
}

function fileName({ createdAt, since }: BackupHeader): string {
  return `flotilla-${createdAt.replaceAll(/[-:]|\.\d+/g, '')}${since === undefined ? '' : '.increment'}.ndjson.gz`;
}

function parseSince(sent: string | undefined): Position | undefined | Failure {
  if (sent === undefined) return undefined;
  return (
    decodePosition(sent) ?? failure('invalid_request', 'since must be the "position" in the first line of a backup.')
  );
}

function parseHold(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const holdMs = parseTtl(sent);
  if (holdMs !== undefined && holdMs <= backupLimits.holdMsMax) return holdMs;
  return failure('invalid_request', `hold must be a duration of up to ${backupLimits.holdMsMax / 3_600_000}h.`);
}

function parsePause(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  const { pauseMsMin, pauseMsMax } = backupLimits;
  const pauseMs = parseTtl(sent);
  if (pauseMs !== undefined && pauseMs >= pauseMsMin && pauseMs <= pauseMsMax) return pauseMs;
  return failure('invalid_request', `max_pause must be a duration from ${pauseMsMin}ms to ${pauseMsMax}ms.`);
}
