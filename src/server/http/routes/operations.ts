/** Lists running and queued replica moves. */
import { metadataPartition } from '../../service/admin-service.ts';
import type { OperationStatus } from '../../../cluster/admin/change-types.ts';
import { isRefusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { refusalFailure } from '../failure.ts';
import { parseTimeout } from '../parse/key-options.ts';
import { unavailable } from '../outcome-failure.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';

export const operationsRoute: Route = {
  path: '/v1/cluster/operations',
  access: 'monitor',
  operation: 'cluster',
  methods: reading,
  serve: async ({ admin, config }, exchange) => {
    if (maybeRefuseQuery(exchange)) return;
    const timeoutMs = parseTimeout(exchange.request.headers, config.limits);
    if (typeof timeoutMs !== 'number') return exchange.problem(timeoutMs);
    const outcome = await admin.operations(exchange.principal, admin.nowMs() + timeoutMs);
    if (isRefusal(outcome)) return exchange.problem(refusalFailure(outcome));
    if (outcome.type === 'no_leader') exchange.problem(unavailable(outcome.type, outcome.detail, metadataPartition));
    else exchange.json(200, checked('operations', { operations: outcome.operations.map(operationInJson) }));
  },
};

function operationInJson(operation: OperationStatus) {
  const { partition, reason, from, to, step, progress, lag, sinceMs, blockedBy } = operation;
  const since = new Date(sinceMs).toISOString();
  return { partition, reason, from, to, step, progress, lag, since, ...(blockedBy === undefined ? {} : { blockedBy }) };
}
