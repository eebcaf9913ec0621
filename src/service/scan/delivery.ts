/** Delivers a scan as one page or as a stream, within its deadline and the memory budget. */
import { prefixEnd } from '../../base/bytes.ts';
import { throughTag } from '../../cluster/map/hash.ts';
import type { KvOutcome } from '../../cluster/routing/requests.ts';
import type { PartitionId } from '../../ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, forwarded, type RequestContext } from '../context.ts';
import { bytesToEncode, type RequestMemory } from '../memory-budget.ts';
import type { Refusal } from '../refusal.ts';
import { ScanMemory } from './memory.ts';
import { scan, ScanFailure, type ScanItem, type ScanPorts, type ScanQuery } from './merge.ts';

export interface ScanRequest {
  readonly query: ScanQuery;
  /** The most items to return. Undefined is `limits.scanKeysDefault` for a page, and no limit for a stream. */
  readonly limit: number | undefined;
}

export interface PageRequest extends ScanRequest {
  /** The partitions that can hold keys of the range. Default: the one of its tag, or all. */
  readonly partitions?: readonly PartitionId[];
}

export type PageOutcome =
  /** `more`: the range has keys after the last item, or with folders, may have. */
  | { readonly type: 'page'; readonly items: readonly ScanItem[]; readonly more: boolean }
  | { readonly type: 'failed'; readonly outcome: KvOutcome }
  | Refusal;

/** A stream yields items, and then exactly one `end` or `failed`. */
export type ScanEvent =
  | { readonly type: 'items'; readonly items: readonly ScanItem[] }
  /** `more`: the limit was reached, and the range has keys after the last item. */
  | { readonly type: 'end'; readonly more: boolean }
  /** A refusal means that the caller has lost access. */
  | { readonly type: 'failed'; readonly outcome: KvOutcome | Refusal };

/**
 * A page ends at its limit or at `limits.scanPageBytesMax`. One deadline covers all of it. A folder can cost a seek in
 * every partition, so a page with folders also ends once half its time is used: it could otherwise fail on every retry.
 */
export async function readPage(
  ports: ServicePorts,
  { query, limit = ports.limits.scanKeysDefault, partitions = partitionsOf(ports, query) }: PageRequest,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const { scanBytesMax, scanPageBytesMax } = ports.limits;
  const deadlineAt = deadlineOf(ports, context);
  const endEarlyAt = query.folding === undefined ? Infinity : (ports.clock.monotonicMs() + deadlineAt) / 2;
  const readAhead = new ScanMemory(memory, scanBytesMax + scanPageBytesMax);
  const source = { ...scanPorts(ports, context, readAhead, deadlineAt), partitions };
  const items: ScanItem[] = [];
  const page = (more: boolean): PageOutcome => {
    const responseBytes = items.reduce((sum, { key, record }) => sum + key.length + bytesToEncode(record.value), 0);
    return memory.maybeReserve(responseBytes) ? { type: 'page', items, more } : memory.refusal;
  };
  let bytes = 0;
  try {
    for await (const found of scan(query, source, limit + 1)) {
      for (const item of found) {
        bytes += item.key.length + item.record.value.length;
        if (items.length > 0 && (items.length === limit || bytes > scanPageBytesMax)) return page(true);
        items.push(item);
      }
      if (ports.clock.monotonicMs() > endEarlyAt) return page(true);
    }
    return page(false);
  } catch (error) {
    return failedBy(error);
  }
}

/** Reads only as fast as the caller consumes. Each read from a partition has a deadline, but the stream has none. */
export async function* streamScan(
  ports: ServicePorts,
  { query, limit = Infinity }: ScanRequest,
  context: RequestContext,
  memory: RequestMemory,
): AsyncGenerator<ScanEvent> {
  const readAhead = new ScanMemory(memory, ports.limits.scanBytesMax);
  const source = { ...scanPorts(ports, context, readAhead), partitions: partitionsOf(ports, query) };
  let left = limit;
  try {
    for await (const items of scan(query, source, limit + 1)) {
      if (items.length > left) {
        yield { type: 'items', items: items.slice(0, left) };
        yield { type: 'end', more: true };
        return;
      }
      yield { type: 'items', items };
      left -= items.length;
      readAhead.consumed(items);
    }
    yield { type: 'end', more: false };
  } catch (error) {
    yield failedBy(error);
  }
}

/** A range whose keys all have the same tag lies in one partition. */
function partitionsOf({ backend }: ServicePorts, { from, to }: ScanQuery): readonly PartitionId[] {
  const tagged = throughTag(from);
  const end = tagged && prefixEnd(tagged);
  const isWithin = end !== undefined && to !== undefined && to.compare(end) <= 0;
  return isWithin ? [backend.partitionOf(from)] : backend.partitions();
}

/** Without `deadlineAt`, each read gets the full timeout. */
function scanPorts(
  ports: ServicePorts,
  context: RequestContext,
  memory: ScanMemory,
  deadlineAt?: number,
): Omit<ScanPorts, 'partitions'> {
  const { backend, limits, frameBytesMax } = ports;
  return {
    discard: (item) => memory.consumed([item]),
    limits,
    frameBytesMax,
    read: async (partition, range) => {
      const options = forwarded(context, deadlineAt ?? deadlineOf(ports, context));
      return memory.admit(await backend.execute({ type: 'range', partition, range }, options));
    },
  };
}

function failedBy(error: unknown): { readonly type: 'failed'; readonly outcome: KvOutcome } {
  if (error instanceof ScanFailure) return { type: 'failed', outcome: error.outcome };
  throw error;
}
