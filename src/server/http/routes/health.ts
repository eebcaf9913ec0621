/** The health checks. Probes may append parameters of their own. */
import { splitTarget } from '../parse/target.ts';
import { endpoint, json, route } from './endpoint.ts';

const anyQuery = { query: 'ignored' } as const;

const livez = endpoint(anyQuery, ({ admin }) =>
  json('livez', { status: 'ok', nodeId: admin.nodeId }, { headers: ['Flotilla-Members', admin.membersDigest()] }),
);

const readyz = endpoint(anyQuery, ({ admin, exchange }) => {
  // Any other value is ignored like an unknown parameter, because a probe may already send it.
  const isAny = new URLSearchParams(splitTarget(exchange.request.url ?? '').query).has('partitions', 'any');
  const { ready, ...why } = admin.readiness(isAny ? 'any' : 'hosted');
  const body = { status: ready ? 'ready' : 'not_ready', nodeId: admin.nodeId, ...why } as const;
  const headers = ['Flotilla-Members', admin.membersDigest()];
  return json('readyz', body, ready ? { headers } : { status: 503, headers: [...headers, 'Retry-After', '1'] });
});

export const healthRoutes = [
  route('/livez', 'public', 'health', { GET: livez }),
  route('/readyz', 'public', 'health', { GET: readyz }),
];
