/** The resource use and counters of one node, and the peer call that fetches them. Used only for monitoring. */
import * as v from 'valibot';
import type { NodeId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import { penaltiesSchema } from '../fitness/leader-fitness-messages.ts';

const histogramSchema = v.pipe(
  v.object({ bounds: v.array(field.finite), counts: v.array(field.count) }),
  v.check(({ bounds, counts }) => counts.length === bounds.length + 1),
);
export type Histogram = Infer<typeof histogramSchema>;

const tlsSchema = v.object({ reloadFailed: v.boolean(), issuers: field.texts, authorities: field.texts });
export type TlsStats = Infer<typeof tlsSchema>;

/** Whether the cluster accepts a node's `auth.joinTokenFile`. A `replaced` secret works until its overlap ends. */
const joinTokenSchema = v.picklist(['valid', 'replaced', 'refused', 'unreadable']);
export type JoinTokenState = Infer<typeof joinTokenSchema>;

/** From the tokens that the node last knew. Expired ones are omitted. */
const authSchema = v.object({
  required: v.boolean(),
  adminTokens: field.count,
  expiring: field.validItems(v.object({ id: v.string(), admin: v.boolean(), expiresAtMs: field.wallMs })),
  joinToken: field.lenient(joinTokenSchema),
});
export type AuthStats = Infer<typeof authSchema>;

const readinessSchema = v.object({
  reasons: field.texts,
  warnings: field.texts,
  diskStalledMs: field.lenient(field.count),
});

const diskSchema = v.object({
  freeBytes: field.count,
  totalBytes: field.count,
  fileSystemId: field.lenient(v.string()),
});

const spaceSchema = v.object({
  spareBytes: v.pipe(v.number(), v.safeInteger()),
  replicaBytes: field.count,
  compression: v.boolean(),
});

const overdueScrubsSchema = v.object({
  count: field.count,
  partition: field.count,
  ageMs: field.count,
  cause: v.string(),
  detail: field.lenient(v.string()),
});

/**
 * `GET /v1/cluster/stats` returns most fields unchanged, and its schema describes them. The optional parts are absent
 * where the system does not report them, or without TLS.
 */
const measurementsSchema = v.object({
  version: v.string(),
  uptimeMs: field.count,
  timeMs: field.count,
  memoryBytes: field.count,
  leaders: field.lenient(v.picklist(['spread', 'together'])),
  leaderZones: field.lenient(field.texts),
  zone: field.lenient(v.string()),
  routing: field.lenient(v.picklist(['redirect', 'forward'])),
  readiness: field.lenient(readinessSchema),
  disk: field.lenient(diskSchema),
  space: field.lenient(spaceSchema),
  diskReads: field.lenient(v.object({ prefetches: field.count, readAheadBytes: field.count })),
  descriptors: field.lenient(v.object({ open: field.count, limit: field.count })),
  overdueScrubs: field.lenient(overdueScrubsSchema),
  storage: field.lenient(v.object({ cachedKeysMax: field.count, tables: field.count, openTablesMax: field.count })),
  transactions: field.lenient(v.object({ conflicts: field.count, unresolved: field.count, oldestMs: field.count })),
  roundTripsMs: field.lenient(field.mapOf(field.amount)),
  unfitToLead: field.lenient(penaltiesSchema),
  missingConnections: field.lenient(v.object({ to: field.nodeIds, from: field.nodeIds })),
  otherClusters: field.lenient(field.validItems(v.object({ nodeId: field.nodeId, clusterId: v.string() }))),
  certificateExpiresAtMs: field.lenient(field.wallMs),
  tls: field.lenient(tlsSchema),
  auth: field.lenient(authSchema),
  requests: v.object({ total: field.count, errors: field.count, seconds: histogramSchema }),
  fsync: v.object({ seconds: histogramSchema }),
});
export type NodeMeasurements = Infer<typeof measurementsSchema>;

/** The counters start at zero with the process. */
export type NodeCounters = Pick<NodeMeasurements, 'requests' | 'fsync'>;

export interface NodeStats {
  readonly id: NodeId;
  readonly reachable: boolean;
  /** The node has no data, and waits to join. */
  readonly noData?: true;
  /** Undefined for a node that is unreachable or is still joining. */
  readonly figures: NodeMeasurements | undefined;
}

/** A node without figures responds with null. */
export const statsRpc = defineRpc({
  name: 'monitor.stats',
  request: field.none,
  response: v.nullable(measurementsSchema),
});
