/** The code that all single-key requests share. */
import { formatETag } from '../../../api/etag.ts';
import { AssertionError } from '../../../base/assert.ts';
import type { Origin } from '../../../cluster/replica/outcomes.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { Version } from '../../../core/kv/revision.ts';
import type { KeyUse } from '../../service/diagnosis/request-usage.ts';
import type { KeyCallbacks, KeyOutcome } from '../../service/kv-service.ts';
import type { Exchange } from '../server/exchange.ts';
import { failure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { memberUrl } from '../member-urls.ts';
import type { KeyOptions } from '../parse/key-options.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { withBodyLength } from '../parse/body-length.ts';

export interface Call {
  readonly context: HttpContext;
  readonly exchange: Exchange;
}

export interface KeyCall extends Call {
  readonly key: Buffer;
  readonly options: KeyOptions;
}

/** Counts a single-key operation, passes its outcome to `respond`, and turns an exception into a 500. */
export function callerOf(
  call: KeyCall,
  use: KeyUse,
  respond: (call: KeyCall, outcome: KeyOutcome) => void,
): KeyCallbacks {
  const fail = (error: unknown): void => failed(call, error);
  const answer = (outcome: KeyOutcome): void => {
    try {
      call.exchange.usage.single(use, outcome);
      respond(call, outcome);
    } catch (error) {
      fail(error);
    }
  };
  return { answer, fail };
}

/** Logs a bug or an I/O failure, and responds with 500. A failed assertion stops the process. */
export function failed({ context, exchange }: Call, error: unknown): void {
  if (error instanceof AssertionError) throw error;
  context.logger.error({ err: error, method: exchange.request.method }, 'request failed with an internal error');
  if (exchange.isFinished) return exchange.destroy();
  const detail = "An internal error occurred. See this node's log for details.";
  exchange.problem(failure('internal_error', detail, { outcome: exchange.safe ? 'not_applied' : 'unknown' }));
}

export function refuse(call: Call, outcome: KeyOutcome): void {
  call.exchange.problem(callFailure(call, outcome));
}

export function callFailure(call: Call, outcome: KeyOutcome): Failure {
  if (outcome.type === 'not_leader') return redirectFailure(call, outcome);
  return outcomeFailure(outcome, call.exchange.safe ? 'read' : 'write', '');
}

/** Responds with 404. `headers` is name, value, name, value. */
export function refuseAbsent(call: Call, origin: Origin, headers: readonly string[]): void {
  const { partition } = origin;
  const details = { partition, headers: [...originHeaders(call, origin), ...headers] };
  call.exchange.problem(failure('key_not_found', 'The key does not exist.', details));
}

/** Responds with 412, and with the key's current ETag and revision if it exists. */
export function refuseCondition(
  call: Call,
  origin: Origin,
  { current, headers }: { readonly current: Version | undefined; readonly headers: readonly string[] },
): void {
  const all = [...originHeaders(call, origin), ...headers];
  const { partition } = origin;
  if (current === undefined) {
    const detail = 'Precondition failed: the key does not exist.';
    return call.exchange.problem(failure('precondition_failed', detail, { partition, headers: all }));
  }
  const { generation, revision } = current;
  const etag = formatETag(generation, revision);
  const detail = `Precondition failed: the key's ETag is ${etag}. Read the key again before retrying.`;
  all.push('ETag', etag);
  call.exchange.problem(failure('precondition_failed', detail, { partition, revision, headers: all }));
}

export function originHeaders(call: Call, origin: Origin): string[] {
  const headers = ['Flotilla-Partition', String(origin.partition), 'Flotilla-Term', String(origin.term)];
  if (origin.nodeId !== call.context.admin.nodeId) headers.push('Flotilla-Leader', origin.nodeId);
  return headers;
}

/** Converts an expiry in log time to wall time, in ISO 8601 with milliseconds. The result may be in the past. */
export function expiryTime(call: Call, expiresAt: number, logTime: number): string {
  return call.context.kv.expiryOf(expiresAt, logTime).toISOString();
}

/** Redirects a request to its leader. The target names the length of the body, which the leader then checks. */
function redirectFailure({ context, exchange }: Call, outcome: Extract<KvOutcome, { type: 'not_leader' }>): Failure {
  const { bodyBytes, request } = exchange;
  const target = withBodyLength(request.url ?? '', bodyBytes > 0 ? bodyBytes : undefined);
  const shown = { ...outcome, http: memberUrl(context, exchange, outcome.http) };
  return outcomeFailure(shown, exchange.safe ? 'read' : 'write', target);
}
