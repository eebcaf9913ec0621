/** The routes that change the cluster, and those that report the progress of a change. */
import type { ErrorCode } from '../errors.ts';
import { stopReservationMs } from '../limits.ts';
import { count, flag } from '../schema-parts.ts';
import { inQuery, type OpenApiParameter, type ParameterName } from './parameters.ts';
import { jsonBody, type BodyDescription, type OperationDescription, type RouteDescription } from './types.ts';

export const changeRouteDescriptions: readonly RouteDescription[] = [
  {
    path: '/v1/cluster/nodes',
    operations: {
      post: change('addNode', 'Add a node', {
        description: 'The node joins the cluster and receives its share of replicas, a few at a time.',
        body: jsonBody('addNode', { nodeId: 'n4', http: 'http://127.0.0.1:7004', peer: '127.0.0.1:7104' }),
      }),
    },
  },
  {
    path: '/v1/cluster/nodes/{id}',
    operations: {
      delete: change('removeNode', 'Remove a node', {
        description:
          'Moves the node’s replicas to other nodes, then removes it from the cluster. Members refuse its id from then on.',
        of: 'nodeId',
        problem: 'not_found',
      }),
    },
  },
  {
    path: '/v1/cluster/nodes/{id}/readmit',
    operations: {
      post: change('readmitNode', 'Readmit a removed node', {
        description: 'Lets a removed node id join again, with an empty data directory.',
        of: 'nodeId',
        problem: 'not_found',
      }),
    },
  },
  {
    path: '/v1/cluster/drains/{id}/cancel',
    operations: {
      post: change('cancelDrain', 'Cancel the drain of a node', {
        description:
          'The node stays a member, and gets its share of replicas back. Safe to repeat. It is refused once the node ' +
          'has given up its last replica.',
        of: 'nodeId',
        problem: ['not_found', 'feature_not_enabled'],
      }),
    },
  },
  {
    path: '/v1/cluster/stops/{id}/prepare',
    operations: {
      post: {
        operationId: 'prepareStop',
        access: 'join',
        tag: 'cluster',
        summary: 'Ask whether a node may stop, and reserve its stop',
        description:
          'A node may stop if its Raft groups keep a quorum without it. No other node may then stop until it has, or ' +
          `for ${stopReservationMs / 1000} seconds. The request stops nothing. Repeat it while \`mayStop\` is false.`,
        parameters: ['nodeId', inQuery('dry_run', 'Only checks, and reserves nothing.', flag), 'requestId'],
        responses: [{ status: 200, description: 'The decision.', content: { type: 'json', schema: 'stopDecision' } }],
        problems: ['not_found', 'change_refused', 'value_too_large', 'unsupported_media_type'],
      },
    },
  },
  {
    path: '/v1/cluster/certificates',
    operations: {
      get: {
        operationId: 'listCertificates',
        access: 'monitor',
        tag: 'cluster',
        summary: 'List the node certificates in use, and the revoked ones',
        parameters: ['requestId'],
        responses: [
          { status: 200, description: 'Their serial numbers.', content: { type: 'json', schema: 'certificates' } },
        ],
        problems: [],
      },
    },
  },
  {
    path: '/v1/cluster/certificates/revoke',
    operations: {
      post: change('revokeCertificate', 'Revoke a node certificate', {
        description: 'Members close and refuse peer connections that use the certificate. This cannot be undone.',
        body: jsonBody('revokeCertificate', { serial: '5F0C6B1E9A7D42C8B3E1F0A2D4C69817' }),
        problem: 'feature_not_enabled',
      }),
    },
  },
  {
    path: '/v1/cluster/rebalance',
    operations: {
      post: change('rebalance', 'Rebalance replicas', {
        description: 'Moves only as many replicas as needed to balance the nodes.',
      }),
    },
  },
  {
    path: '/v1/cluster/replicas',
    operations: {
      put: change('setReplicas', 'Change the replication factor', {
        description:
          'Adds or removes replicas while the cluster serves, and needs as many nodes up as the new factor. ' +
          '`replication` in `GET /v1/cluster` reports the progress.',
        body: jsonBody('setReplicas', { factor: 3 }),
        problem: 'feature_not_enabled',
      }),
    },
  },
  {
    path: '/v1/cluster/partitions/{id}/split',
    operations: {
      post: change('splitPartition', 'Split a partition', {
        description:
          'Gives the upper half of its range to a new partition, while both serve. They cannot be merged again.',
        of: 'partitionId',
        problem: ['not_found', 'feature_not_enabled'],
      }),
    },
  },
  {
    path: '/v1/cluster/splits/cancel',
    operations: {
      post: change('cancelSplits', 'Cancel splits', {
        description:
          'Cancels splits that are still copying keys, and those that have not begun. `splits` in the plan lists the ' +
          'former. It is too late for a split in the step `prune`: naming it is refused, and otherwise `risks` says so.',
        of: inQuery('partition', 'The partition that is being split, or the new one. Default: all splits.', count),
        problem: ['not_found', 'feature_not_enabled'],
      }),
    },
  },
  {
    path: '/v1/cluster/operations',
    operations: {
      get: {
        operationId: 'listOperations',
        access: 'monitor',
        tag: 'cluster',
        summary: 'List running and queued replica moves and splits',
        parameters: ['timeoutMs', 'requestId'],
        responses: [
          {
            status: 200,
            description: 'The moves and splits known to the metadata leader, and the changes that are getting nowhere.',
            content: { type: 'json', schema: 'operations' },
          },
        ],
        problems: ['no_leader'],
      },
    },
  },
  {
    path: '/v1/cluster/upgrade',
    operations: {
      get: {
        operationId: 'getUpgradeStatus',
        access: 'monitor',
        tag: 'cluster',
        summary: 'Get the feature levels of the cluster and its nodes',
        parameters: ['requestId'],
        responses: [
          {
            status: 200,
            description: 'The levels, and the members that keep the upgrade from being finalized.',
            content: { type: 'json', schema: 'upgrade' },
          },
        ],
        problems: [],
      },
    },
  },
  {
    path: '/v1/cluster/upgrade/finalize',
    operations: {
      post: {
        operationId: 'finalizeUpgrade',
        access: 'admin',
        tag: 'cluster',
        summary: 'Finalize an upgrade',
        description:
          'Enables the features of this version. Nodes cannot be rolled back afterwards. Rejected while a member is ' +
          'unreachable or runs an older version. Safe to repeat.',
        parameters: ['timeoutMs', 'requestId'],
        responses: [
          {
            status: 200,
            description: 'The level is active, and every reachable node accepts its features.',
            content: { type: 'json', schema: 'upgrade' },
          },
        ],
        problems: ['change_refused', 'value_too_large', 'unsupported_media_type', 'no_leader', 'outcome_unknown'],
      },
    },
  },
  {
    path: '/v1/cluster/partitions/{id}/leader',
    operations: {
      post: {
        operationId: 'moveLeader',
        access: 'admin',
        tag: 'cluster',
        summary: 'Transfer a partition’s leadership',
        parameters: ['partitionId', 'timeoutMs', 'requestId'],
        body: jsonBody('moveLeader', { nodeId: 'n2' }),
        responses: [
          {
            status: 200,
            description: 'The requested node is the leader.',
            headers: ['Flotilla-Partition', 'Flotilla-Term', 'Flotilla-Leader'],
            content: { type: 'json', schema: 'leader' },
          },
        ],
        problems: [
          'not_found',
          'value_too_large',
          'unsupported_media_type',
          'no_leader',
          'leader_not_moved',
          'outcome_unknown',
        ],
      },
    },
  },
];

