/**
 * Reads a lock's queue from the state of a leader on this node, which needs neither a round trip nor a watch. Most
 * locks are free when they are requested, and starting a watch for such a request would be wasted work.
 */
import { asBuffer } from '../../../base/bytes.ts';
import type { Origin } from '../../../cluster/replica/outcomes.ts';
import type { ServicePorts } from '../backend.ts';
import { wholeRangeOf } from '../layout.ts';
import { prefixBounds } from '../scan/merge.ts';
import type { ContenderPosition } from './queue.ts';

/** All contenders at some committed position, which may be outdated. */
export interface TentativeQueue {
  readonly origin: Origin;
  readonly places: readonly ContenderPosition[];
}

const page = { reverse: false, keysOnly: true, limit: 16, bytesMax: 64 * 1024, stopsAtLock: true } as const;

/** Undefined if this node does not lead the lock's partition, if the queue is long, or if the read fails. */
export async function readQueueTentatively(
  { backend }: ServicePorts,
  prefix: Buffer,
  deadlineAt: number,
): Promise<TentativeQueue | undefined> {
  const layout = backend.layout();
  const partition = layout.ownerOf(prefix);
  if (!backend.leads(partition)) return undefined;
  const range = { ...prefixBounds(prefix), ...page };
  const request = { type: 'range', partition, range, isTentative: true, ...wholeRangeOf(layout, partition) } as const;
  const found = await backend.execute(request, { route: 'forward', hops: 0, deadlineAt });
  if (found.type !== 'values') return undefined;
  const { values, moreAfter, lockedAt } = found.page;
  if (moreAfter !== undefined || lockedAt !== undefined) return undefined;
  const places = values.map(({ key, record }) => ({ key: asBuffer(key), revision: record.revision }));
  return { origin: found.origin, places };
}
