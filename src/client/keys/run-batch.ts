/**
 * Sends an application's batch until every operation has a result, or its time is up.
 *
 * Safety: a retry is the same request with the same idempotency key, and never a part of it. The server derives each
 * operation's record from that key and the operation's position, so it replays the writes that were applied. It also
 * keeps the operations on one key in order across the attempts (`server/service/batch/run.ts`).
 */
import { asSentence, type Problem } from '../../api/errors.ts';
import type { Caller, CallPolicy } from '../calls/caller.ts';
import { isDecided } from '../calls/outcome.ts';
import { keyBytes } from '../calls/request-parts.ts';
import { jsonOf } from '../calls/responses.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { NodeResponse } from '../http/exchange.ts';
import { parseJson } from '../http/response-parts.ts';
import type { BatchResult } from '../options.ts';
import { operationInJson, resultOf, type JsonResult } from './batch.ts';
import type { KeyOperation } from './key-operation.ts';

const headers = { 'Content-Type': 'application/json' };
/** The keys of a batch may be in any partition. */
const batchCall = { method: 'POST', path: '/v1/batch', prefix: new Uint8Array(), headers } as const;

/** Rejects with a FlotillaError that has the results, unless the state of its key explains each failure. */
export async function runBatch(
  caller: Caller,
  operations: readonly KeyOperation[],
  policy: CallPolicy,
): Promise<BatchResult[]> {
  const body = Buffer.from(JSON.stringify({ ops: operations.map(operationInJson) }));
  const partition = writtenPartition(caller, operations);
  let known: readonly JsonResult[] = [];
  let attemptsWithoutResults = 0;
  const onAttempt = (): void => void (attemptsWithoutResults += 1);
  const problemIn = (response: NodeResponse, node: string): Problem | undefined => {
    const latest = resultsIn(response);
    if (latest === undefined) return undefined;
    attemptsWithoutResults -= 1;
    known = known.length === 0 ? latest : combined(operations, known, latest);
    const failed = latest.find(isUndecided)?.error;
    if (failed === undefined) return undefined;
    caller.refusedPart(node, failed);
    return problemToRetry(latest.filter((_, at) => isUndecided(known[at] as JsonResult)));
  };
  let mayApply: boolean;
  let ended: FlotillaError | undefined;
  try {
    const response = await caller.call({ body, problemIn, onAttempt, partition, ...batchCall, ...policy });
    if (known.length === 0) jsonOf(response, 'unknown');
    mayApply = response.resent === true;
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (known.length === 0) throw failedAsWhole(error, operations);
    mayApply = error.outcome === 'unknown' && !error.retryable;
    ended = error;
  }
  // An attempt without results may have applied any write. The others have said which they may have applied.
  const resent = mayApply && attemptsWithoutResults > 0;
  const results = operations.map((operation, at) => resultOf(operation, known[at] as JsonResult, policy, resent));
  const errors = results.flatMap((result, at) =>
    result.type === 'failed' && !staysResult(operations[at] as KeyOperation, result.error) ? [result.error] : [],
  );
  if (errors[0] === undefined) return results;
  throw incomplete(ended ?? errors[0], { errors, results, idempotencyKey: policy.idempotencyKey });
}

function resultsIn({ headers, body }: NodeResponse): readonly JsonResult[] | undefined {
  if (headers['flotilla-node'] === undefined) return undefined;
  return (parseJson(body) as { readonly results?: JsonResult[] } | undefined)?.results;
}

/** The partition of all writes, if they share one. Forwarding adds a round trip to a write, but none to a read. */
function writtenPartition({ routing }: Caller, operations: readonly KeyOperation[]): number | undefined {
  const partitionOf = ({ key }: KeyOperation): number | undefined => routing.leaders.partitionOf(keyBytes(key));
  const [first, ...others] = operations.filter(({ op }) => op !== 'get');
  const partition = first && partitionOf(first);
  return partition !== undefined && others.every((other) => partitionOf(other) === partition) ? partition : undefined;
}

function isUndecided({ error }: JsonResult): boolean {
  return error !== undefined && !isDecided(error.code);
}

/**
 * Safety: a later attempt that fails does not undo what an earlier one did, or may have done. But a get that followed an
 * undecided write of its key has not seen that write, so only the later attempt's read counts.
 */
function combined(
  operations: readonly KeyOperation[],
  earlierResults: readonly JsonResult[],
  laterResults: readonly JsonResult[],
): JsonResult[] {
  const retriedKeys = new Set<string>();
  return operations.map(({ op, key }, at) => {
    const earlier = earlierResults[at] as JsonResult;
    const later = laterResults[at] as JsonResult;
    const name = keyBytes(key).toString('latin1');
    if (op !== 'get' && isUndecided(earlier)) retriedKeys.add(name);
    if (!isUndecided(later) || (op === 'get' && retriedKeys.has(name))) return later;
    return isUndecided(earlier) && earlier.error?.outcome === 'not_applied' ? later : earlier;
  });
}

/** A stalled key comes first, because `Caller` then waits for it instead of polling. */
function problemToRetry(results: readonly JsonResult[]): Problem | undefined {
  const problems = results.flatMap(({ error }) =>
    error !== undefined && (error.retryable || error.code === 'outcome_unknown') ? [error] : [],
  );
  return problems.find(({ stalled }) => stalled === true) ?? problems[0];
}

/** A write was refused by the value of its key, or the values that a batch may read were too large. */
function staysResult({ op }: KeyOperation, { code }: FlotillaError): boolean {
  if (op === 'get' && code === 'value_too_large') return true;
  return code === 'precondition_failed' || code === 'not_an_integer' || code === 'integer_overflow';
}

function failedAsWhole(error: FlotillaError, operations: readonly KeyOperation[]): FlotillaError {
  const results = operations.map(() => ({ type: 'failed', error }) as const);
  // oxlint-disable-next-line typescript/no-misused-spread -- The own properties of an error are its details.
  return new FlotillaError({ ...error, cause: error.cause, results });
}

interface IncompleteBatch {
  /** The failures that do not stay results. */
  readonly errors: readonly FlotillaError[];
  readonly results: readonly BatchResult[];
  readonly idempotencyKey: string | undefined;
}

/** Safety: the outcome is that of the whole batch, so it is `not_applied` only if no write can have taken effect. */
function incomplete(first: FlotillaError, { errors, results, idempotencyKey }: IncompleteBatch): FlotillaError {
  const hasWritten = results.some(isApplied);
  const isUnknown = hasWritten || [first, ...errors].some(({ outcome }) => outcome === 'unknown');
  const mayBeRepeated = [first, ...errors].some(({ outcome, retryable }) => outcome === 'unknown' || retryable);
  const advice = mayBeRepeated
    ? ' Other writes may have been applied: repeat the batch only with the idempotencyKey of this error.'
    : ' Other writes were applied: send only the failed operations again.';
  const others = isUnknown && first.outcome === 'not_applied' ? advice : '';
  const { code, status, requestId, retryAfterMs, cause } = first;
  return new FlotillaError({
    ...{ code, status, requestId, retryAfterMs, cause, results, idempotencyKey },
    detail: `${errors.length} of ${results.length} operations failed; see results. ${asSentence(first.detail)}${others}`,
    outcome: isUnknown ? 'unknown' : 'not_applied',
    retryable: !hasWritten && [first, ...errors].every(({ retryable }) => retryable),
  });
}

function isApplied(result: BatchResult): boolean {
  return 'revision' in result && result.revision !== undefined;
}
