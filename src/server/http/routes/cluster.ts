/** The cluster routes. This file has those that report members, partitions and the location of a key. */
import type { PartitionStatus } from '../../../cluster/admin/status-types.ts';
import { metadataPartition, type AdminService } from '../../service/admin-service.ts';
import type { Principal } from '../../service/access.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure } from '../failure.ts';
import { clusterStatusFor } from '../member-urls.ts';
import { keyInJson, parsePathKey } from '../parse/key.ts';
import { certificateRoutes } from './certificates.ts';
import { leaderRoute } from './leader.ts';
import { monitorRoutes } from './monitor.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { nodeRoutes } from './nodes.ts';
import { operationsRoute } from './operations.ts';
import { rebalanceRoute } from './rebalance.ts';
import { replicasRoute } from './replicas.ts';
import { reading, type Route } from './route.ts';
import { sendStatus } from './send-status.ts';
import { upgradeRoutes } from './upgrade.ts';

export const clusterRoutes: readonly Route[] = [
  {
    path: '/v1/cluster',
    access: 'token',
    isStatus: true,
    operation: 'cluster',
    methods: reading,
    serve: async (context, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      sendStatus(exchange, 'cluster', await clusterStatusFor(context, exchange));
    },
  },
  {
    path: '/v1/cluster/partitions',
    access: 'token',
    isStatus: true,
    operation: 'cluster',
    methods: reading,
    serve: async (context, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      sendStatus(exchange, 'partitions', await context.admin.partitionStatus(exchange.principal));
    },
  },
  ...nodeRoutes,
  ...certificateRoutes,
  rebalanceRoute,
  replicasRoute,
  operationsRoute,
  ...monitorRoutes,
  ...upgradeRoutes,
  // Before the route whose variable rest would match it.
  leaderRoute,
  {
    path: '/v1/cluster/partitions/',
    access: 'monitor',
    operation: 'cluster',
    methods: reading,
    serve: async (context, exchange, id) => {
      if (maybeRefuseQuery(exchange)) return;
      const partition = await partitionOf(context.admin, exchange.principal, id);
      if (partition === undefined) exchange.problem(failure('not_found', 'There is no partition with this id.'));
      else sendStatus(exchange, 'partition', partition);
    },
  },
  {
    path: '/v1/locate/',
    access: 'token',
    operation: 'cluster',
    methods: reading,
    serve: (context, exchange, text) => {
      if (maybeRefuseQuery(exchange)) return;
      const key = parsePathKey(text, context.config.limits.keyBytesMax);
      if (key.type === 'failure') return exchange.problem(key);
      const location = context.admin.locate(exchange.principal, key.bytes);
      if (isRefusal(location)) return exchange.problem(refusalFailure(location));
      const { hash, partition, leader, replicas } = location;
      exchange.json(200, checked('locate', { ...keyInJson(key.bytes), hash, partition, leader, replicas }));
    },
  },
];

/** Ids are compared as text, so that 01 and 1.0 are not aliases of partition 1. */
async function partitionOf(
  admin: AdminService,
  principal: Principal,
  id: string,
): Promise<PartitionStatus | Refusal | undefined> {
  // The metadata group holds no keys and is not listed with the partitions, but operators need to see it.
  if (id === String(metadataPartition)) return admin.metadataStatus(principal);
  const partitions = await admin.partitionStatus(principal);
  return isRefusal(partitions) ? partitions : partitions.find((candidate) => String(candidate.id) === id);
}
