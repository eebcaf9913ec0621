/**
 * Measures this process for `GET /v1/cluster/stats`. It is synchronous: the thread pool may be blocked by a stalled
 * disk, which is when the figures are needed most.
 */
import { readdirSync } from 'node:fs';
import { certificateTrust } from '../../network/sockets/certificate-trust.ts';
import { residentBytes } from '../../base/resident-memory.ts';
import type { NodeCounters, NodeMeasurements, TlsStats } from '../../cluster/admin/node-stats.ts';
import type { Certificates } from '../../network/sockets/certificates.ts';
import { descriptorLimit } from '../../storage/leveldb/descriptor-limit.ts';

/** Listing ten thousand descriptors takes milliseconds, so a count is reused for this long. */
const descriptorsAgeMsMax = 5000;

export interface FigureSources {
  readonly version: string;
  readonly certificates: Pick<Certificates, 'readings' | 'current'> | undefined;
  /** Undefined early in the start. */
  readonly counters: () => NodeCounters | undefined;
}

export function processFigures({ version, certificates, counters }: FigureSources): () => NodeMeasurements | undefined {
  let limit: number | undefined;
  let descriptors: NodeMeasurements['descriptors'];
  let countedAt = -Infinity;
  return () => {
    const counted = counters();
    if (counted === undefined) return undefined;
    if (performance.now() - countedAt > descriptorsAgeMsMax) {
      countedAt = performance.now();
      descriptors = countDescriptors((limit ??= descriptorLimit()));
    }
    const expiresAt = certificates?.readings().expiresAt;
    return {
      version,
      uptimeMs: Math.floor(performance.now()),
      timeMs: Date.now(),
      memoryBytes: residentBytes(),
      descriptors,
      certificateExpiresAtMs: expiresAt && Math.min(expiresAt.node, expiresAt.ca ?? Infinity),
      tls: certificates && tlsFigures(certificates),
      ...counted,
    };
  };
}

function tlsFigures(certificates: Pick<Certificates, 'readings' | 'current'>): TlsStats {
  const { issuers, authorities } = certificates.current;
  return { reloadFailed: certificates.readings().reloadFailed, ...certificateTrust(issuers, authorities) };
}

function countDescriptors(limit: number): NodeMeasurements['descriptors'] {
  if (limit === Infinity) return undefined;
  try {
    return { open: readdirSync('/dev/fd').length, limit };
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EMFILE' ? { open: limit, limit } : undefined;
  }
}
