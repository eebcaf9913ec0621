/** The statistics and recent events of all nodes. */
import { eventsDefault, eventsMax } from '../../../api/limits.ts';
import type { ClusterEvent } from '../../../cluster/admin/events.ts';
import type { NodeStats } from '../../../cluster/admin/node-stats.ts';
import { isRefusal } from '../../service/refusal.ts';
import { failure, type Failure } from '../failure.ts';
import { parseQuery } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';
import { sendStatus } from './send-status.ts';

export const monitorRoutes: readonly Route[] = [
  {
    path: '/v1/cluster/stats',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async ({ admin }, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      const stats = await admin.stats(exchange.principal);
      sendStatus(exchange, 'clusterStats', isRefusal(stats) ? stats : { nodes: stats.map(statsInJson) });
    },
  },
  {
    path: '/v1/cluster/events',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async ({ admin }, exchange) => {
      const limit = parseLimit(splitTarget(exchange.request.url ?? '').query);
      if (typeof limit !== 'number') return exchange.problem(limit);
      const events = await admin.events(exchange.principal, limit);
      sendStatus(exchange, 'clusterEvents', isRefusal(events) ? events : { events: events.map(eventInJson) });
    },
  },
];

function parseLimit(query: string): number | Failure {
  const parameters = parseQuery(query);
  if (parameters.type === 'failure') return parameters;
  const unknown = [...parameters.values.keys()].find((name) => name !== 'limit');
  if (unknown !== undefined) {
    return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}. This route accepts limit.`);
  }
  const text = parameters.values.get('limit') ?? String(eventsDefault);
  if (/^[1-9]\d*$/.test(text) && Number(text) <= eventsMax) return Number(text);
  return failure('invalid_request', `limit must be a whole number from 1 to ${eventsMax}.`);
}

function statsInJson({ id, reachable, figures }: NodeStats) {
  if (figures === undefined) return { id, reachable };
  const { certificateExpiresAtMs: expiresAtMs, auth, ...others } = figures;
  const certificate = expiresAtMs === undefined ? undefined : { expiresAt: new Date(expiresAtMs).toISOString() };
  const authInJson = auth && {
    ...auth,
    expiring: auth.expiring.map(({ expiresAtMs: atMs, ...token }) => {
      return { ...token, expiresAt: new Date(atMs).toISOString() };
    }),
  };
  return { id, reachable, ...others, certificate, auth: authInJson };
}

function eventInJson({ atMs, type, partition, node, detail }: ClusterEvent) {
  return { at: new Date(atMs).toISOString(), type, partition, node, detail };
}
