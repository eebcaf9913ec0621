/** The options and responses that all cluster changes share. */
import { unreachable } from '../../../base/assert.ts';
import { metadataPartition } from '../../service/admin-service.ts';
import type { ClusterChange, ClusterChangeOutcome, PlanSummary } from '../../../cluster/admin/change-types.ts';
import type { Config } from '../../../config/config.ts';
import { checked } from '../checked-body.ts';
import { readBody } from '../parse/body.ts';
import type { Exchange } from '../server/exchange.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseQuery, parseSwitch, parseTimeout } from '../parse/key-options.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { unavailable, unknownOutcome } from '../outcome-failure.ts';
import { splitTarget } from '../parse/target.ts';

export interface ChangeCall {
  readonly type: 'call';
  readonly dryRun: boolean;
  readonly timeoutMs: number;
}

export function parseChangeCall({ request }: Exchange, limits: Config['limits']): ChangeCall | Failure {
  const parameters = parseQuery(splitTarget(request.url ?? '').query);
  if (parameters.type === 'failure') return parameters;
  const { values } = parameters;
  const unknown = [...values.keys()].find((name) => name !== 'dry_run');
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A cluster change accepts only dry_run.`;
    return failure('invalid_request', detail);
  }
  const dryRun = parseSwitch(values, 'dry_run');
  if (typeof dryRun !== 'boolean') return dryRun;
  const timeoutMs = parseTimeout(request.headers, limits);
  if (typeof timeoutMs !== 'number') return timeoutMs;
  return { type: 'call', dryRun, timeoutMs };
}

/** `parseChangeCall` for a route without a body. A body is refused, because it might ask for a dry run. */
export async function readBareCall(
  exchange: Exchange,
  limits: Config['limits'],
  memory: RequestMemory,
): Promise<ChangeCall | Failure | { readonly type: 'aborted' }> {
  const call = parseChangeCall(exchange, limits);
  if (call.type === 'failure') return call;
  const body = await readBody(exchange, limits.jsonBytesMax, memory);
  if (body.type !== 'body') return body;
  if (body.bytes.length === 0) return call;
  return failure('invalid_request', 'This route does not accept a body. For a dry run, add ?dry_run=true.');
}

/** Makes the change, or only plans it in a dry run, and responds with the plan. */
export async function changeCluster(
  { admin }: HttpContext,
  exchange: Exchange,
  { change, call }: { readonly change: ClusterChange; readonly call: ChangeCall },
): Promise<void> {
  const { dryRun, timeoutMs } = call;
  const outcome = await admin.changeCluster(exchange.principal, change, {
    dryRun,
    deadlineAt: admin.nowMs() + timeoutMs,
  });
  if (isRefusal(outcome)) return exchange.problem(refusalFailure(outcome));
  if (outcome.type === 'accepted')
    exchange.json(dryRun ? 200 : 202, checked('plan', { plan: planInJson(outcome.plan) }));
  else exchange.problem(changeFailure(outcome, dryRun));
}

function planInJson({ moves, replicas, bytes, fraction, ideal, risks }: PlanSummary) {
  const movesInJson = moves.map((move) => {
    return { partition: move.partition, from: move.from ?? null, to: move.to ?? null, bytes: move.bytes };
  });
  return { moves: movesInJson, replicas, bytes, fraction, ideal, risks };
}

function changeFailure(outcome: Exclude<ClusterChangeOutcome, { type: 'accepted' }>, dryRun: boolean): Failure {
  const { type, detail } = outcome;
  switch (type) {
    case 'refused':
      return failure('change_refused', detail, outcome.mayPass === true ? { retryable: true } : undefined);
    case 'not_found':
    case 'feature_not_enabled':
      return failure(type, detail);
    case 'no_leader':
      return unavailable('no_leader', detail, metadataPartition);
    case 'unknown':
      // A dry run changes nothing, so its outcome is never unknown. It is reported as having found no leader.
      if (dryRun) return unavailable('no_leader', detail, metadataPartition);
      return unknownOutcome({ partition: metadataPartition, detail });
    default:
      return unreachable(type);
  }
}
