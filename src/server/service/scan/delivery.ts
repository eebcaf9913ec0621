/** Delivers a scan as one page or as a stream, within its deadline and the memory budget. */
import { asBuffer, successor } from '../../../base/bytes.ts';
import type { PartitionDescriptor } from '../../../cluster/map/descriptors.ts';
import { isMoved, type KvOutcome } from '../../../cluster/routing/requests.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, type RequestContext } from '../context.ts';
import { hasSplitSince, type Layout } from '../layout.ts';
import { bytesToCopy, bytesToEncode, type RequestMemory } from '../memory-budget.ts';
import type { Refusal } from '../refusal.ts';
import { startAfter } from './cursor.ts';
import { partitionsOf } from './mark.ts';
import { ScanMemory } from './memory.ts';
import {
  scan,
  ScanFailure,
  startingAt,
  type ScanItem,
  type ScanPorts,
  type ScanProgress,
  type ScanQuery,
} from './merge.ts';
import { PageMarker } from './page-marks.ts';
import type { DeliveredPage, PageOutcome } from './page.ts';
import { scanPorts } from './partition-reads.ts';

export interface ScanRequest {
  readonly query: ScanQuery;
  /** The most items to return. Undefined is `limits.scanKeysDefault` for a page, and no limit for a stream. */
  readonly limit: number | undefined;
  /** The caller handles `Page.passed`, and so a page without items that is not the last. */
  readonly mayBeEmpty?: boolean;
  /** The values will be sent as they are, and not in JSON. */
  readonly isBinary?: boolean;
}

export interface ScanPageRequest extends ScanRequest {
  /** The partitions that can hold keys of the range. Default: the one of its tag, or all. */
  readonly partitions?: (layout: Layout) => readonly PartitionDescriptor[];
  /** Sets `Page.mark`. */
  readonly marked?: boolean;
  /** A short page is of little use to the caller, so it ends for lack of time only among folders or expired keys. */
  readonly prefersWhole?: boolean;
}

/** A stream yields items, and then exactly one `end` or `failed`. */
export type ScanEvent =
  | { readonly type: 'items'; readonly items: readonly ScanItem[] }
  /** `more`: the limit was reached, and the range may have keys after the last item. */
  | { readonly type: 'end'; readonly more: boolean }
  /** `snapshot` is the id with which to read the rest at the same instant. */
  | { readonly type: 'failed'; readonly outcome: KvOutcome | Refusal; readonly snapshot?: string };

/**
 * A page ends at its limit or at `limits.scanPageBytesMax`. One deadline covers all of it. Folders, expired keys and
 * the values of listed keys all cost reads that those limits do not bound. A page therefore also ends once half its time
 * is used: it could otherwise fail on every retry.
 *
 * A page that needs a key of a stalled transaction drops all that it has read, waits for that key, and starts again.
 * So does a page that a split has overtaken.
 */
export async function readPage(
  ports: ServicePorts,
  request: ScanPageRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const { scanBytesMax, scanPageBytesMax } = ports.limits;
  const { query } = request;
  const deadlineAt = deadlineOf(ports, context);
  const halfTimeAt = (ports.clock.monotonicMs() + deadlineAt) / 2;
  const readAhead = new ScanMemory(memory, scanBytesMax + scanPageBytesMax);
  const isLate = (): boolean => ports.clock.monotonicMs() > halfTimeAt;
  for (;;) {
    const layout = ports.backend.layout();
    const partitions = (request.partitions?.(layout) ?? partitionsOf(layout, query)).map(({ id }) => id);
    const reads = scanPorts(ports, context, { memory: readAhead, layout }, { deadlineAt, isLate });
    const source = { ...reads, partitions, stopsAtLock: true };
    const marker = request.marked === true ? new PageMarker() : undefined;
    try {
      const page = await fillPage(ports, request, marker?.observing(source) ?? source, isLate);
      if (page.type === 'page') {
        const sizeOf = request.isBinary === true ? bytesToCopy : bytesToEncode;
        const bytes = page.items.reduce((sum, { key, record }) => sum + key.length + sizeOf(record.value), 0);
        if (!memory.maybeReserve(bytes)) return memory.refusal;
        if (marker === undefined) return page;
        const mark = marker.markOf(ports, layout, query, page);
        return { ...page, mark, isOneRead: marker.reads === 1, spans: marker.spans };
      }
      readAhead.release();
      await waitForKey(source, page);
    } catch (error) {
      if (!isOvertaken(error, ports, layout)) return failedBy(error);
      readAhead.release();
    }
  }
}

