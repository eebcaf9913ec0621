/** Ends all leases of one owner, a page of records at a time. */
import { isStub, type LeaseId } from '../../../core/kv/leases.ts';
import type { ServicePorts } from '../backend.ts';
import { timeoutOf, type RequestContext } from '../context.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { endLeases } from './cleanup.ts';
import { recordPages } from './listings.ts';
import { LeasePartitions } from './partitions.ts';

export interface RevokeAllRequest {
  readonly owner: string;
  /** The `last` of the previous response. */
  readonly after: LeaseId | undefined;
}

export interface RevokedLeases {
  readonly type: 'revoked';
  readonly count: number;
  /** Set if the time ran out. Pass it as `after` to continue. */
  readonly last: LeaseId | undefined;
}

/** No page starts after this long, or after half of the timeout. */
const workMsMax = 2500;

/** Each page has the whole timeout. Leases that are granted meanwhile may be missed. */
export async function revokeAll(
  ports: ServicePorts,
  { owner, after }: RevokeAllRequest,
  context: RequestContext,
): Promise<RevokedLeases | Refusal> {
  const { backend, clock } = ports;
  const timeoutMs = timeoutOf(ports, context);
  const stopAt = clock.monotonicMs() + Math.min(workMsMax, timeoutMs / 2);
  let count = 0;
  const layout = backend.layout();
  const partitions = (): LeasePartitions =>
    new LeasePartitions(ports, clock.monotonicMs() + timeoutMs, context.account, layout);
  for await (const [home, page] of recordPages(partitions, after)) {
    if (isRefusal(page)) return count === 0 ? page : unfinished(page);
    const leases = page.records.filter((record) => record.owner === owner && !isStub(record));
    if (leases.length > 0) {
      const { records, failure } = await endLeases(partitions(), home, { ids: leases.map(({ id }) => id), owner });
      if (failure !== undefined) return count === 0 && records.length === 0 ? failure : unfinished(failure);
      count += leases.filter(({ state }) => state === 'active').length;
    }
    const revision = page.records.at(-1)?.revision;
    if (revision !== undefined && clock.monotonicMs() >= stopAt) {
      return { type: 'revoked', count, last: { home, revision } };
    }
  }
  return { type: 'revoked', count, last: undefined };
}

function unfinished({ detail }: Refusal): Refusal {
  return refusal('outcome_unknown', `Only some of the leases were revoked. Repeat the request. ${detail}`);
}
