/**
 * Reads a time index by merging a database scan with the staged items. A stored entry may be obsolete, with its delete
 * still queued, so each is checked against the current state.
 */
import type { TimePosition, TimeRange } from '../../core/ports/storage.ts';
import type { Database } from '../database.ts';
import { successorKey, namedKey, timedKey, type PartitionArea } from '../format/keys.ts';

export interface TimeOrder<Item> {
  readonly database: Database;
  readonly place: PartitionArea;
  readonly prefix: Buffer;
  readonly decode: (key: Buffer, value: Buffer) => Item;
  readonly positionOf: (item: Item) => TimePosition;
  /** Whether the item is in the current state. */
  readonly isLive: (item: Item) => boolean;
  /** The items that are staged and not yet durable, in any order. */
  readonly staged: () => Iterable<Item>;
}

const bulkBytes = 1024 * 1024;

/** Omits no item that exists throughout the call, so a result shorter than the limit ends the range. */
export async function readTimeOrder<Item>(order: TimeOrder<Item>, range: TimeRange): Promise<readonly Item[]> {
  const { database, place, prefix, decode, positionOf } = order;
  const isLive = range.mayBeObsolete === true ? () => true : order.isLive;
  const { after, through, limit } = range;
  // Captured before the scan. An item that becomes durable during it leaves the overlay, but is not in the scan.
  const staged = [...order.staged()].filter((item) => {
    const position = positionOf(item);
    return position.at <= through && (after === undefined || comparePositions(position, after) > 0);
  });
  const durable: Item[] = [];
  const from =
    after === undefined ? namedKey(place, prefix, noName) : successorKey(timedKey(place, prefix, after.at, after.name));
  const to = timedKey(place, prefix, Math.min(through, Number.MAX_SAFE_INTEGER - 1) + 1, noName);
  for await (const [key, value] of database.scan({
    from,
    to,
    atOnce: limit,
    ...(range.isBulk === true && { bulkBytes }),
  })) {
    const item = decode(key, value);
    if (!isLive(item)) continue;
    durable.push(item);
    if (durable.length === limit) break;
  }
  // An item may be both staged and durable.
  const all = new Map([...durable, ...staged].filter(isLive).map((item) => [textOf(positionOf(item)), item]));
  const sorted = [...all.values()].sort((one, other) => comparePositions(positionOf(one), positionOf(other)));
  const last = durable[limit - 1];
  if (last === undefined) return sorted.slice(0, limit);
  // The scan stopped at the limit. If some of its items were deleted meanwhile, continue it to avoid a gap.
  const scanned = sorted.filter((item) => comparePositions(positionOf(item), positionOf(last)) <= 0).slice(0, limit);
  if (scanned.length === limit) return scanned;
  return [
    ...scanned,
    ...(await readTimeOrder(order, { ...range, after: positionOf(last), limit: limit - scanned.length })),
  ];
}

function comparePositions(one: TimePosition, other: TimePosition): number {
  return one.at - other.at || Buffer.compare(one.name, other.name);
}

function textOf({ at, name }: TimePosition): string {
  return `${at} ${Buffer.from(name).toString('latin1')}`;
}

const noName = Buffer.alloc(0);
