/** The routes that report the state of the cluster. */
import { eventsDefault, eventsMax, historyLimits } from '../../../api/limits.ts';
import type { OperationStatus, PartitioningStatus } from '../../../cluster/admin/change-types.ts';
import type { ClusterEvent } from '../../../cluster/admin/events.ts';
import type { NodeStats } from '../../../cluster/admin/node-stats.ts';
import type { ClusterStatus } from '../../../cluster/admin/status-types.ts';
import { metadataPartition } from '../../service/guarded-admin.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { failure, isFailure } from '../failure.ts';
import { memberUrl } from '../member-urls.ts';
import { unavailable } from '../outcome-failure.ts';
import { chooseType } from '../parse/accept.ts';
import { keyInJson, parsePathKey } from '../parse/key.ts';
import { period, wholeNumber } from '../parse/query.ts';
import { setPartitions } from './cluster-changes.ts';
import { endpoint, json, route, type Request } from './endpoint.ts';

const getCluster = endpoint({}, async (request) => {
  // Taken first, so that a change during the request makes a client load the list again.
  const headers = ['Flotilla-Members', request.admin.membersDigest()];
  return json('cluster', await clusterStatus(request), { headers });
});

const listPartitions = endpoint({}, async ({ admin, principal }) =>
  json('partitions', await admin.partitionStatus(principal)),
);

/** Ids are compared as text, so that 01 and 1.0 are not aliases of partition 1. */
const getPartition = endpoint({}, async ({ admin, principal, variable }) => {
  // The metadata group holds no keys and is not listed with the partitions, but operators need to see it.
  if (variable === String(metadataPartition)) return json('partition', await admin.metadataStatus(principal));
  const partitions = await admin.partitionStatus(principal);
  if (isRefusal(partitions)) return partitions;
  const partition = partitions.find(({ id }) => String(id) === variable);
  return partition ? json('partition', partition) : failure('not_found', 'There is no partition with this id.');
});

const locate = endpoint({}, ({ admin, config, principal, variable }) => {
  const key = parsePathKey(variable, config.limits.keyBytesMax);
  if (isFailure(key)) return key;
  const location = admin.locate(principal, key.bytes);
  if (isRefusal(location)) return location;
  const { hash, partition, leader, replicas } = location;
  return json('locate', { ...keyInJson(key.bytes), hash, partition, leader, replicas });
});

/** The cluster and its partitions in one response. Browsers are redirected to the console. */
const getDashboard = endpoint({}, async (request) => {
  const { admin, exchange, principal } = request;
  const vary = ['Vary', 'Accept'];
  if (chooseType(exchange.request.headers.accept, 'application/json', 'text/html') === 'text/html') {
    // Relative, so that it works under a proxy's path prefix.
    const location = exchange.request.url?.includes('/dashboard/') ? '../' : './';
    return { type: 'reply', status: 303, headers: ['Location', location, 'Cache-Control', 'no-store', ...vary] };
  }
  const [cluster, partitions] = await Promise.all([clusterStatus(request), admin.partitionStatus(principal)]);
  if (isRefusal(cluster)) return cluster;
  return isRefusal(partitions) ? partitions : json('dashboard', { cluster, partitions }, { headers: vary });
});

const listOperations = endpoint({ timed: true }, async ({ admin, principal, deadlineAt }) => {
  const outcome = await admin.operations(principal, deadlineAt);
  if (isRefusal(outcome)) return outcome;
  if (outcome.type === 'no_leader') return unavailable(outcome.type, outcome.detail, metadataPartition);
  const { operations, partitioning, waiting } = outcome;
  return json('operations', {
    operations: operations.map(operationInJson),
    partitioning: partitioning && partitioningInJson(partitioning),
    waiting,
  });
});

const getStats = endpoint({}, async ({ admin, principal }) => {
  const stats = await admin.stats(principal);
  return isRefusal(stats) ? stats : json('clusterStats', { nodes: stats.map(statsInJson) });
});

const last = period({ msDefault: historyLimits.spanMs, msMax: historyLimits.spanMs });

const getHistory = endpoint({ query: { last } }, async ({ admin, principal, query }) =>
  json('clusterHistory', await admin.history(principal, query.last)),
);

const listEvents = endpoint({ query: { limit: wholeNumber(eventsMax) } }, async ({ admin, principal, query }) => {
  const events = await admin.events(principal, query.limit ?? eventsDefault);
  return isRefusal(events) ? events : json('clusterEvents', { events: events.map(eventInJson) });
});

const listCertificates = endpoint({}, async ({ admin, principal }) => {
  const status = await admin.certificates(principal);
  if (isRefusal(status)) return status;
  const revoked = status.revoked.map(({ serial, nodeId, revokedAtMs }) => {
    return { serial, nodeId, revokedAt: new Date(revokedAtMs).toISOString() };
  });
  return json('certificates', { nodes: status.nodes, revoked });
});

const getUpgrade = endpoint({}, async ({ admin, principal }) => json('upgrade', await admin.upgradeStatus(principal)));

export const mapRoutes = [
  route('/v1/cluster', 'status', 'cluster', { GET: getCluster }),
  route(
    '/v1/cluster/partitions',
    (method) => (method === 'PUT' ? 'admin' : 'status'),
    (method) => (method === 'PUT' ? 'change_cluster' : 'cluster'),
    {
      GET: listPartitions,
      PUT: setPartitions,
    },
  ),
];

export const clusterStatusRoutes = [
  route('/v1/cluster/partitions/', 'monitor', 'cluster', { GET: getPartition }),
  route('/v1/cluster/operations', 'monitor', 'cluster', { GET: listOperations }),
  route('/v1/cluster/stats', 'monitor', 'cluster', { GET: getStats }),
  route('/v1/cluster/history', 'monitor', 'cluster', { GET: getHistory }),
  route('/v1/cluster/events', 'monitor', 'cluster', { GET: listEvents }),
  route('/v1/cluster/certificates', 'monitor', 'cluster', { GET: listCertificates }),
  route('/v1/cluster/upgrade', 'monitor', 'cluster', { GET: getUpgrade }),
  route('/v1/locate/', 'token', 'cluster', { GET: locate }),
  route('/dashboard', 'monitor', 'cluster', { GET: getDashboard }),
];

async function clusterStatus(request: Request): Promise<ClusterStatus | Refusal> {
  const status = await request.admin.clusterStatus(request.principal);
  if (isRefusal(status)) return status;
  const nodes = status.nodes.map((node) => ({ ...node, http: memberUrl(request, request.exchange, node.http) }));
  return { ...status, nodes: request.isEmbedded ? nodes.map((node) => ({ ...node, embedded: true })) : nodes };
}

function statsInJson({ id, reachable, noData, figures }: NodeStats) {
  if (figures === undefined) return { id, reachable, noData };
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

function partitioningInJson({ splits, abandoned, ...others }: PartitioningStatus) {
  return {
    ...others,
    splits: splits.map(({ sinceMs, ...split }) => ({ ...split, since: new Date(sinceMs).toISOString() })),
    abandoned: abandoned?.map(({ atMs, ...split }) => ({ ...split, at: new Date(atMs).toISOString() })),
  };
}

function operationInJson(operation: OperationStatus) {
  const { partition, reason, from, to, step, progress, lag, sinceMs, blockedBy } = operation;
  const since = new Date(sinceMs).toISOString();
  return { partition, reason, from, to, step, progress, lag, since, ...(blockedBy === undefined ? {} : { blockedBy }) };
}