/** It shares its path with the list of the partitions. */
export const setPartitions = change('setPartitions', 'Raise the partition count, or let the cluster choose it', {
  description: 'Takes `count`, `auto` or both. Partitions are split while the cluster serves, and cannot be merged.',
  body: jsonBody('setPartitions', { count: 16 }),
  problem: 'feature_not_enabled',
});

function change(
  operationId: string,
  summary: string,
  more: {
    readonly description: string;
    readonly of?: ParameterName | OpenApiParameter;
    readonly body?: BodyDescription;
    readonly problem?: ErrorCode | readonly ErrorCode[];
  },
): OperationDescription {
  const { description, of, body, problem } = more;
  return {
    operationId,
    access: operationId === 'addNode' ? 'join' : 'admin',
    tag: 'cluster',
    summary,
    description: `${description} A change that would lose a quorum is rejected with the reason.`,
    parameters: [...(of === undefined ? [] : [of]), 'dryRun', 'timeoutMs', 'requestId'],
    ...(body === undefined ? {} : { body }),
    responses: [
      {
        status: 202,
        description: 'The change is committed. Track its progress at `/v1/cluster/operations`.',
        content: { type: 'json', schema: 'plan' },
      },
      {
        status: 200,
        description: 'The plan from a dry run. Nothing was changed.',
        content: { type: 'json', schema: 'plan' },
      },
    ],
    problems: [
      'change_refused',
      'value_too_large',
      'unsupported_media_type',
      'no_leader',
      'outcome_unknown',
      ...[problem ?? []].flat(),
    ],
  };
}
