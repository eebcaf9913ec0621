/** The resource use and counters of one node, and the peer call that fetches them. Used only for monitoring. */
import type { OutgoingBody } from '../../api/schemas.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { isNodeId } from '../../network/rpc/shapes.ts';
import { fieldsOf, isCount, isFields, isListOf } from '../../base/shapes.ts';
import { decodePenalties } from '../fitness/leader-fitness-messages.ts';

/** The fields that `GET /v1/cluster/stats` returns unchanged take their types from its schema. */
type Reported = OutgoingBody<'clusterStats'>['nodes'][number];
type Present<Name extends keyof Reported> = { readonly [Field in Name]: NonNullable<Reported[Field]> };

/** The counters start at zero with the process. */
export type Counters = Present<'requests' | 'fsync'>;
export type Histogram = Counters['fsync']['seconds'];

/** The optional parts are absent where the system does not report them, or without TLS. */
export interface NodeMeasurements
  extends
    Counters,
    Present<'version' | 'uptimeMs' | 'timeMs' | 'memoryBytes'>,
    Pick<
      Reported,
      | 'leaders'
      | 'leaderZones'
      | 'zone'
      | 'routing'
      | 'readiness'
      | 'disk'
      | 'space'
      | 'diskReads'
      | 'descriptors'
      | 'overdueScrubs'
      | 'storage'
      | 'transactions'
      | 'roundTripsMs'
      | 'missingConnections'
      | 'otherClusters'
      | 'unfitToLead'
    > {
  readonly certificateExpiresAtMs?: number | undefined;
  readonly tls?: TlsStats | undefined;
  readonly auth?: AuthStats | undefined;
}

export type TlsStats = NonNullable<Reported['tls']>;

const joinTokenStates = ['valid', 'replaced', 'refused', 'unreadable'] as const;
/** Whether the cluster accepts a node's `auth.joinTokenFile`. A `replaced` secret works until its overlap ends. */
export type JoinTokenState = (typeof joinTokenStates)[number];

/** From the tokens that the node last knew. Expired ones are omitted. */
export interface AuthStats {
  readonly required: boolean;
  readonly adminTokens: number;
  readonly expiring: readonly { readonly id: string; readonly admin: boolean; readonly expiresAtMs: number }[];
  readonly joinToken?: JoinTokenState | undefined;
}

export interface NodeStats {
  readonly id: NodeId;
  readonly reachable: boolean;
  /** The node has no data, and waits to join. */
  readonly noData?: true;
  /** Undefined for a node that is unreachable or is still joining. */
  readonly figures: NodeMeasurements | undefined;
}

/** A node without figures responds with null. */
export const statsRpc: Rpc<null, NodeMeasurements | null> = {
  name: 'monitor.stats',
  decodeRequest: () => null,
  decodeResponse: decodeMeasurements,
};

function decodeMeasurements(payload: unknown): NodeMeasurements | undefined {
  const fields = fieldsOf(payload);
  const { version, leaders, leaderZones, zone, routing, certificateExpiresAtMs } = fields;
  const process = decodeCounts(fields, 'uptimeMs', 'timeMs', 'memoryBytes');
  const requests = decodeCounts(fields['requests'], 'total', 'errors');
  const requestSeconds = decodeHistogram(fieldsOf(fields['requests'])['seconds']);
  const fsyncSeconds = decodeHistogram(fieldsOf(fields['fsync'])['seconds']);
  if (typeof version !== 'string' || !process || !requests || !requestSeconds || !fsyncSeconds) return undefined;
  return {
    version,
    ...process,
    leaders: leaders === 'spread' || leaders === 'together' ? leaders : undefined,
    leaderZones: isListOf(leaderZones, (zone) => typeof zone === 'string') ? leaderZones : undefined,
    zone: typeof zone === 'string' ? zone : undefined,
    routing: routing === 'redirect' || routing === 'forward' ? routing : undefined,
    readiness: decodeReadiness(fields['readiness']),
    disk: decodeDisk(fields['disk']),
    space: decodeSpace(fields['space']),
    diskReads: decodeCounts(fields['diskReads'], 'prefetches', 'readAheadBytes'),
    descriptors: decodeCounts(fields['descriptors'], 'open', 'limit'),
    overdueScrubs: decodeOverdueScrubs(fields['overdueScrubs']),
    storage: decodeCounts(fields['storage'], 'cachedKeysMax', 'tables', 'openTablesMax'),
    transactions: decodeCounts(fields['transactions'], 'conflicts', 'unresolved', 'oldestMs'),
    roundTripsMs: decodeRoundTrips(fields['roundTripsMs']),
    unfitToLead: decodePenalties(fields['unfitToLead']),
    missingConnections: decodeMissingConnections(fields['missingConnections']),
    otherClusters: decodeOtherClusters(fields['otherClusters']),
    certificateExpiresAtMs: isWallMs(certificateExpiresAtMs) ? certificateExpiresAtMs : undefined,
    tls: decodeTls(fields['tls']),
    auth: decodeAuth(fields['auth']),
    requests: { ...requests, seconds: requestSeconds },
    fsync: { seconds: fsyncSeconds },
  };
}

