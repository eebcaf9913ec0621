/**
 * Lets status requests share one collection of reports. A collection queries every member, and each new client makes
 * two status requests for its partition map. Unshared, their cost grows with the clients times the members.
 *
 * A collection waits a millisecond per member for more callers. A node thus sends about one query per millisecond at
 * most, however many clients ask it.
 *
 * A status shows everything that happened before it was requested, because a caller never joins a collection that has
 * begun. Nor does it wait for one, which an unresponsive member would prolong.
 */
import type { Clock } from '../../base/clock.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import type { StatusReports } from './status.ts';

export interface SharedReportsPorts {
  readonly reports: () => Promise<StatusReports>;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly clock: Pick<Clock, 'after'>;
}

/** In a cluster this small, a collection is too cheap to delay a client for. */
const unsharedMembersMax = 5;
const waitMsPerMember = 1;
/** Well below the time that a client waits for its map. */
const waitMsMax = 250;

export function shareReports({ reports, map, clock }: SharedReportsPorts): () => Promise<StatusReports> {
  let next: Promise<StatusReports> | undefined;
  const collectAfter = async (waitMs: number): Promise<StatusReports> => {
    await new Promise<void>((resolve) => clock.after(waitMs, resolve));
    next = undefined;
    return reports();
  };
  return () => {
    const members = memberNodes(map).length;
    if (members <= unsharedMembersMax) return reports();
    next ??= collectAfter(Math.min(waitMsMax, members * waitMsPerMember));
    return next;
  };
}
