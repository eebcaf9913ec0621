/** Changes the replication factor. `GET /v1/cluster` reports it. */
import { readJson } from '../parse/json-body.ts';
import { changeCluster, parseChangeCall } from './change.ts';
import type { Route } from './route.ts';

export const replicasRoute: Route = {
  path: '/v1/cluster/replicas',
  access: 'admin',
  operation: 'change_cluster',
  methods: ['PUT'],
  serve: async (context, exchange, _, memory) => {
    const { limits } = context.config;
    const call = parseChangeCall(exchange, limits);
    if (call.type === 'failure') return exchange.problem(call);
    const body = await readJson(exchange, 'setReplicas', limits, memory);
    if (body.type === 'aborted') return exchange.abandon();
    if (body.type === 'failure') return exchange.problem(body);
    await changeCluster(context, exchange, { change: { type: 'set_replicas', factor: body.value.factor }, call });
  },
};
