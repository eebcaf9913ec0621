/** The routes that report the state of the cluster and of the node itself. */
import type { ErrorCode } from '../errors.ts';
import type { SchemaName } from '../schemas.ts';
import { setPartitions } from './changes.ts';
import type { ParameterName } from './parameters.ts';
import type { OperationDescription, ResponseDescription, RouteDescription, TagName } from './types.ts';

const nodeSchemas: readonly SchemaName[] = ['livez', 'readyz', 'openApi'];
const schemasWithDigest: readonly SchemaName[] = ['livez', 'readyz', 'cluster'];
const monitorSchemas: readonly SchemaName[] = [
  'partition',
  'dashboard',
  'clusterStats',
  'clusterHistory',
  'clusterEvents',
];

export const clusterRouteDescriptions: readonly RouteDescription[] = [
  { path: '/v1/cluster', operations: { get: jsonGet('getCluster', 'cluster', 'Get the cluster and its nodes') } },
  {
    path: '/v1/cluster/partitions',
    operations: {
      get: jsonGet('listPartitions', 'partitions', 'List partitions with their leaders and replication lag'),
      put: setPartitions,
    },
  },
  {
    path: '/v1/cluster/partitions/{id}',
    operations: {
      get: jsonGet('getPartition', 'partition', 'Get a partition', { of: 'partitionId', problem: 'not_found' }),
    },
  },
  {
    path: '/v1/cluster/stats',
    operations: {
      get: {
        ...jsonGet('getClusterStats', 'clusterStats', 'Get the resource use and counters of every node'),
        description:
          'Counters start at zero when a node starts, so take the difference of two responses. A node that ' +
          'is waiting to join or does not respond within `limits.statusTimeoutMs` has only `id` ' +
          'and `reachable`, and in the first case `noData`.',
      },
    },
  },
  {
    path: '/v1/cluster/history',
    operations: {
      get: {
        ...jsonGet('getClusterHistory', 'clusterHistory', 'Get recent rates and latencies, and the load per partition'),
        description:
          'Every node keeps a sample of each 5 seconds in memory for 30 minutes. Its samples are lost when it stops, ' +
          'but its peers record that it was unreachable. Needs no leader.',
        parameters: ['historyLast', 'requestId'],
      },
    },
  },
  {
    path: '/v1/cluster/events',
    operations: {
      get: {
        ...jsonGet(
          'listClusterEvents',
          'clusterEvents',
          'List recent elections, replica moves, splits and node changes',
        ),
        description:
          'Newest first, from the memory of the reachable nodes. A node keeps 1,000 events and drops old elections ' +
          'and moves first, sparing up to 200 older events about nodes. `at` is the time of the first observer, ' +
          'corrected in whole seconds to the clock of the node that responds. Later releases may add types.',
        parameters: ['eventsLimit', 'requestId'],
      },
    },
  },
  {
    path: '/v1/locate/{key}',
    operations: {
      get: jsonGet('locate', 'locate', 'Locate a key’s partition and replicas', {
        of: 'keyOfLocate',
        problem: 'invalid_key',
      }),
    },
  },
  {
    path: '/dashboard',
    operations: {
      get: withResponse(jsonGet('getDashboard', 'dashboard', 'Get nodes and partitions in one response'), {
        status: 303,
        description: 'Redirects a request for HTML to the console.',
        headers: ['Location'],
      }),
    },
  },
];

const getDocument = jsonGet('openApi', 'openApi', 'Get the OpenAPI document');

export const nodeRouteDescriptions: readonly RouteDescription[] = [
  { path: '/livez', operations: { get: jsonGet('livez', 'livez', 'Check liveness') } },
  {
    path: '/readyz',
    operations: {
      get: withResponse(
        {
          ...jsonGet('readyz', 'readyz', 'Check readiness to serve all hosted partitions, and list warnings'),
          parameters: ['readyPartitions', 'requestId'],
        },
        {
          status: 503,
          description: 'The node is not ready. The body lists the reasons.',
          headers: ['Retry-After', 'Flotilla-Members'],
          content: { type: 'json', schema: 'readyz' },
        },
      ),
    },
  },
  {
    path: '/metrics',
    operations: {
      get: {
        operationId: 'metrics',
        access: 'monitor',
        tag: 'node',
        summary: 'Get Prometheus metrics',
        description:
          'Covers this node’s replicas, requests, errors, queues, disk batches, elections, snapshots, watches, ' +
          'peers and event loop lag. Available even when peers are unreachable or the node is overloaded.',
        parameters: ['requestId'],
        responses: [
          {
            status: 200,
            description: 'Metrics in the Prometheus text format, version 0.0.4.',
            content: { type: 'metrics' },
          },
        ],
      },
    },
  },
  {
    path: '/openapi.json',
    operations: { get: { ...getDocument, responses: getDocument.responses.flatMap(cacheable) } },
  },
  { path: '/docs', operations: { get: htmlPage('docs', 'View the API reference') } },
  {
    path: '/assets/{file}',
    operations: {
      get: {
        operationId: 'asset',
        tag: 'node',
        access: 'public',
        summary: 'Get a script or style sheet of the web pages',
        description: 'File names may change between releases.',
        parameters: ['assetFile', 'requestId'],
        responses: cacheable({ status: 200, description: 'The file.', content: { type: 'bytes' } }),
        problems: ['not_found'],
      },
    },
  },
  { path: '/', operations: { get: htmlPage('page', 'View the console') } },
];

/** The responses for a static file. */
function cacheable(file: ResponseDescription): ResponseDescription[] {
  return [
    { ...file, headers: ['ETag', 'Content-Encoding'] },
    { status: 304, description: 'The cached copy is current.', headers: ['ETag'] },
  ];
}

function htmlPage(operationId: string, summary: string): OperationDescription {
  const description = 'An HTML page that loads nothing from other hosts.';
  const responses = cacheable({ status: 200, description, content: { type: 'html' } });
  return { operationId, tag: 'node', access: 'public', summary, parameters: ['requestId'], responses };
}

function jsonGet(
  operationId: string,
  schema: SchemaName,
  summary: string,
  variable?: { readonly of: ParameterName; readonly problem: ErrorCode },
): OperationDescription {
  const tag: TagName = nodeSchemas.includes(schema) ? 'node' : 'cluster';
  const headers = schemasWithDigest.includes(schema) ? (['Flotilla-Members'] as const) : [];
  return {
    operationId,
    tag,
    access: tag === 'node' ? 'public' : monitorSchemas.includes(schema) ? 'monitor' : 'token',
    summary,
    parameters: variable === undefined ? ['requestId'] : [variable.of, 'requestId'],
    responses: [{ status: 200, description: 'This node’s current view.', headers, content: { type: 'json', schema } }],
    ...(variable === undefined ? {} : { problems: [variable.problem] }),
  };
}

function withResponse(
  operation: OperationDescription,
  response: OperationDescription['responses'][number],
): OperationDescription {
  return { ...operation, responses: [...operation.responses, response] };
}
