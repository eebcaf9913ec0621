/** The bodies of the routes that report and change the cluster. */
import { partitionsMax, replicationFactors } from '../topology/replication.ts';
import { serialPattern } from '../base/serial-numbers.ts';
import { httpAddress, labels, nodeId, peerAddress } from './member-fields.ts';
import { count, flag, hash, list, name, nodeIdOrNull, object, text, time } from './schema-parts.ts';

const quorum = object(
  {
    voters: { ...list(name), description: 'The leader’s voters. During a move, they can differ from `replicas`.' },
    inSync: { ...list(name), description: 'The voters that run and, if there is a leader, keep up with it.' },
    cuts: { ...list(list(name)), description: 'Pairs of running voters whose link does not work in both directions.' },
  },
  { outgoingVoters: { ...list(name), description: 'While the voters change, a majority of these is needed too.' } },
);

const partition = object(
  {
    id: count,
    range: { type: 'array', items: hash, minItems: 2, maxItems: 2 },
    epoch: count,
    incarnation: count,
    leader: nodeIdOrNull,
    term: count,
    commitIndex: count,
    appliedIndex: count,
    replicas: list(
      object({
        nodeId: name,
        role: { enum: ['leader', 'follower', 'learner'] },
        matchIndex: count,
        lag: {
          ...count,
          description:
            'Log entries that the replica lacks. If `matchIndex` is 0, it has not responded to the leader, and may lack more.',
        },
        state: { enum: ['ok', 'snapshot', 'in_doubt', 'stopped', 'unreachable'] },
      }),
    ),
  },
  {
    keys: count,
    bytes: count,
    restoring: flag,
    quorum: {
      ...quorum,
      description: 'Absent while `replicas` lists the voters, and all in the state `ok` are in sync and linked.',
    },
  },
);

const member = object(
  {
    nodeId: name,
    http: text,
    peer: text,
    labels: { type: 'object', additionalProperties: text },
    state: { enum: ['up', 'down', 'joining', 'draining', 'removed'] },
    leads: count,
    replicas: count,
    holdsMetadata: { ...flag, description: 'It has a replica of the metadata group, which `replicas` does not count.' },
  },
  {
    unreachable: { ...flag, description: 'The node is `joining` or `draining`, and would otherwise be `down`.' },
    embedded: { ...flag, description: 'The node runs an embedded store, so nothing listens at its addresses.' },
  },
);

const replication = object(
  {
    target: { ...count, description: 'The replication factor.' },
    achieved: { ...count, description: 'The fewest replicas that any partition has, on nodes that are up or down.' },
    pending: {
      ...count,
      description: 'Partitions, including partition 0, with more or fewer replicas than the target.',
    },
  },
  {
    auto: {
      type: 'boolean',
      description: 'Present and true while the factor is 1 and will rise to 3 by itself once three nodes are up.',
    },
  },
);

const zoneSurvival = object({
  zone: text,
  down: { ...flag, description: 'All of its nodes are down already.' },
  mayFail: flag,
  stops: {
    ...object({ partitions: count, metadata: flag }),
    description: 'The groups that have no quorum without it.',
  },
});

const survival = object({
  nodes: {
    type: 'integer',
    minimum: -1,
    description: 'How many more nodes may fail, whichever they are. -1 if a quorum is already lost.',
  },
  zones: { ...list(zoneSurvival), description: 'The effect of losing each single zone. Empty without `zone` labels.' },
  summary: { ...text, description: 'The same in words, which may change.' },
});

const revokeCertificate = object(
  {
    serial: {
      type: 'string',
      pattern: serialPattern,
      description: 'a serial number in hexadecimal, with or without colons',
    },
  },
  { force: { type: 'boolean', description: 'Revoke it even if a partition loses its majority.' } },
);

const certificates = object({
  nodes: list(
    object({
      nodeId: name,
      reachable: flag,
      serial: { type: ['string', 'null'], description: 'Null if the node is unreachable or has no peer TLS.' },
    }),
  ),
  revoked: list(object({ serial: name, nodeId: nodeIdOrNull, revokedAt: time })),
});

const cluster = object(
  {
    clusterId: text,
    name,
    nodes: list(member),
    partitions: count,
    replication,
    epoch: count,
    metadata: { ...partition, description: 'The metadata group, which is partition 0.' },
    survival: {
      ...survival,
      description: 'The failures that every partition and the metadata group would survive now.',
    },
  },
  {
    leaderZones: { ...list(text), description: 'The responding node’s `placement.leaderZones`, unless it is empty.' },
  },
);

const share = { type: 'number', minimum: 0, maximum: 1 } as const;

const plan = object({
  plan: object(
    {
      moves: {
        ...list(object({ partition: count, from: nodeIdOrNull, to: nodeIdOrNull, bytes: count })),
        description: 'A null `from` adds a replica, and a null `to` drops one.',
      },
      replicas: count,
      bytes: count,
      fraction: { ...share, description: 'The share of all replicas that move.' },
      ideal: { ...share, description: 'The least share that any plan must move.' },
      risks: { ...list(text), description: 'Warnings, such as the nodes that a revoked certificate cuts off.' },
    },
    {
      splits: {
        ...list(object({ partition: count, child: count, bytes: count })),
        description: 'For a change of the partitions: each split, with the new partition and an estimate of its size.',
      },
      survival: {
        ...survival,
        description: 'The failures that the cluster will survive once the moves have finished.',
      },
    },
  ),
});

