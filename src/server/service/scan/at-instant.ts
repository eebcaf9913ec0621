/** Pages, streams and counts that show one instant (`../snapshots/snapshots.ts`). */
import { asBuffer } from '../../../base/bytes.ts';
import type { Recheck } from '../auth/streams.ts';
import type { RequestContext } from '../context.ts';
import type { RequestMemory } from '../memory-budget.ts';
import { refusal } from '../refusal.ts';
import { InstantReader } from '../snapshots/instant-reader.ts';
import type { InstantRead, InstantResult, Snapshots } from '../snapshots/snapshots.ts';
import { countKeys, type CountOutcome, type CountRequest } from './count.ts';
import { startAfter } from './cursor.ts';
import { readPage, streamScan, type ScanEvent, type ScanPageRequest, type ScanRequest } from './delivery.ts';
import type { DeliveredPage, PageOutcome } from './page.ts';

export interface AtInstant {
  /** The id of the instant to read. Without it, the read finds a new one. */
  readonly snapshot?: string | undefined;
  /**
   * The caller will read the rest of the range at the same instant, and then release it. So a page that is not the last
   * gets the id to continue with. With `if_short`, the caller wants no more than `limit` items.
   */
  readonly hold?: 'always' | 'if_short' | undefined;
}

/** A stream that ends within this many items opens no view. */
const firstItemsMax = 1000;
/** Joins the cursor of a count and the id of its instant. Neither contains it. */
const idSeparator = '~';

export async function pageAtInstant(
  snapshots: Snapshots,
  request: ScanPageRequest & AtInstant,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const outcome = await readHeldPage(snapshots, request, context, memory);
  if (outcome.type !== 'read') return outcome;
  const { result, reader } = outcome;
  return { ...result, isInstant: true, snapshot: reader && snapshots.format(reader.instant) };
}

/** A page for a token that may only take backups. Like a backup, it omits the keys that are attached to a lease. */
export async function exportPage(
  snapshots: Snapshots,
  request: ScanPageRequest & AtInstant,
  context: RequestContext,
  memory: RequestMemory,
): Promise<PageOutcome> {
  const query = { ...request.query, metadata: true };
  if (query.folding !== undefined) return refusal('forbidden', 'The backup role cannot list folders.');
  const page = await pageAtInstant(snapshots, { ...request, query }, context, memory);
  if (page.type !== 'page') return page;
  const passed = page.passed ?? (page.more ? page.items.at(-1)?.key : undefined);
  return { ...page, items: page.items.filter(({ leased }) => leased !== true), passed };
}

function readHeldPage(
  snapshots: Snapshots,
  request: ScanPageRequest & AtInstant,
  context: RequestContext,
  memory: RequestMemory,
): Promise<InstantResult<DeliveredPage>> {
  const { query, limit, snapshot: id, hold } = request;
  const heldBytes = memory.bytes;
  const read: InstantRead<DeliveredPage> = {
    bounds: query,
    run: (ports, rest) => {
      memory.maybeReserve(heldBytes - memory.bytes);
      return readPage(ports, request, rest, memory);
    },
    continues: ({ more, items }) =>
      more && (hold === 'always' || (hold === 'if_short' && items.length < (limit ?? Infinity))),
  };
  if (id === undefined) return snapshots.read(read, context);
  return snapshots.readAt({ id, isSequential: hold !== undefined }, read, context);
}

/** After a failure that a retry can overcome, the stream's own instant stays open, and its last event has the id. */
export async function* streamAtInstant(
  snapshots: Snapshots,
  request: ScanRequest & Pick<AtInstant, 'snapshot'>,
  context: RequestContext,
  memory: RequestMemory,
): AsyncGenerator<ScanEvent, void, undefined> {
  const { limit = Infinity, snapshot: id } = request;
  let rest: ScanRequest = request;
  let reader: InstantReader | undefined;
  let isOwn = id === undefined;
  try {
    if (id === undefined) {
      const heldBytes = memory.bytes;
      const hold = limit > firstItemsMax ? 'always' : 'if_short';
      const firstPage = { query: request.query, limit: Math.min(limit, firstItemsMax), isBinary: true, hold } as const;
      const first = await readHeldPage(snapshots, firstPage, context, memory);
      if (first.type !== 'read') return yield first.type === 'failed' ? first : { type: 'failed', outcome: first };
      ({ reader } = first);
      const { items, more } = first.result;
      memory.maybeReserve(heldBytes - memory.bytes);
      const last = items.at(-1);
      if (reader === undefined || last === undefined) {
        if (items.length > 0) yield { type: 'items', items };
        return yield { type: 'end', more };
      }
      rest = { query: startAfter(request.query, asBuffer(last.key)), limit: limit - items.length };
      reader.narrowTo(rest.query);
      // The consumer can take any time for these items too.
      using _ = snapshots.keepAlive(reader);
      yield { type: 'items', items };
    } else {
      const found = await snapshots.readerAt({ id, bounds: request.query, isSequential: true }, context);
      if (!(found instanceof InstantReader))
        return yield found.type === 'failed' ? found : { type: 'failed', outcome: found };
      reader = found;
    }
    using _ = snapshots.keepAlive(reader);
    for await (const event of streamScan(reader.ports, rest, context, memory)) {
      if (reader.hasChanged) return yield { type: 'failed', outcome: snapshots.expire() };
      const last = event.type === 'items' ? event.items.at(-1) : undefined;
      if (last !== undefined) reader.narrowTo(startAfter(request.query, asBuffer(last.key)));
      if (event.type === 'failed') isOwn = false;
      yield event.type === 'failed' ? { ...event, snapshot: snapshots.format(reader.instant) } : event;
    }
  } finally {
    if (reader !== undefined && isOwn) snapshots.release(reader.instant);
  }
}

/**
 * A count that takes several requests carries its instant in its cursor. The last response may be lost and requested
 * again, so those views are left to expire.
 */
export async function countAtInstant(
  snapshots: Snapshots,
  request: CountRequest & Pick<AtInstant, 'snapshot'>,
  context: RequestContext,
  recheck: Recheck,
): Promise<CountOutcome> {
  const { cursor, id = request.snapshot } = splitCountCursor(request.cursor);
  const read: InstantRead<Extract<CountOutcome, { type: 'counted' }>> = {
    bounds: request.range,
    run: (ports, rest) => countKeys(ports, { ...request, cursor }, rest, recheck),
    continues: (counted) => counted.cursor !== undefined,
  };
  const outcome = await (id === undefined ? snapshots.read(read, context) : snapshots.readAt({ id }, read, context));
  if (outcome.type !== 'read') return outcome;
  const { result, reader } = outcome;
  if (reader === undefined) return result;
  return { ...result, cursor: `${result.cursor}${idSeparator}${snapshots.format(reader.instant)}` };
}

export function splitCountCursor(text: string | undefined): { cursor: string | undefined; id: string | undefined } {
  const at = text?.indexOf(idSeparator) ?? -1;
  return at === -1 ? { cursor: text, id: undefined } : { cursor: text?.slice(0, at), id: text?.slice(at + 1) };
}
