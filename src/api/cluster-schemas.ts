/** What is said of the cluster: who is in it, what it consists of, how it is changed and what moves. */
import { replicationFactors } from '../base/replication.ts';
import { serialPattern } from '../base/serial-numbers.ts';
import { httpAddress, labels, nodeId, peerAddress } from './member-fields.ts';
import { count, hash, list, name, nodeIdOrNull, object, text, time, type JsonSchema } from './schema-parts.ts';

export const partition: JsonSchema = object(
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
        lag: count,
        state: { enum: ['ok', 'snapshot', 'in_doubt', 'stopped', 'unreachable'] },
      }),
    ),
  },
  { keys: count, bytes: count, restoring: { type: 'boolean' } },
);

const member: JsonSchema = object({
  nodeId: name,
  http: text,
  peer: text,
  labels: { type: 'object', additionalProperties: text },
  state: { enum: ['up', 'down', 'joining', 'draining', 'removed'] },
  leads: count,
  replicas: count,
});

const replication: JsonSchema = object({
  target: { ...count, description: 'The replication factor.' },
  achieved: { ...count, description: 'The fewest replicas that any partition has, on nodes that are up or down.' },
  pending: { ...count, description: 'Partitions, including partition 0, with more or fewer replicas than the target.' },
});

export const setReplicas: JsonSchema = object({ factor: { enum: replicationFactors } });

export const revokeCertificate: JsonSchema = object(
  { serial: { type: 'string', pattern: serialPattern, description: 'The serial number in hexadecimal.' } },
  { force: { type: 'boolean', description: 'Revoke it even if a partition loses its majority.' } },
);

export const certificates: JsonSchema = object({
  nodes: list(
    object({
      nodeId: name,
      reachable: { type: 'boolean' },
      serial: { type: ['string', 'null'], description: 'Null if the node is unreachable or has no peer TLS.' },
    }),
  ),
  revoked: list(object({ serial: name, nodeId: nodeIdOrNull, revokedAt: time })),
});

export const cluster: JsonSchema = object({
  clusterId: text,
  name,
  nodes: list(member),
  partitions: count,
  replication,
  epoch: count,
});

const share: JsonSchema = { type: 'number', minimum: 0, maximum: 1 };

/** A move without `from` is one replica more, without `to` one fewer. */
export const plan: JsonSchema = object({
  plan: object({
    moves: list(object({ partition: count, from: nodeIdOrNull, to: nodeIdOrNull, bytes: count })),
    replicas: count,
    bytes: count,
    fraction: share,
    ideal: share,
    risks: list(text),
  }),
});

const operation: JsonSchema = object(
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

export const operations: JsonSchema = object({ operations: list(operation) });

export const restoreSchemas = {
  restored: object(
    {
      backupId: text,
      clusterId: { ...text, description: 'The cluster that the backup was taken from.' },
      createdAt: time,
      keys: count,
      bytes: count,
      leasedKeys: { ...count, description: 'The keys that the backup omits because they were attached to leases.' },
      generation: count,
      credentials: { enum: ['restored', 'skipped', 'absent'] },
    },
    { warnings: list(text) },
  ),
  restoreAborted: object({ aborted: { type: 'boolean' } }),
};

const level: JsonSchema = { type: 'integer', minimum: 1 };
const levelOrNull: JsonSchema = { type: ['integer', 'null'], minimum: 1 };

export const upgrade: JsonSchema = object({
  state: { enum: ['finalized', 'raising', 'pending'] },
  activeLevel: level,
  supportedLevel: level,
  features: list(object({ name, level, enabled: { type: 'boolean' } })),
  nodes: list(
    object({
      nodeId: name,
      reachable: { type: 'boolean' },
      supportedLevel: levelOrNull,
      promisedLevel: levelOrNull,
      activeLevel: levelOrNull,
    }),
  ),
  blockers: list(text),
});

/** No `default` keyword: openapi-typescript would make the property required. */
const weight: JsonSchema = {
  type: 'number',
  exclusiveMinimum: 0,
  maximum: 1000,
  description: 'The share of replicas relative to other nodes. Defaults to 1.',
};

export const addNode: JsonSchema = object({ nodeId, http: httpAddress, peer: peerAddress }, { labels, weight });

export interface AddNodeBody {
  readonly nodeId: string;
  readonly http: string;
  readonly peer: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly weight?: number;
}