const operation = object(
  {
    partition: count,
    reason: { enum: ['join', 'drain', 'replace', 'repair', 'balance', 'purge'] },
    from: list(name),
    to: list(name),
    step: { enum: ['waiting', 'learner', 'catch_up', 'voters', 'leave', 'record'] },
    progress: share,
    lag: count,
    since: time,
  },
  { blockedBy: text },
);

/** `type` and `cause` are no enums, so that clients which validate responses accept later additions. */
const waitingChange = object(
  {
    type: { ...text, description: '`drain`, `removal`, `join`, `repair`, `replicas`, `move` or `split`.' },
    subject: { ...text, description: 'Names the change, like "the drain of n2".' },
    partitions: list(count),
    cause: {
      ...text,
      description: '`node_down`, `disk_space`, `no_node`, `no_leader`, `no_link`, `snapshot`, `too_slow` or `other`.',
    },
    detail: { ...text, description: 'The cause in words.' },
    remedy: text,
  },
  { node: { ...name, description: 'The node that drains, is removed or joins.' } },
);

const split = object(
  {
    partition: count,
    child: { ...count, description: 'The new partition.' },
    step: { enum: ['copy', 'prune'], description: 'From `prune` on, the new partition serves its keys.' },
    progress: share,
    since: time,
  },
  { blockedBy: text, slowsWrites: { ...flag, description: 'Writes are being slowed, so that the copy can catch up.' } },
);

const abandonedSplit = object({
  partition: count,
  child: { ...count, description: 'No partition will ever have this id.' },
  cause: { enum: ['cancelled', 'disk'], description: '`disk`: a node was running out of space.' },
  at: time,
});

const partitioning = object(
  { count, target: count, auto: flag, splits: list(split) },
  {
    blockedBy: { ...text, description: 'Why a split that is due has not begun.' },
    notice: {
      ...text,
      description:
        'Describes a split that is postponed on purpose, or says why `auto` does not split although the cluster has more nodes than replicas.',
    },
    abandoned: { ...list(abandonedSplit), description: 'The splits that were abandoned in the last hour, if any.' },
  },
);

const setPartitions = object(
  {},
  {
    count: {
      type: 'integer',
      minimum: 1,
      maximum: partitionsMax,
      description: 'Splits the widest ranges until there are this many partitions.',
    },
    auto: { ...flag, description: 'Whether the cluster splits by itself as its data or its load grows.' },
  },
);

const restoreSchemas = {
  restored: object(
    {
      backupId: text,
      clusterId: { ...text, description: 'The cluster that the backup was taken from.' },
      createdAt: time,
      keys: count,
      bytes: count,
      leasedKeys: { ...count, description: 'The keys that the backup omits because they were attached to leases.' },
      expiredKeys: {
        ...count,
        description: 'The keys that have expired since the backup. `keys` and `bytes` omit them.',
      },
      generation: count,
      credentials: { enum: ['restored', 'skipped', 'absent'] },
    },
    { warnings: list(text) },
  ),
  restoreAborted: object({ aborted: flag }),
};

const level = { type: 'integer', minimum: 1 } as const;
const levelOrNull = { type: ['integer', 'null'], minimum: 1 } as const;

const upgrade = object({
  state: { enum: ['finalized', 'raising', 'pending'] },
  activeLevel: level,
  supportedLevel: level,
  features: list(object({ name, level, enabled: flag })),
  nodes: list(
    object({
      nodeId: name,
      reachable: flag,
      supportedLevel: levelOrNull,
      promisedLevel: levelOrNull,
      activeLevel: levelOrNull,
    }),
  ),
  blockers: list(text),
});

/** No `default` keyword: openapi-typescript would make the property required. */
const weight = {
  type: 'number',
  exclusiveMinimum: 0,
  maximum: 1000,
  description: 'The share of replicas relative to other nodes. Defaults to 1.',
} as const;

export const clusterSchemas = {
  cluster,
  dashboard: object({ cluster, partitions: list(partition) }),
  partition,
  partitions: list(partition),
  leader: object({ id: count, leader: name, term: count }),
  stopDecision: object(
    {
      mayStop: flag,
      allStopping: {
        ...flag,
        description: 'The node must wait, and every member has asked to stop, as in a shutdown.',
      },
    },
    { reason: { ...text, description: 'Why the node must not stop yet, in words that may change.' } },
  ),
  plan,
  operations: object(
    { operations: list(operation) },
    {
      partitioning,
      waiting: {
        ...list(waitingChange),
        description: 'The changes that are getting nowhere.',
      },
    },
  ),
  certificates,
  upgrade,
  ...restoreSchemas,
};

export const clusterRequestSchemas = {
  moveLeader: object({ nodeId: name }),
  addNode: object({ nodeId, http: httpAddress, peer: peerAddress }, { labels, weight }),
  revokeCertificate,
  setPartitions,
  setReplicas: object({ factor: { enum: replicationFactors } }),
};
