/** The liveness and readiness checks. */
import { checked } from '../checked-body.ts';
import { reading, type Route } from './route.ts';

export const healthRoutes: readonly Route[] = [
  {
    path: '/livez',
    access: 'public',
    operation: 'health',
    methods: reading,
    serve: (context, exchange) => exchange.json(200, checked('livez', { status: 'ok', nodeId: context.admin.nodeId })),
  },
  {
    path: '/readyz',
    access: 'public',
    operation: 'health',
    methods: reading,
    serve: (context, exchange) => {
      const { ready, ...why } = context.admin.readiness();
      const body = checked('readyz', { status: ready ? 'ready' : 'not_ready', nodeId: context.admin.nodeId, ...why });
      exchange.json(ready ? 200 : 503, body, ready ? [] : ['Retry-After', '1']);
    },
  },
];
