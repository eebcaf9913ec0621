/** The cluster and its partitions in one JSON response. Browsers are redirected to the console. */
import { isRefusal } from '../../service/refusal.ts';
import { clusterStatusFor } from '../member-urls.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';
import { sendStatus } from './send-status.ts';

export const dashboardRoute: Route = {
  path: '/dashboard',
  access: 'monitor',
  operation: 'cluster',
  methods: reading,
  serve: async (context, exchange) => {
    if (maybeRefuseQuery(exchange)) return;
    const vary = ['Vary', 'Accept'];
    if (exchange.request.headers.accept?.includes('text/html') === true) {
      // Relative, so that it works under a proxy's path prefix.
      const location = exchange.request.url?.includes('/dashboard/') ? '../' : './';
      return exchange.respond(303, ['Location', location, 'Cache-Control', 'no-store', ...vary], '');
    }
    const [cluster, partitions] = await Promise.all([
      clusterStatusFor(context, exchange),
      context.admin.partitionStatus(exchange.principal),
    ]);
    const body = isRefusal(cluster) ? cluster : isRefusal(partitions) ? partitions : { cluster, partitions };
    sendStatus(exchange, 'dashboard', body, vary);
  },
};
