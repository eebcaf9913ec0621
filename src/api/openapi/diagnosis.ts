/** The routes that say who causes the load, what takes the space, and who changed a key. */
import { reportRows, topLimits, topSorts } from '../limits.ts';
import { count } from '../schema-parts.ts';
import { readProblems } from './keys.ts';
import { inQuery } from './parameters.ts';
import { json, type OperationDescription, type RouteDescription } from './types.ts';

const rows = { ...count, minimum: 1, maximum: reportRows.max, default: reportRows.default };
const common = ['prefix', 'prefixBase64', 'timeoutMs', 'requestId'] as const;

const top: OperationDescription = {
  operationId: 'getClusterTop',
  tag: 'cluster',
  access: 'admin',
  summary: 'List the busiest callers, keys and ranges',
  description: 'From a sample of the calls that each reachable node has received, and from its open watches.',
  parameters: [
    { ...inQuery('last', 'The period, up to 60s. The default is 10s.'), example: '30s' },
    inQuery('limit', 'The most rows in a table.', {
      ...rows,
      maximum: topLimits.rowsMax,
      default: topLimits.rowsDefault,
    }),
    inQuery('sort', 'The measure that selects and orders the rows.', { enum: topSorts, default: 'cost' }),
    inQuery('caller', 'Only the calls of this token id, token name, address or client.'),
    ...common,
  ],
  responses: [json(200, 'clusterTop', 'The tables, busiest first.')],
  problems: ['invalid_key'],
};

const sizes: OperationDescription = {
  operationId: 'getClusterSizes',
  tag: 'cluster',
  access: 'admin',
  summary: 'Sum the keys and bytes of each folder',
  description:
    'A request covers up to 10,000 keys. Repeat it with the `cursor` of its response until there is none. The leaders ' +
    'read every value, but send only its size. Like a scan, it is not a snapshot.',
  parameters: [
    inQuery('delimiter', 'Ends a folder. The default is `/`.'),
    'delimiterBase64',
    inQuery('limit', 'The most entries in a response.', rows),
    inQuery('cursor', 'The cursor of the previous response, for the same prefix and delimiter.'),
    ...common,
  ],
  responses: [json(200, 'clusterSizes', 'The folders that end within this part of the keys.')],
  problems: ['invalid_key', ...readProblems],
};

const changes: OperationDescription = {
  operationId: 'listKeyChanges',
  tag: 'cluster',
  access: 'admin',
  summary: 'List the changes of a key or a prefix that the logs still hold',
  description: 'Pass either `key` or `prefix`. After about 4 MiB, values are omitted. `revision` gets such a value.',
  parameters: [
    inQuery('key', 'Only this key.'),
    inQuery('keyBase64', '`key` in standard base64.'),
    inQuery('limit', 'The most changes.', rows),
    inQuery('until', 'Skips the changes after this time, in ISO 8601 with a zone.'),
    inQuery('revision', 'Only the changes with this revision.', { ...count, minimum: 1 }),
    ...common,
  ],
  responses: [json(200, 'clusterChanges', 'The changes, and where the knowledge of them ends.')],
  problems: ['invalid_key'],
};

export const diagnosisRouteDescriptions: readonly RouteDescription[] = [
  { path: '/v1/cluster/top', operations: { get: top } },
  { path: '/v1/cluster/sizes', operations: { get: sizes } },
  { path: '/v1/cluster/changes', operations: { get: changes } },
];
