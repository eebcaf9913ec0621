/** What the node knows of its cluster: members, partitions, and where a key lives. */
import type { PartitionStatus } from '../../cluster/admin/status-types.ts';
import { metadataPartition, type AdminService } from '../../service/admin-service.ts';
import { failure } from '../failure.ts';
import { clusterStatusFor } from '../member-urls.ts';
import { keyInJson, parsePathKey } from '../parse/key.ts';
import { leaderRoute } from './leader.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { nodeRoutes } from './nodes.ts';
import { operationsRoute } from './operations.ts';
import { rebalanceRoute } from './rebalance.ts';
import { reading, type Route } from './route.ts';
import { upgradeRoutes } from './upgrade.ts';

export const clusterRoutes: readonly Route[] = [
  {
    path: '/v1/cluster',
    operation: 'cluster',
    methods: reading,
    answer: async (context, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      exchange.json(200, await clusterStatusFor(context, exchange));
    },
  },
  {
    path: '/v1/cluster/partitions',
    operation: 'cluster',
    methods: reading,
    answer: async (context, exchange) => {
      if (maybeRefuseQuery(exchange)) return;
      exchange.json(200, await context.admin.partitionStatus());
    },
  },
  ...nodeRoutes,
  rebalanceRoute,
  operationsRoute,
  ...upgradeRoutes,
  // Before the route whose rest would take it in.
  leaderRoute,
  {
    path: '/v1/cluster/partitions/',
    operation: 'cluster',
    methods: reading,
    answer: async (context, exchange, id) => {
      if (maybeRefuseQuery(exchange)) return;
      const partition = await partitionOf(context.admin, id);
      if (partition === undefined) exchange.problem(failure('not_found', 'There is no partition with this id.'));
      else exchange.json(200, partition);
    },
  },
  {
    path: '/v1/locate/',
    operation: 'cluster',
    methods: reading,
    answer: (context, exchange, text) => {
      if (maybeRefuseQuery(exchange)) return;
      const key = parsePathKey(text, context.config.limits.keyBytesMax);
      if (key.type === 'failure') return exchange.problem(key);
      const { hash, partition, leader, replicas } = context.admin.locate(key.bytes);
      exchange.json(200, { ...keyInJson(key.bytes), hash, partition, leader, replicas });
    },
  },
];

/** Ids are compared as text, so that 01 or 1.0 are no second names of a partition. */
async function partitionOf(admin: AdminService, id: string): Promise<PartitionStatus | undefined> {
  // It holds no keys and so is not among the others, but who looks after the cluster has to see it.
  if (id === String(metadataPartition)) return admin.metadataStatus();
  return (await admin.partitionStatus()).find((candidate) => String(candidate.id) === id);
}
