/** The status of a rolling upgrade, and finalizing it. */
import { unreachable } from '../../../base/assert.ts';
import type { FinalizeOutcome } from '../../../cluster/features/upgrade.ts';
import { metadataPartition } from '../../service/admin-service.ts';
import { isRefusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import { unavailable, unknownOutcome } from '../outcome-failure.ts';
import { readBody } from '../parse/body.ts';
import { parseTimeout } from '../parse/key-options.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';
import { sendStatus } from './send-status.ts';

export const upgradeRoutes: readonly Route[] = [
  {
    path: '/v1/cluster/upgrade',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async ({ admin }, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      sendStatus(exchange, 'upgrade', await admin.upgradeStatus(exchange.principal));
    },
  },
  {
    path: '/v1/cluster/upgrade/finalize',
    access: 'admin',
    operation: 'change_cluster',
    methods: ['POST'],
    // Finalizing cannot be undone, so a query or body, which may ask for a dry run, is never ignored.
    serve: async ({ admin, config }, exchange, _, memory) => {
      if (maybeRefuseQuery(exchange)) return;
      const timeoutMs = parseTimeout(exchange.request.headers, config.limits);
      if (typeof timeoutMs !== 'number') return exchange.problem(timeoutMs);
      const body = await readBody(exchange, config.limits.jsonBytesMax, memory);
      if (body.type === 'aborted') return exchange.abandon();
      if (body.type === 'failure') return exchange.problem(body);
      if (body.bytes.length > 0)
        return exchange.problem(failure('invalid_request', 'This route does not accept a body.'));
      const outcome = await admin.finalizeUpgrade(exchange.principal, admin.nowMs() + timeoutMs);
      if (isRefusal(outcome)) return exchange.problem(refusalFailure(outcome));
      if (outcome.type === 'finalized') exchange.json(200, checked('upgrade', outcome.status));
      else exchange.problem(finalizeFailure(outcome));
    },
  },
];

function finalizeFailure({ type, detail }: Exclude<FinalizeOutcome, { type: 'finalized' }>): Failure {
  switch (type) {
    case 'refused':
      return failure('change_refused', detail);
    case 'no_leader':
      return unavailable(type, detail, metadataPartition);
    case 'unknown':
      return unknownOutcome({ partition: metadataPartition, detail });
    default:
      return unreachable(type);
  }
}