type ScanLock = NonNullable<ScanProgress['lock']>;

async function fillPage(
  { limits }: ServicePorts,
  { query, limit = limits.scanKeysDefault, mayBeEmpty = false, prefersWhole = false }: ScanPageRequest,
  source: ScanPorts,
  isLate: () => boolean,
): Promise<DeliveredPage | ({ readonly type: 'locked' } & ScanLock)> {
  const items: ScanItem[] = [];
  const progress: ScanProgress = {};
  /** The page so far, if it makes progress. */
  const shortPage = (): DeliveredPage | undefined => {
    const passed = mayBeEmpty ? progress.passed : undefined;
    return items.length > 0 || passed !== undefined ? { type: 'page', items, more: true, passed } : undefined;
  };
  const isOutOfTime = (): boolean =>
    (!prefersWhole || query.folding !== undefined || progress.isSlow === true) && isLate();
  let bytes = 0;
  try {
    for await (const found of scan(query, source, limit + 1, progress)) {
      for (const item of found) {
        bytes += item.key.length + item.record.value.length;
        const isFull = items.length > 0 && (items.length === limit || bytes > limits.scanPageBytesMax);
        if (isFull) return { type: 'page', items, more: true };
        items.push(item);
      }
      if (progress.hasEnded === true) break;
      // A partition that stopped at its limit has seen another key, so a full page needs no further read to find one.
      const hasMore = progress.passed !== undefined || (progress.isSlow !== true && query.folding === undefined);
      const endsHere = isOutOfTime() || (items.length === limit && hasMore);
      const page = endsHere ? shortPage() : undefined;
      if (page !== undefined) return page;
    }
  } catch (error) {
    const wasTooSlow = error instanceof ScanFailure && error.outcome.type === 'overloaded' && isOutOfTime();
    const page = wasTooSlow ? shortPage() : undefined;
    if (page === undefined) throw error;
    return page;
  }
  const { lock } = progress;
  if (lock !== undefined && items.length < limit) return { type: 'locked', ...lock };
  return { type: 'page', items, more: lock !== undefined };
}

/** Reads only as fast as the caller consumes. Each read from a partition has a deadline, but the stream has none. */
export async function* streamScan(
  ports: ServicePorts,
  { query, limit = Infinity }: ScanRequest,
  context: RequestContext,
  memory: RequestMemory,
): AsyncGenerator<ScanEvent, void, undefined> {
  const readAhead = new ScanMemory(memory, ports.limits.scanBytesMax);
  let left = limit;
  for (let rest = query; ;) {
    const layout = ports.backend.layout();
    const partitions = partitionsOf(layout, query).map(({ id }) => id);
    // A single partition waits by itself, so that a range that fits one read is still read at one instant.
    const stopsAtLock = partitions.length > 1;
    const source = { ...scanPorts(ports, context, { memory: readAhead, layout }), partitions, stopsAtLock };
    const progress: ScanProgress = {};
    try {
      for await (const items of scan(rest, source, left + 1, progress)) {
        if (items.length > 0) yield { type: 'items', items: items.length > left ? items.slice(0, left) : items };
        if (items.length > left) return yield { type: 'end', more: true };
        left -= items.length;
        readAhead.consumed(items);
        const last = items.at(-1);
        if (last !== undefined) rest = startAfter(rest, asBuffer(last.key));
      }
      const { lock } = progress;
      if (lock === undefined || left === 0) return yield { type: 'end', more: lock !== undefined };
      readAhead.release();
      rest = startingAt(rest, lock.key);
      await waitForKey(source, lock);
    } catch (error) {
      if (!isOvertaken(error, ports, layout)) return yield failedBy(error);
      readAhead.release();
    }
  }
}

/** Whether a scan by `layout` has failed because of a split, which this node now knows. */
function isOvertaken(error: unknown, { backend }: ServicePorts, layout: Layout): boolean {
  return error instanceof ScanFailure && isMoved(error.outcome) && hasSplitSince(layout, backend.layout());
}

/** Throws a ScanFailure if the key is still locked at the deadline. */
async function waitForKey(source: ScanPorts, { partition, key }: ScanLock): Promise<void> {
  const range = { from: key, to: successor(key), reverse: false, keysOnly: true, limit: 1, bytesMax: 0 };
  const outcome = await source.read(partition, range);
  if (outcome.type !== 'values') throw new ScanFailure(outcome);
}

function failedBy(error: unknown): { readonly type: 'failed'; readonly outcome: KvOutcome } {
  if (error instanceof ScanFailure) return { type: 'failed', outcome: error.outcome };
  throw error;
}
