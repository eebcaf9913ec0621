/** Validates a configuration: first each setting against the schema, with ajv, then the settings against each other. */
import { Ajv, type ErrorObject } from 'ajv';
import { isLoopback } from '../base/loopback.ts';
import { initialFactor } from '../topology/replication.ts';
import { defaults, type Config } from './config.ts';
import { isSection, type ConfigSchema } from './declaration.ts';
import { configKeys, configSchema } from './schema.ts';
import { memberFields } from './sections/bootstrap.ts';

/** `expected` is undefined for an unknown setting. */
export interface SettingProblem {
  readonly path: string;
  readonly expected: string | undefined;
  readonly found: unknown;
  /** Where the problem was found, if that differs from the source of the setting's value. */
  readonly source?: string;
  /** Why the value that was found is not what was expected, where a reader could miss it. */
  readonly cause?: string | undefined;
  /** A sentence that says what to do about an unknown setting. Default: the nearest name is suggested. */
  readonly remedy?: string;
}

/**
 * Checks types and ranges, and reports at most one problem per setting. To keep startup fast, it skips the schema
 * itself and the settings that have their default. A test validates those.
 */
export function checkKeys(candidate: Readonly<Record<string, unknown>>): SettingProblem[] {
  const trusted = { meta: false, validateSchema: false, code: { optimize: false } } as const;
  const ajv = new Ajv({ allErrors: true, strict: true, verbose: true, ...trusted });
  const validate = ajv.compile(toJsonSchema(configSchema, { candidate, trusted: defaults }));
  if (validate(candidate)) return [];
  const problems = (validate.errors ?? []).map(toProblem);
  return [...new Map(problems.map((problem) => [problem.path, problem])).values()];
}

/** Converts the schema for ajv. With `known`, omits the settings in which `candidate` equals `trusted`. */
export function toJsonSchema(
  schema: ConfigSchema,
  known?: { readonly candidate: unknown; readonly trusted: unknown },
): object {
  if (!isSection(schema)) return schema.check;
  const properties = Object.entries(schema.properties).flatMap(([name, child]): [string, object][] => {
    if (known === undefined) return [[name, toJsonSchema(child)]];
    const [candidate, trusted] = [member(known.candidate, name), member(known.trusted, name)];
    if (candidate === trusted && trusted !== undefined) return [];
    return [[name, toJsonSchema(child, { candidate, trusted })]];
  });
  return {
    type: 'object',
    properties: Object.fromEntries(properties),
    required: Object.entries(schema.properties)
      .filter(([, child]) => !isSection(child) && child.required)
      .map(([name]) => name),
  };
}

function member(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? (value as Readonly<Record<string, unknown>>)[name]
    : undefined;
}

function toProblem(error: ErrorObject): SettingProblem {
  const parent = dotted(error.instancePath);
  const within = (name: unknown): string => (parent === '' ? String(name) : `${parent}.${String(name)}`);
  if (error.keyword === 'additionalProperties') {
    const path = within(error.params['additionalProperty']);
    return { path, expected: `only ${Object.keys(memberFields).join(', ')} here`, found: path.split('.').at(-1) };
  }
  if (error.keyword === 'required') {
    const path = within(error.params['missingProperty']);
    return { path, expected: expectation(path), found: undefined };
  }
  return { path: parent, expected: expectation(parent), found: error.data };
}

/** `/bootstrap/nodes/0/peer` is written `bootstrap.nodes[0].peer`. */
function dotted(instancePath: string): string {
  return instancePath
    .slice(1)
    .replaceAll(/\/([0-9]+)(?=\/|$)/g, '[$1]')
    .replaceAll('/', '.');
}

