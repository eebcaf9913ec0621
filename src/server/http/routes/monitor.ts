/** The statistics, history and recent events of all nodes. */
import { eventsDefault, eventsMax, historyLimits } from '../../../api/limits.ts';
import { explainDuration, parseTtl } from '../../../api/ttl.ts';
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
    path: '/v1/cluster/history',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async ({ admin }, exchange) => {
      const lastMs = parseLast(splitTarget(exchange.request.url ?? '').query);
      if (typeof lastMs !== 'number') return exchange.problem(lastMs);
      sendStatus(exchange, 'clusterHistory', await admin.history(exchange.principal, lastMs));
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

/** The value of the only parameter that a route accepts. */
function onlyParameter(query: string, name: string): string | undefined | Failure {
  const parameters = parseQuery(query);
  if (parameters.type === 'failure') return parameters;
  const unknown = [...parameters.values.keys()].find((other) => other !== name);
  if (unknown === undefined) return parameters.values.get(name);
  return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}. This route accepts ${name}.`);
}

function parseLast(query: string): number | Failure {
  const text = onlyParameter(query, 'last');
  if (typeof text !== 'string') return text ?? historyLimits.spanMs;
  const lastMs = parseTtl(text);
  if (lastMs !== undefined && lastMs <= historyLimits.spanMs) return lastMs;
  const help = `Use a duration such as 90s or 5m, of at most ${historyLimits.spanMs / 60_000}m.`;
  return failure('invalid_request', explainDuration('last', text, help));
}

function parseLimit(query: string): number | Failure {
  const text = onlyParameter(query, 'limit') ?? String(eventsDefault);
  if (typeof text !== 'string') return text;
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
