/** The schemas of the cluster's statistics and events. */
import { count, flag, list, name, object, text, time } from './schema-parts.ts';

const histogram = {
  ...object({ bounds: list({ type: 'number' }), counts: list(count) }),
  description:
    '`counts[i]` values were above `bounds[i - 1]` and at most `bounds[i]`. One more count holds those above all bounds.',
} as const;

const nodeStats = object(
  { id: name, reachable: flag },
  {
    version: text,
    uptimeMs: count,
    timeMs: { ...count, description: 'The node’s clock, in milliseconds since the Unix epoch.' },
    memoryBytes: count,
    storage: object({ cachedKeysMax: count, tables: count, openTablesMax: count }),
    disk: object({ freeBytes: count, totalBytes: count }),
    descriptors: object({ open: count, limit: count }),
    certificate: object({ expiresAt: time }),
    tls: object({
      reloadFailed: { type: 'boolean', description: 'The TLS files on disk cannot be used.' },
      issuers: { ...list(text), description: 'Key hashes of the CAs above the certificate, lowest first.' },
      authorities: { ...list(text), description: 'Key hashes of the CAs that the node trusts.' },
    }),
    auth: object({
      required: flag,
      adminTokens: count,
      expiring: list(object({ id: text, admin: flag, expiresAt: time })),
    }),
    requests: object({ total: count, errors: count, seconds: histogram }),
    fsync: object({ seconds: histogram }),
    transactions: object({ conflicts: count, unresolved: count, oldestMs: count }),
  },
);

const event = object(
  { at: time, type: { enum: ['election', 'move', 'member', 'node_down', 'node_up'] }, detail: text },
  { partition: count, node: name },
);

export const monitorSchemas = {
  clusterStats: object({ nodes: list(nodeStats) }),
  clusterEvents: object({ events: list(event) }),
};
