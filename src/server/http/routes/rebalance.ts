/** Rebalances the replicas across the nodes. */
import { changeCluster, readBareCall } from './change.ts';
import type { Route } from './route.ts';

export const rebalanceRoute: Route = {
  path: '/v1/cluster/rebalance',
  access: 'admin',
  operation: 'change_cluster',
  methods: ['POST'],
  serve: async (context, exchange, _, memory) => {
    const call = await readBareCall(exchange, context.config.limits, memory);
    if (call.type === 'aborted') return exchange.abandon();
    if (call.type === 'failure') return exchange.problem(call);
    await changeCluster(context, exchange, { change: { type: 'rebalance' }, call });
  },
};
