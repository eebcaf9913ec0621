/** The schemas of the cluster's statistics, history and events. */
import { count, flag, list, name, object, text, time } from './schema-parts.ts';

const histogram = {
  ...object({ bounds: list({ type: 'number' }), counts: list(count) }),
  description:
    '`counts[i]` values were above `bounds[i - 1]` and at most `bounds[i]`. One more count holds those above all bounds.',
} as const;

const nodeStats = object(
  { id: name, reachable: flag },
  {
    noData: { ...flag, description: 'Present while the node has no data and waits to join.' },
    version: text,
    uptimeMs: count,
    timeMs: { ...count, description: 'The node’s clock, in milliseconds since the Unix epoch.' },
    memoryBytes: { ...count, description: 'The resident memory of the process.' },
    leaders: { enum: ['spread', 'together'], description: 'The node’s setting `placement.leaders`.' },
    zone: { ...text, description: 'The node’s setting `labels.zone`, which may not be in effect yet.' },
    leaderZones: { ...list(text), description: 'The node’s setting `placement.leaderZones`, unless it is empty.' },
    storage: {
      ...object({ cachedKeysMax: count, tables: count, openTablesMax: count }),
      description: 'The node’s LevelDB tables, and the numbers of keys and tables beyond which requests slow down.',
    },
    diskReads: {
      ...object({ prefetches: count, readAheadBytes: count }),
      description: 'The keys prefetched since the start, and the data device’s read-ahead. Absent if that is unknown.',
    },
    disk: {
      ...object(
        { freeBytes: count, totalBytes: count },
        { fileSystemId: { type: 'string', description: 'Equal for nodes that share the file system. It can change.' } },
      ),
      description: 'The data directory’s file system.',
    },
    space: {
      ...object({
        spareBytes: {
          type: 'integer',
          description:
            'The free space that moves may use: that above the node’s reserve and margin. It can be negative.',
        },
        replicaBytes: { ...count, description: 'An estimate of the node’s replicas on disk, without their logs.' },
        compression: { ...flag, description: 'The node’s setting `storage.compression`.' },
      }),
      description: 'Absent if the free space is unknown.',
    },
    overdueScrubs: {
      ...object(
        {
          count,
          partition: count,
          ageMs: { ...count, description: 'The time without a scrub.' },
          cause: { ...text, description: '`slow`, `left_out` or `failing`. More may be added.' },
        },
        { detail: text },
      ),
      description: 'The number of the node’s replicas whose scrub is overdue, and the oldest. Absent if there is none.',
    },
    roundTripsMs: {
      type: 'object',
      additionalProperties: { type: 'number', minimum: 0 },
      description: 'The shortest recent round trip to each connected peer, by node id.',
    },
    unfitToLead: {
      ...list(object({ nodeId: name, cause: text, remainingMs: count })),
      description:
        'The nodes that leaders are kept off, if there are any, and for how much longer if they stay well. The causes ' +
        'are `stalls`, `disconnects`, `loses_leaderships`, `slow`, `cut_link` and `thin_link`. More may be added.',
    },
    routing: { enum: ['redirect', 'forward'], description: 'The node’s setting.' },
    readiness: {
      ...object({ reasons: list(text), warnings: list(text) }, { diskStalledMs: count }),
      description: 'As in the node’s `/readyz`. It is ready if there are no reasons.',
    },
    missingConnections: {
      ...object({ to: list(name), from: list(name) }),
      description: 'The members to which the node has no connection, and those that have none to it, if there are any.',
    },
    otherClusters: {
      ...list(object({ nodeId: name, clusterId: text })),
      description:
        'The nodes of other clusters that keep dialing the node, or run at a member’s address, if there are any.',
    },
    descriptors: {
      ...object({ open: count, limit: count }),
      description: 'File descriptors, up to 5 seconds old. Absent if the system reports no limit.',
    },
    certificate: {
      ...object({ expiresAt: time }),
      description: 'The earliest expiry of the certificate and its issuers. Absent without TLS.',
    },
    tls: object({
      reloadFailed: { type: 'boolean', description: 'The TLS files on disk cannot be used.' },
      issuers: { ...list(text), description: 'Key hashes of the CAs above the certificate, lowest first.' },
      authorities: { ...list(text), description: 'Key hashes of the CAs that the node trusts.' },
    }),
    auth: object(
      {
        required: flag,
        adminTokens: count,
        expiring: {
          ...list(object({ id: text, admin: flag, expiresAt: time })),
          description: 'Up to 50 unexpired tokens that the node last knew: admin tokens, then the next to expire.',
        },
      },
      {
        joinToken: {
          enum: ['valid', 'replaced', 'refused', 'unreadable'],
          description:
            'Whether the cluster accepts the token in the node’s `auth.joinTokenFile`. A `replaced` secret works until ' +
            'the overlap of its rotation ends. Absent without that file, and while tokens are not required or confirmed.',
        },
      },
    ),
    requests: {
      ...object({ total: count, errors: count, seconds: histogram }),
      description:
        'HTTP requests for data, without watches, redirects, monitoring and administration. `errors` counts 429 and ' +
        '5xx responses. `seconds` omits lock requests, which may wait, and requests that are shed on arrival.',
    },
    fsync: { ...object({ seconds: histogram }), description: 'Synced writes to the Raft log.' },
    transactions: {
      ...object({ conflicts: count, unresolved: count, oldestMs: count }),
      description:
        'Requests that waited for a locked key, and the number and greatest age of unfinished transactions in the ' +
        'partitions that the node leads.',
    },
  },
);

