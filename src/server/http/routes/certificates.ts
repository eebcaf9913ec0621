/** Lists and revokes node certificates. */
import { canonicalSerial } from '../../../base/serial-numbers.ts';
import { isRefusal } from '../../service/refusal.ts';
import { readJson } from '../parse/json-body.ts';
import { changeCluster, parseChangeCall } from './change.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';
import { sendStatus } from './send-status.ts';

export const certificateRoutes: readonly Route[] = [
  {
    path: '/v1/cluster/certificates',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async ({ admin }, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      const status = await admin.certificates(exchange.principal);
      if (isRefusal(status)) return sendStatus(exchange, 'certificates', status);
      const revoked = status.revoked.map(({ serial, nodeId, revokedAtMs }) => {
        return { serial, nodeId, revokedAt: new Date(revokedAtMs).toISOString() };
      });
      sendStatus(exchange, 'certificates', { nodes: status.nodes, revoked });
    },
  },
  {
    path: '/v1/cluster/certificates/revoke',
    access: 'admin',
    operation: 'change_cluster',
    methods: ['POST'],
    serve: async (context, exchange, _, memory) => {
      const { limits } = context.config;
      const call = parseChangeCall(exchange, limits);
      if (call.type === 'failure') return exchange.problem(call);
      const body = await readJson(exchange, 'revokeCertificate', limits, memory);
      if (body.type === 'aborted') return exchange.abandon();
      if (body.type === 'failure') return exchange.problem(body);
      const { serial, force = false } = body.value;
      const change = { type: 'revoke_certificate', serial: canonicalSerial(serial), force } as const;
      await changeCluster(context, exchange, { change, call });
    },
  },
];
