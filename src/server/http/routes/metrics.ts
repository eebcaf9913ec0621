/** The Prometheus metrics. Serving them needs no other node. */
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';

export const metricsRoute: Route = {
  path: '/metrics',
  access: 'monitor',
  operation: 'metrics',
  methods: reading,
  serve: async ({ metrics }, exchange) => {
    if (maybeRefuseQuery(exchange)) return;
    const { contentType, text } = await metrics.scrape();
    exchange.respond(200, ['Content-Type', contentType, 'Cache-Control', 'no-store'], text);
  },
};
