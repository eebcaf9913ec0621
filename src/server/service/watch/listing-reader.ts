/** Reads the pages of a watch's initial listing, each with a scan. */
import { asBuffer, prefixEnd, successor } from '../../../base/bytes.ts';
import type { ServicePorts } from '../backend.ts';
import type { RequestContext } from '../context.ts';
import type { Layout } from '../layout.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import { readPage } from '../scan/delivery.ts';
import { partitionsOfKey } from '../scan/mark.ts';
import type { WatchTarget } from './cursor.ts';
import { ListingPage, type ReadListingPage } from './listing-page.ts';

export function listingReader(
  ports: ServicePorts,
  budget: MemoryBudget,
  { type, bytes }: WatchTarget,
  context: RequestContext,
): ReadListingPage {
  const to = type === 'key' ? successor(bytes) : prefixEnd(bytes);
  // The request's timeout covers only the start of the watch, and may be too short for a full page.
  const pageContext = { ...context, timeoutMs: undefined };
  return async (from) => {
    const query = { from: asBuffer(from), to, reverse: false, keysOnly: false };
    const partitions = type === 'key' ? { partitions: (layout: Layout) => partitionsOfKey(layout, bytes) } : {};
    const limit = ports.limits.scanKeysMax;
    // The page is only copied here. `WatchBuffers` counts its entries once they are encoded.
    const request = { query, limit, mayBeEmpty: true, marked: true, isBinary: true, ...partitions };
    const readAhead = new RequestMemory(budget);
    const found = await readPage(ports, request, pageContext, readAhead).finally(() => readAhead.finish(0));
    if (found.type !== 'page') return found;
    const last = found.more ? (found.passed ?? found.items.at(-1)?.key) : undefined;
    const { more, spans = new Map() } = found;
    const page = new ListingPage({ from, to: last === undefined ? to : successor(last), more, spans }, budget);
    const refused = page.fill(found.items);
    if (refused !== undefined) page.release();
    return refused ?? page;
  };
}