const event = object(
  { at: time, type: { enum: ['election', 'move', 'split', 'member', 'node_down', 'node_up'] }, detail: text },
  { partition: count, node: name },
);

const amount = { type: 'number', minimum: 0 } as const;
const figures = {
  operationsPerSecond: { ...amount, description: 'Operations on data. Those in a batch count one by one.' },
  errorsPerSecond: { ...amount, description: 'The operations that failed with 429 or a 5xx status.' },
  memoryBytes: count,
} as const;
const peaks = {
  requestP99Ms: { ...amount, description: 'Estimated from a histogram. Absent without requests.' },
  fsyncP99Ms: { ...amount, description: 'Synced writes to the Raft log. Absent without any.' },
  eventLoopUtilization: { ...amount, description: 'The share of time, up to 1, in which the main thread was busy.' },
} as const;
const hostCores = {
  cores: { ...amount, description: 'The cores that CPU affinity and cgroup quotas allow the node. Only on Linux.' },
  idleCores: { ...amount, description: 'How many of `cores` no process used, on average.' },
} as const;

const sample = object({
  at: { ...time, description: 'The end of the interval, on the clock of the node that responds.' },
  total: {
    ...object(figures, peaks),
    description: 'The sums over `nodes`, and their highest percentiles and utilization.',
  },
  nodes: list(object({ id: name, ...figures }, { ...peaks, ...hostCores })),
  unreachable: { ...list(name), description: 'The nodes that their peers had lost at any time in the interval.' },
});

const history = object({
  intervalMs: count,
  samples: { ...list(sample), description: 'Oldest first. An interval that no node has a sample of is omitted.' },
  partitions: {
    ...list(object({ id: count, readsPerSecond: amount, writesPerSecond: amount })),
    description:
      'The load of the last 15 seconds, busiest first, without idle partitions. An operation counts when it reaches ' +
      'the leader, even if it then fails, and a stale read on any replica. A page of a scan and a step of a ' +
      'transaction count once in each partition that they reach.',
  },
  missing: { ...list(name), description: 'Members that are unreachable or still joining.' },
});

export const monitorSchemas = {
  clusterStats: object({ nodes: list(nodeStats) }),
  clusterHistory: history,
  clusterEvents: object({ events: list(event) }),
};
