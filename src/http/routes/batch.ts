/** Many operations in one request, each with a status of its own. */
import type { JsonOperation } from '../../api/schemas.ts';
import { runBatch, type BatchFailure, type BatchPorts, type BatchResult } from '../../service/batch/run.ts';
import type { Config } from '../../config/config.ts';
import type { Operation } from '../../kv/commands/table.ts';
import { dedupOf } from '../../service/idempotency.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, type Failure } from '../failure.ts';
import { perServer, type FrontContext } from '../front-context.ts';
import { readJson } from '../parse/json-body.ts';
import { failedInJson, parseOperation, resultInJson, type JsonResult } from '../parse/json-operations.ts';
import { parseRequestOptions, type KeyOptions } from '../parse/key-options.ts';
import { bytesToEncode, type RequestMemory } from '../../service/memory-budget.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { splitTarget } from '../parse/target.ts';
import { at } from './transaction.ts';
import type { Route } from './route.ts';

export const batchRoute: Route = { path: '/v1/batch', operation: 'batch', methods: ['POST'], answer: answerBatch };

const readSlotsOf = perServer(({ config }) => ({ max: config.limits.batchReadsAtOnce, used: 0 }));

async function answerBatch(context: FrontContext, exchange: Exchange, _: string, memory: RequestMemory): Promise<void> {
  const { node, config } = context;
  const { limits } = config;
  const { headers, url = '' } = exchange.request;
  const options = parseRequestOptions({ headers, query: splitTarget(url).query }, config);
  if (options.type === 'failure') return exchange.problem(options);
  const body = await readJson(exchange, 'batch', limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  const operations = parseOperations(body.value.ops, limits);
  if (!Array.isArray(operations)) return exchange.problem(operations);

  const { idempotencyKey } = options;
  const results = await runBatch(operations, {
    partitionOf: (key) => node.locate(key).partition,
    execute: executor(context, options, headers['flotilla-timeout-ms'] === undefined),
    maybeReserve: (value) => memory.maybeReserve(bytesToEncode(value)),
    dedupOf: idempotencyKey === undefined ? undefined : (operation, i) => dedupOf(idempotencyKey, operation, i),
    commandBytesMax: limits.commandBytesMax,
    readBytesMax: limits.batchReadBytesMax,
    readSlots: readSlotsOf(context),
  });
  // Clients retry a refused request, but not single operations. Only a batch without writes can still be refused.
  const outOfMemory = results.some((result) => result.type === 'failure' && result.cause.type === 'out_of_memory');
  if (outOfMemory && operations.every(({ type }) => type === 'get')) return exchange.problem(memory.refusal);

  const inJson = (result: BatchResult, i: number): JsonResult => {
    const { key, type } = operations[i] as Operation;
    const { partition } = result;
    const requestId = exchange.requestId();
    if (result.type === 'failure') {
      const cause = failureOf(result.cause, type, limits, memory);
      return failedInJson(key, explainSkipped(result, cause), { partition, requestId });
    }
    const timeOfDay = (expiresAt: number): string => new Date(node.wallMs() + expiresAt - result.logTime).toISOString();
    return resultInJson(key, result.result, { partition, requestId, timeOfDay });
  };
  exchange.json(200, { results: results.map(inJson) });
}

/**
 * Writes of one key commit one after another, which can take longer than the default timeout on a healthy cluster. The
 * default therefore restarts with each commit, up to the maximum timeout. A timeout set by the client is kept.
 */
function executor(
  { node, config }: FrontContext,
  { timeoutMs, hops }: KeyOptions,
  isDefaultTimeout: boolean,
): BatchPorts['execute'] {
  const latestAt = node.nowMs() + config.limits.requestTimeoutMsMax;
  let deadlineAt = node.nowMs() + timeoutMs;
  return async (request) => {
    // Never redirected: the keys may have several leaders.
    const outcome = await node.execute(request, { route: 'forward', hops, deadlineAt });
    if (isDefaultTimeout && outcome.type === 'done') deadlineAt = Math.min(node.nowMs() + timeoutMs, latestAt);
    return outcome;
  };
}

function failureOf(
  cause: BatchFailure['cause'],
  type: Operation['type'],
  limits: Config['limits'],
  memory: RequestMemory,
): Failure {
  if (cause.type === 'out_of_memory') return memory.refusal;
  if (cause.type === 'not_retained') {
    const reason = 'it exceeded the read limit or a disk was nearly full';
    return failure(
      'value_too_large',
      `An earlier attempt of this batch did not keep this value for retries: ${reason}.`,
    );
  }
  if (cause.type !== 'reads_too_large') return outcomeFailure(cause, type === 'get' ? 'read' : 'write', '');
  const detail = `A batch may return at most ${limits.batchReadBytesMax} bytes of values. Read fewer keys at once.`;
  return failure('value_too_large', detail);
}

/** A skipped operation keeps the code and outcome of the one that blocked it, so a client handles both alike. */
function explainSkipped({ blockedBy }: BatchFailure, cause: Failure): Failure {
  if (blockedBy === undefined) return cause;
  return { ...cause, detail: `Skipped because ops[${blockedBy}] on the same key did not complete: ${cause.detail}` };
}

/** One malformed operation refuses the whole batch, before anything is sent. */
function parseOperations(ops: readonly JsonOperation[], limits: Config['limits']): Operation[] | Failure {
  const operations: Operation[] = [];
  for (const [position, fields] of ops.entries()) {
    const parsed = parseOperation(fields, limits);
    if (parsed.type === 'failure') return at(parsed, `ops[${position}]`);
    operations.push(parsed.operation);
  }
  return operations;
}
