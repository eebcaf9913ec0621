/** Streams a backup file. */
import { backupLimits } from '../../../api/limits.ts';
import { parseTtl } from '../../../api/ttl.ts';
import { backupContentType, type BackupHeader } from '../../../api/backup/format.ts';
import { writeBackup } from '../../../api/backup/writer.ts';
import type { Config } from '../../../config/config.ts';
import { isTls } from '../../../network/sockets/listen.ts';
import type { RunningBackup } from '../../service/backup/running-backup.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseQuery, parseSwitch, parseTimeout } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';
import { isCrossSite } from '../server/cross-site.ts';
import type { Exchange } from '../server/exchange.ts';
import type { Route } from './route.ts';

export const backupRoute: Route = {
  path: '/v1/backup',
  access: 'backup',
  operation: 'backup',
  methods: ['GET'],
  serve: serveBackup,
};

async function serveBackup({ backups, admin, config }: HttpContext, exchange: Exchange): Promise<void> {
  const query = parseBackup(exchange, config.limits);
  if (query.type === 'failure') return exchange.problem(query);
  const { credentials, pauseMs, timeoutMs } = query;
  const { connection, principal } = exchange;
  const isWanted = (): boolean => !connection.socket.destroyed;
  const backup = await backups.start(principal, {
    credentials,
    pauseMs,
    deadlineAt: admin.nowMs() + timeoutMs,
    isWanted,
  });
  if (isRefusal(backup)) return exchange.problem(refusalFailure(backup));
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

function fileName({ createdAt }: BackupHeader): string {
  return `flotilla-${createdAt.replaceAll(/[-:]|\.\d+/g, '')}.ndjson.gz`;
}

interface BackupQuery {
  readonly type: 'backup';
  readonly credentials: boolean;
  readonly pauseMs: number;
  readonly timeoutMs: number;
}

const known = ['credentials', 'max_pause'];

function parseBackup({ request }: Exchange, limits: Config['limits']): BackupQuery | Failure {
  // It is a GET, but it pauses writes, so no other site's page may trigger it.
  if (isCrossSite(request)) return failure('cross_site_refused', 'A page from another origin may not start a backup.');
  const parameters = parseQuery(splitTarget(request.url ?? '').query);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A backup accepts ${known.join(', ')}.`;
    return failure('invalid_request', detail);
  }
  const credentials = parseSwitch(values, 'credentials');
  if (typeof credentials !== 'boolean') return credentials;
  const { pauseMsDefault, pauseMsMin, pauseMsMax } = backupLimits;
  const pauseMs = parseTtl(values.get('max_pause') ?? `${pauseMsDefault}ms`);
  if (pauseMs === undefined || pauseMs < pauseMsMin || pauseMs > pauseMsMax) {
    return failure('invalid_request', `max_pause must be a duration from ${pauseMsMin}ms to ${pauseMsMax}ms.`);
  }
  const timeoutMs = parseTimeout(request.headers, limits);
  return typeof timeoutMs === 'number' ? { type: 'backup', credentials, pauseMs, timeoutMs } : timeoutMs;
}
