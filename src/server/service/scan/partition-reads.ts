/** Sends a scan's reads to the partitions, and counts their pages against the memory budget. */
import { isMoved, type KvOutcome } from '../../../cluster/routing/requests.ts';
import type { ReadRequest } from '../../../cluster/routing/shared-read-messages.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, forwarded, type RequestContext } from '../context.ts';
import { wholeRangeOf, type Layout } from '../layout.ts';
import type { ScanMemory } from './memory.ts';
import type { PageRead, ScanPorts } from './merge.ts';

/** One deadline for all reads of a page. */
export interface PageTime {
  readonly deadlineAt: number;
  /** Half of the time is used. */
  readonly isLate: () => boolean;
}

/** When a read began. One that a shared request did not serve continues by itself, and keeps this. */
interface Start {
  readonly deadlineAt: number;
  readonly isLate: boolean;
}

/** Without `page`, each read gets the full timeout. */
export function scanPorts(
  ports: ServicePorts,
  context: RequestContext,
  { memory, layout }: { readonly memory: ScanMemory; readonly layout: Layout },
  page?: PageTime,
): Omit<ScanPorts, 'partitions'> {
  const { backend, limits, frameBytesMax } = ports;
  const { failOnStall, account } = context;
  const responded = new Set<PartitionId>();
  const unserved = new Map<PartitionId, Start>();
  const begin = (): Start => ({
    deadlineAt: page?.deadlineAt ?? deadlineOf(ports, context),
    isLate: page?.isLate() === true,
  });
  const requestOf = ({ partition, range }: PageRead): ReadRequest => ({
    type: 'range',
    partition,
    range,
    failOnStall,
    ...wholeRangeOf(layout, partition),
  });
  const take = (partition: PartitionId, outcome: KvOutcome, { isLate }: Start): KvOutcome => {
    if (outcome.type === 'values') responded.add(partition);
    const isBlamed = outcome.type === 'no_leader' && !isMoved(outcome);
    if (!isBlamed || !isLate || !responded.has(partition)) return memory.admit(outcome);
    // A leader that has responded to this page is not to blame for a read that started with little time left.
    const detail = 'the page was not complete within the timeout; lower its limit or raise the timeout';
    return { type: 'overloaded', partition, detail, retryAfterMs: 0 };
  };
  return {
    discard: (item) => memory.consumed([item]),
    limits,
    frameBytesMax,
    async read(partition, range) {
      const start = unserved.get(partition) ?? begin();
      unserved.delete(partition);
      const request = requestOf({ partition, range });
      return take(partition, await backend.execute(request, forwarded(context, start.deadlineAt)), start);
    },
    async readShared(reads, bytesEach) {
      if (limits.hopsMax === 0) return [];
      const start = begin();
      const requests = reads.map(requestOf);
      const outcomes = await backend.readShared(requests, { deadlineAt: start.deadlineAt, bytesEach, account });
      return reads.map(({ partition }, at) => {
        const outcome = outcomes[at];
        if (outcome === undefined) unserved.set(partition, start);
        return outcome && take(partition, outcome, start);
      });
    },
  };
}