function decodeReadiness(payload: unknown): NodeMeasurements['readiness'] {
  const { reasons, warnings } = fieldsOf(payload);
  const isText = (value: unknown): value is string => typeof value === 'string';
  if (!isListOf(reasons, isText) || !isListOf(warnings, isText)) return undefined;
  return { reasons, warnings, ...decodeCounts(payload, 'diskStalledMs') };
}

function decodeDisk(payload: unknown): NodeMeasurements['disk'] {
  const sizes = decodeCounts(payload, 'freeBytes', 'totalBytes');
  const { fileSystemId } = fieldsOf(payload);
  return sizes && typeof fileSystemId === 'string' ? { ...sizes, fileSystemId } : sizes;
}

function decodeSpace(payload: unknown): NodeMeasurements['space'] {
  const { spareBytes, replicaBytes, compression } = fieldsOf(payload);
  if (typeof spareBytes !== 'number' || !isCount(Math.abs(spareBytes))) return undefined;
  return isCount(replicaBytes) && typeof compression === 'boolean'
    ? { spareBytes, replicaBytes, compression }
    : undefined;
}

function decodeRoundTrips(payload: unknown): Record<string, number> | undefined {
  const isMs = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms < Infinity;
  return isFields(payload) && Object.values(payload).every(isMs) ? (payload as Record<string, number>) : undefined;
}

function decodeOverdueScrubs(payload: unknown): NodeMeasurements['overdueScrubs'] {
  const counts = decodeCounts(payload, 'count', 'partition', 'ageMs');
  const { cause, detail } = fieldsOf(payload);
  if (counts === undefined || typeof cause !== 'string') return undefined;
  return { ...counts, cause, ...(typeof detail === 'string' && { detail }) };
}

function decodeMissingConnections(payload: unknown): NodeMeasurements['missingConnections'] {
  const { to, from } = fieldsOf(payload);
  return isListOf(to, isNodeId) && isListOf(from, isNodeId) ? { to, from } : undefined;
}

function decodeOtherClusters(payload: unknown): NodeMeasurements['otherClusters'] {
  if (!Array.isArray(payload)) return undefined;
  return payload
    .map(fieldsOf)
    .flatMap(({ nodeId, clusterId }) =>
      isNodeId(nodeId) && typeof clusterId === 'string' ? { nodeId, clusterId } : [],
    );
}

function decodeTls(payload: unknown): TlsStats | undefined {
  const { reloadFailed, issuers, authorities } = fieldsOf(payload);
  const isIds = (ids: unknown): ids is string[] => Array.isArray(ids) && ids.every((id) => typeof id === 'string');
  if (typeof reloadFailed !== 'boolean' || !isIds(issuers) || !isIds(authorities)) return undefined;
  return { reloadFailed, issuers, authorities };
}

function decodeAuth(payload: unknown): AuthStats | undefined {
  const { required, adminTokens, expiring, joinToken } = fieldsOf(payload);
  if (typeof required !== 'boolean' || !isCount(adminTokens) || !Array.isArray(expiring)) return undefined;
  const tokens = expiring.map(fieldsOf).flatMap(({ id, admin, expiresAtMs }) => {
    return typeof id === 'string' && typeof admin === 'boolean' && isWallMs(expiresAtMs)
      ? { id, admin, expiresAtMs }
      : [];
  });
  return { required, adminTokens, expiring: tokens, joinToken: joinTokenStates.find((state) => state === joinToken) };
}

/** A time that `Date` can represent. */
export function isWallMs(value: unknown): value is number {
  return isCount(value) && value <= 8.64e15;
}

function decodeCounts<Name extends string>(payload: unknown, ...names: Name[]): Record<Name, number> | undefined {
  const entries = names.map((name) => [name, fieldsOf(payload)[name]] as const);
  if (!entries.every(([, value]) => isCount(value))) return undefined;
  return Object.fromEntries(entries) as Record<Name, number>;
}

function decodeHistogram(payload: unknown): Histogram | undefined {
  const { bounds, counts } = fieldsOf(payload);
  if (!Array.isArray(bounds) || !Array.isArray(counts) || counts.length !== bounds.length + 1) return undefined;
  const isBound = (bound: unknown): bound is number => Number.isFinite(bound);
  return bounds.every(isBound) && counts.every(isCount) ? { bounds, counts } : undefined;
}