function expectation(path: string): string {
  const memberField = /^bootstrap\.nodes\[\d+\]\.(\w+)/.exec(path)?.[1];
  if (memberField !== undefined) return memberFields[memberField]?.expected ?? 'a known field';
  const [first = '', second = ''] = path.split(/[.[]/);
  return (configKeys.get(`${first}.${second}`) ?? configKeys.get(first))?.expected ?? 'an object';
}

/** Checks the rules between settings. Each setting must already have passed `checkKeys`. */
export function checkTogether(config: Config): SettingProblem[] {
  return [
    ...timing(config),
    ...sizes(config),
    ...addresses(config),
    ...tlsFiles(config),
    ...initialMembers(config),
    ...bootstrapOrJoin(config),
  ];
}

function bootstrapOrJoin({ bootstrap, join }: Config): SettingProblem[] {
  if (bootstrap === undefined && join === undefined) {
    return [
      {
        path: 'bootstrap',
        expected: 'a bootstrap section to create a cluster, or join to enter an existing one',
        found: undefined,
      },
    ];
  }
  if (bootstrap === undefined || join === undefined || join.length === 0) return [];
  return [{ path: 'join', expected: 'only one of bootstrap and join', found: join }];
}

function timing({ raft, snapshots, storage, transport, limits }: Config): SettingProblem[] {
  const heartbeatMs = raft.heartbeatTicks * raft.tickMs;
  return rules([
    // Two lost heartbeats must not start an election.
    [
      raft.electionTicksMin >= 3 * raft.heartbeatTicks,
      'raft.electionTicksMin',
      `at least 3 x raft.heartbeatTicks (${3 * raft.heartbeatTicks})`,
      raft.electionTicksMin,
    ],
    // Without a spread candidates keep splitting the vote (paper, section 5.2).
    [
      raft.electionTicksMax > raft.electionTicksMin,
      'raft.electionTicksMax',
      `more than raft.electionTicksMin (${raft.electionTicksMin})`,
      raft.electionTicksMax,
    ],
    [
      transport.silenceTimeoutMs >= 3 * heartbeatMs,
      'transport.silenceTimeoutMs',
      `at least 3 heartbeats (${3 * heartbeatMs} milliseconds)`,
      transport.silenceTimeoutMs,
    ],
    [
      transport.pingIntervalMs < transport.silenceTimeoutMs,
      'transport.pingIntervalMs',
      `less than transport.silenceTimeoutMs (${transport.silenceTimeoutMs})`,
      transport.pingIntervalMs,
    ],
    [
      transport.reconnectDelayMsMax >= transport.reconnectDelayMsMin,
      'transport.reconnectDelayMsMax',
      `at least transport.reconnectDelayMsMin (${transport.reconnectDelayMsMin})`,
      transport.reconnectDelayMsMax,
    ],
    [
      limits.requestTimeoutMsMax >= limits.requestTimeoutMsDefault,
      'limits.requestTimeoutMsMax',
      `at least limits.requestTimeoutMsDefault (${limits.requestTimeoutMsDefault})`,
      limits.requestTimeoutMsMax,
    ],
    // Node rejects a server whose header timeout exceeds its request timeout.
    [
      limits.receiveTimeoutMs >= limits.headersTimeoutMs,
      'limits.receiveTimeoutMs',
      `at least limits.headersTimeoutMs (${limits.headersTimeoutMs})`,
      limits.receiveTimeoutMs,
    ],
    // One lost low-space report must not admit writes that the disk cannot hold.
    [
      storage.diskToldMs >= 3 * storage.diskCheckMs,
      'storage.diskToldMs',
      `at least 3 x storage.diskCheckMs (${3 * storage.diskCheckMs} milliseconds)`,
      storage.diskToldMs,
    ],
    // A transfer's connection must outlast the wait for one chunk.
    [
      transport.bulkIdleMs >= snapshots.chunkTimeoutMs,
      'transport.bulkIdleMs',
      `at least snapshots.chunkTimeoutMs (${snapshots.chunkTimeoutMs})`,
      transport.bulkIdleMs,
    ],
  ]);
}

/** The largest value, with its key and fields, must fit every limit on the write path, or it could never be written. */
function sizes({ raft, snapshots, storage, transport, limits }: Config): SettingProblem[] {
  const single = limits.valueBytesMax + limits.keyBytesMax + fieldBytes;
  const largest = Math.max(single, limits.commandBytesMax);
  const perEntry = `the largest command, or value with its key and fields (${largest} bytes)`;
  // An AppendEntries message or a snapshot chunk can exceed its limit by one item.
  const filled = raft.appendBytesMax >= snapshots.chunkBytes ? 'raft.appendBytesMax' : 'snapshots.chunkBytes';
  const frame = largest + Math.max(raft.appendBytesMax, snapshots.chunkBytes);
  return rules([
    // A fully percent-encoded key takes three characters per byte, in addition to the route.
    [
      limits.urlBytesMax > 3 * limits.keyBytesMax,
      'limits.urlBytesMax',
      `more than 3 x limits.keyBytesMax (${3 * limits.keyBytesMax})`,
      limits.urlBytesMax,
    ],
    [
      limits.commandBytesMax >= single,
      'limits.commandBytesMax',
      `at least the largest value with its key and fields (${single} bytes)`,
      limits.commandBytesMax,
    ],
    [raft.uncommittedBytesMax >= largest, 'raft.uncommittedBytesMax', `at least ${perEntry}`, raft.uncommittedBytesMax],
    [
      raft.inflightBytesMax >= raft.appendBytesMax,
      'raft.inflightBytesMax',
      `at least raft.appendBytesMax (${raft.appendBytesMax})`,
      raft.inflightBytesMax,
    ],
    // A lagging follower can only increase how much of the log is retained.
    [
      raft.logBytesMax >= raft.logKeepBytes,
      'raft.logBytesMax',
      `at least raft.logKeepBytes (${raft.logKeepBytes})`,
      raft.logBytesMax,
    ],
    [
      storage.diskFreeBytesMin >= storage.diskFreeBytesStop,
      'storage.diskFreeBytesMin',
      `at least storage.diskFreeBytesStop (${storage.diskFreeBytesStop})`,
      storage.diskFreeBytesMin,
    ],
    [storage.batchBytesMax >= largest, 'storage.batchBytesMax', `at least ${perEntry}`, storage.batchBytesMax],
    [
      storage.pendingBytesMax >= storage.batchBytesMax,
      'storage.pendingBytesMax',
      `at least storage.batchBytesMax (${storage.batchBytesMax})`,
      storage.pendingBytesMax,
    ],
    [
      transport.frameBytesMax >= frame,
      'transport.frameBytesMax',
      `at least the largest command, or value with its key and fields, plus ${filled} (${frame} bytes)`,
      transport.frameBytesMax,
    ],
    [
      transport.peerQueueBytesMax >= transport.frameBytesMax,
      'transport.peerQueueBytesMax',
      `at least transport.frameBytesMax (${transport.frameBytesMax})`,
      transport.peerQueueBytesMax,
    ],
  ]);
}

/** Room for content type, indexes, terms and checksums around one value. */
const fieldBytes = 64 * 1024;

function addresses(config: Config): SettingProblem[] {
  const { http, peer, tls, auth } = config;
  const isSecure = tls.http === 'required' && tls.peer === 'required' && auth.required;
  const exposed = [http, peer].find(({ host }) => !isLoopback(host));
  return rules([
    [http.port !== peer.port || http.host !== peer.host, 'peer.port', 'a port different from http.port', peer.port],
    [
      exposed === undefined || isSecure || config.insecure,
      'insecure',
      `true, because ${exposed?.host ?? ''} is reachable from other machines and this node does not require both ` +
        'TLS and tokens (run "flotilla init" for a secure configuration)',
      config.insecure,
    ],
  ]);
}

function tlsFiles({ tls }: Config): SettingProblem[] {
  const { certFile, keyFile, caFile } = tls;
  // A section that lacks only the certificate must not start a node in plaintext.
  const needsPair = tls.http !== 'off' || tls.peer !== 'off' || (certFile ?? keyFile ?? caFile) !== undefined;
  return rules([
    [!needsPair || certFile !== undefined, 'tls.certFile', "the path of this node's certificate", certFile],
    [!needsPair || keyFile !== undefined, 'tls.keyFile', "the path of this node's private key", keyFile],
    [
      tls.peer === 'off' || caFile !== undefined,
      'tls.caFile',
      'the path of the CA certificate that signs the nodes (or set tls.peer to off)',
      caFile,
    ],
  ]);
}

function initialMembers({ nodeId, bootstrap }: Config): SettingProblem[] {
  if (bootstrap === undefined) return [];
  const members = bootstrap.nodes;
  const self = members.find((entry) => entry.nodeId === nodeId);
  const ids = members.map((entry) => entry.nodeId);
  return rules([
    [self !== undefined, 'bootstrap.nodes', `this node (${nodeId}) among the initial members`, ids],
    [new Set(ids).size === ids.length, 'bootstrap.nodes', 'a different nodeId for each initial member', ids],
    ...(['peer', 'http'] as const).map((field): Rule => {
      const given = members.map((entry) => entry[field]);
      return [
        new Set(given).size === given.length,
        'bootstrap.nodes',
        `a different ${field} address for each initial member`,
        given,
      ];
    }),
    [
      initialFactor(bootstrap) <= members.length,
      'bootstrap.replicationFactor',
      `at most the number of initial members (${members.length})`,
      bootstrap.replicationFactor,
    ],
  ]);
}

type Rule = readonly [holds: boolean, path: string, expected: string, found: unknown];

function rules(list: readonly Rule[]): SettingProblem[] {
  return list.filter(([holds]) => !holds).map(([, path, expected, found]) => ({ path, expected, found }));
}
