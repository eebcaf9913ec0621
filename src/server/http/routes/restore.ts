/** Restores an uploaded backup file, or aborts a restore. */
import { generationMax } from '../../../api/limits.ts';
import { BackupError } from '../../../api/backup/backup-error.ts';
import { readBackup, type BackupSummary, type BackupVisitor } from '../../../api/backup/reader.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { isRefusal, refusal, type Refusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { checkDeclaredBody, readBody } from '../parse/body.ts';
import { parseQuery, parseSwitch } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';
import { streamBody, UploadBroken } from '../parse/upload.ts';
import type { Exchange } from '../server/exchange.ts';
import { maybeRefuseQuery } from './no-query.ts';
import type { Route } from './route.ts';

export const restoreRoute: Route = {
  path: '/v1/restore',
  access: 'admin',
  operation: 'restore',
  methods: ['POST', 'DELETE'],
  serve: (context, exchange, _, memory) =>
    exchange.request.method === 'POST' ? restore(context, exchange) : abort(context, exchange, memory),
};

async function restore({ restores, config }: HttpContext, exchange: Exchange): Promise<void> {
  const query = checkDeclaredBody(exchange, Infinity) ?? parseRestore(exchange);
  if (query.type === 'failure') return exchange.problem(query);
  const read = async (visitor: BackupVisitor): Promise<BackupSummary | Refusal> => {
    try {
      return await readBackup(streamBody(exchange, config.limits.receiveTimeoutMs), visitor);
    } catch (error) {
      if (error instanceof BackupError) return refusal('invalid_backup', error.message);
      if (error instanceof UploadBroken) return refusal('restore_failed', error.message);
      throw error;
    }
  };
  const isWanted = (): boolean => exchange.connection.socket.writable;
  const { generation, credentials } = query;
  const outcome = await (query.credentialsOnly
    ? restores.restoreCredentials(exchange.principal, read)
    : restores.restore(exchange.principal, { read, generation, credentials, isWanted }));
  if (!isWanted()) exchange.abandon();
  else if (isRefusal(outcome)) exchange.problem(refusalFailure(outcome));
  else exchange.json(200, checked('restored', outcome));
}

async function abort({ restores, config }: HttpContext, exchange: Exchange, memory: RequestMemory): Promise<void> {
  if (maybeRefuseQuery(exchange)) return;
  const body = await readBody(exchange, config.limits.jsonBytesMax, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  if (body.bytes.length > 0) return exchange.problem(failure('invalid_request', 'This route does not accept a body.'));
  const outcome = await restores.abort(exchange.principal);
  if (isRefusal(outcome)) exchange.problem(refusalFailure(outcome));
  else exchange.json(200, checked('restoreAborted', outcome));
}

interface RestoreQuery {
  readonly type: 'restore';
  readonly generation: number | undefined;
  readonly credentials: boolean;
  readonly credentialsOnly: boolean;
}

const known = ['credentials', 'credentials_only', 'generation'];

function parseRestore({ request }: Exchange): RestoreQuery | Failure {
  const parameters = parseQuery(splitTarget(request.url ?? '').query);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A restore accepts ${known.join(', ')}.`;
    return failure('invalid_request', detail);
  }
  const credentials = parseSwitch(values, 'credentials');
  if (typeof credentials !== 'boolean') return credentials;
  const credentialsOnly = parseSwitch(values, 'credentials_only');
  if (typeof credentialsOnly !== 'boolean') return credentialsOnly;
  const query = { type: 'restore', credentials, credentialsOnly } as const;
  const text = values.get('generation');
  if (text === undefined) return { ...query, generation: undefined };
  if (credentialsOnly)
    return failure('invalid_request', 'credentials_only restores no keys, so it takes no generation.');
  const generation = /^\d{1,3}$/.test(text) ? Number(text) : 0;
  if (generation >= 2 && generation <= generationMax) return { ...query, generation };
  return failure('invalid_request', `generation must be a whole number from 2 to ${generationMax}.`);
}
