/** Converts responses to operations of the history. */
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import type { Operation } from '../../history/types.ts';
import type { CommandResult, OperationResult, ValueRecord } from '../../../../src/core/kv/types.ts';
import type { ClientRequest, Part, Requests } from './requests.ts';

export type ClientResponse = Extract<KvOutcome, { type: 'value' | 'done' }>;

export interface PartOutcome {
  readonly part: Part;
  readonly output: Operation['output'];
  readonly outcome: Operation['outcome'];
  readonly at?: number;
}

/** In the order of the request's operations. */
export function outcomesOf(request: ClientRequest, response: ClientResponse): readonly PartOutcome[] {
  if (response.type === 'value') {
    const [part] = request.parts;
    if (part === undefined) throw new Error('a read must have a key');
    return [{ part, output: readOutput(response.record), outcome: 'ok', at: response.logTime }];
  }
  const { result, logTime } = response;
  const parts = result.type === 'transaction' && !result.succeeded ? request.otherwise : request.parts;
  const results = resultsOf(result);
  if (results.length !== parts.length) throw new Error(`${parts.length} operations returned ${results.length} results`);
  return parts.map((part, index) => {
    const output = outputOf(part, results[index] as OperationResult);
    // A value that was read when the command was applied may have expired by the log time of the response.
    const at = output !== null && 'value' in output ? {} : { at: logTime };
    return { part, output, outcome: 'ok', ...at };
  });
}

/** The outcomes of a request without a response. Its gets count as failed, because they change nothing. */
export function outcomesWithoutResponse(
  { parts }: ClientRequest,
  outcome: 'unknown' | 'failed',
): readonly PartOutcome[] {
  return parts.map((part) => ({ part, output: null, outcome: part.op === 'get' ? 'failed' : outcome }));
}

/** Records the versions in a response, on which clients base later conditions. */
export function remember(requests: Requests, { parts, otherwise }: ClientRequest, response: ClientResponse): void {
  if (response.type === 'value') return see(parts[0]?.key ?? '', response.record);
  const { result } = response;
  const request = result.type === 'transaction' && !result.succeeded ? otherwise : parts;
  for (const [index, one] of resultsOf(result).entries()) {
    const part = request[index] as Part;
    if (one.type === 'put') {
      const { revision, generation } = one;
      requests.seen.set(part.key, { version: { revision, generation }, value: part.input ?? undefined });
    } else if (one.type === 'value') see(part.key, one.record);
    else if (one.type === 'not_found') requests.seen.delete(part.key);
  }

  function see(key: string, record: ValueRecord | undefined): void {
    if (record === undefined) return void requests.seen.delete(key);
    const { revision, generation, value } = record;
    requests.seen.set(key, { version: { revision, generation }, value: Buffer.from(value).toString() });
  }
}

function resultsOf(result: Exclude<CommandResult, { type: 'wrong_epoch' }>): readonly OperationResult[] {
  switch (result.type) {
    case 'batch':
    case 'transaction':
      return result.results;
    case 'swept':
    case 'prepared':
    case 'settled':
    case 'locked':
    case 'restore':
    case 'restoring':
    case 'split':
    case 'leases':
    case 'keys':
    case 'aborted':
    case 'result_too_large':
      throw new Error(`unexpected result type ${result.type}`);
    default:
      return [result];
  }
}

export function outputOf({ op }: Part, result: OperationResult): Operation['output'] {
  switch (result.type) {
    case 'put':
      return { created: result.created, revision: result.revision, expiresAt: result.expiresAt };
    case 'deleted':
      return { deleted: true };
    case 'not_found':
      return op === 'delete' ? { deleted: false } : null;
    case 'value':
      return readOutput(result.record);
    case 'condition_failed':
      return { refused: result.current?.revision ?? null };
    case 'rejected':
      throw new Error(`a put, get or delete was rejected: ${result.reason}`);
    case 'session_expired':
      throw new Error('a session lost the result of its latest request');
    case 'key_reused':
      throw new Error('an idempotency key was mistaken for that of another request');
  }
}

function readOutput(record: ValueRecord | undefined): Operation['output'] {
  if (record === undefined) return null;
  const { value, revision, expiresAt } = record;
  return { value: Buffer.from(value).toString(), revision, expiresAt };
}
