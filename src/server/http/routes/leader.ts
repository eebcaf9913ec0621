/** Transfers a partition's leadership. */
import { unreachable } from '../../../base/assert.ts';
import type { TransferOutcome } from '../../../cluster/admin/transfer-types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { checked } from '../checked-body.ts';
import type { Exchange } from '../server/exchange.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { readJson } from '../parse/json-body.ts';
import { parseTimeout } from '../parse/key-options.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { unavailable, unknownOutcome } from '../outcome-failure.ts';
import { maybeRefuseQuery } from './no-query.ts';
import type { Route } from './route.ts';

export const leaderRoute: Route = {
  path: '/v1/cluster/partitions/{id}/leader',
  access: 'admin',
  operation: 'change_cluster',
  methods: ['POST'],
  serve: moveLeader,
};

async function moveLeader(
  { admin, config }: HttpContext,
  exchange: Exchange,
  id: string,
  memory: RequestMemory,
): Promise<void> {
  if (maybeRefuseQuery(exchange)) return;
  const timeoutMs = parseTimeout(exchange.request.headers, config.limits);
  if (typeof timeoutMs !== 'number') return exchange.problem(timeoutMs);
  const body = await readJson(exchange, 'moveLeader', config.limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  const partition = parsePartitionId(id);
  if (partition === undefined) return exchange.problem(failure('not_found', 'There is no partition with this id.'));

  const deadlineAt = admin.nowMs() + timeoutMs;
  const to = body.value.nodeId as NodeId;
  const outcome = await admin.transferLeadership(exchange.principal, { partition, to }, deadlineAt);
  if (isRefusal(outcome)) return exchange.problem(refusalFailure(outcome));
  if (outcome.type !== 'done') return exchange.problem(transferFailure(outcome));
  const { leader, term } = outcome;
  const headers = ['Flotilla-Partition', String(partition), 'Flotilla-Term', String(term), 'Flotilla-Leader', leader];
  exchange.json(200, checked('leader', { id: partition, leader, term }), headers);
}

/** Accepts only the canonical form, so that 01 and 1.0 are not aliases of partition 1. */
function parsePartitionId(text: string): PartitionId | undefined {
  return /^(?:0|[1-9][0-9]{0,9})$/.test(text) ? (Number(text) as PartitionId) : undefined;
}

function transferFailure(outcome: Exclude<TransferOutcome, { type: 'done' }>): Failure {
  switch (outcome.type) {
    case 'not_found':
      return failure('not_found', outcome.detail);
    case 'refused': {
      const { partition, detail } = outcome;
      return failure('invalid_request', detail, { partition, headers: ['Flotilla-Partition', String(partition)] });
    }
    case 'no_leader':
      return unavailable(outcome.type, outcome.detail, outcome.partition);
    case 'not_moved':
      return unavailable('leader_not_moved', outcome.detail, outcome.partition);
    case 'unknown':
      return unknownOutcome(outcome);
    default:
      return unreachable(outcome);
  }
}
