import { partitionsMax, replicationFactors } from '../../topology/replication.ts';
import { section, setting, type Format } from '../declaration.ts';
import { hostPort, httpUrl, labels, name } from '../formats.ts';

/** One initial member of a new cluster. */
export interface InitialMemberConfig {
  readonly nodeId: string;
  /** The `host:port` that other nodes connect to. */
  readonly peer: string;
  /** The URL that clients connect to, without a trailing slash. */
  readonly http: string;
  readonly labels?: Readonly<Record<string, string>>;
}

/** The fields of an entry in `bootstrap.nodes`. They are not settings: the list is always given as a whole. */
export const memberFields: Readonly<Record<string, Format>> = { nodeId: name, peer: hostPort, http: httpUrl, labels };

const members: Format = {
  reads: 'json',
  rangeText: '1 to 256 members',
  expected: '1 to 256 initial members, each { "nodeId", "peer": "host:port", "http": "http://host:port", "labels"? }',
  check: {
    type: 'array',
    minItems: 1,
    maxItems: 256,
    items: {
      type: 'object',
      required: ['nodeId', 'peer', 'http'],
      additionalProperties: false,
      properties: Object.fromEntries(Object.entries(memberFields).map(([field, { check }]) => [field, check])),
    },
  },
};

const partitionCount: Format = {
  reads: 'number or word',
  rangeText: `1 to ${partitionsMax}, or \`auto\``,
  expected: `a whole number from 1 to ${partitionsMax}, or auto`,
  check: { anyOf: [{ type: 'integer', minimum: 1, maximum: partitionsMax }, { const: 'auto' }] },
};

const factor: Format = {
  reads: 'number or word',
  expected: `one of ${replicationFactors.join(', ')}, auto`,
  check: { enum: [...replicationFactors, 'auto'] },
};

export const bootstrap = section('Creates a new cluster. A node has either this section or addresses in `join`.', {
  partitions: setting<number | 'auto'>(partitionCount, {
    defaultText: '`auto` in a single-node store',
    required: true,
    public: true,
    description:
      'Initial number of partitions. With `auto`, the cluster starts with one and splits as it grows. Change either ' +
      'with `flotilla partition`, not here.',
  }),
  replicationFactor: setting<number | 'auto'>(factor, {
    defaultText: '`auto` in a single-node store',
    required: true,
    public: true,
    description:
      'Initial replicas per partition, at most the number of initial members. With `auto`, it is 1 until the ' +
      'cluster has three nodes, and 3 from then on. Change it with `flotilla replicas`, not here.',
  }),
  nodes: setting<readonly InitialMemberConfig[]>(members, {
    defaultText: 'this node in a single-node store',
    required: true,
    public: true,
    description:
      'The initial members, including this node, each with `nodeId`, `http`, `peer` and optionally `labels`. Give ' +
      'all of them the same `bootstrap` section.',
  }),
});
