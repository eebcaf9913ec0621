/** One page of a watch's initial listing: read by a scan, then updated from the log until it is sent. */
import { asBuffer, prefixEnd, successor } from '../../../base/bytes.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { ServicePorts } from '../backend.ts';
import type { RequestContext } from '../context.ts';
import type { Layout } from '../layout.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import { readPage, type PageOutcome } from '../scan/delivery.ts';
import { partitionsOfKey } from '../scan/mark.ts';
import type { WatchTarget } from './cursor.ts';

export type ListingFailure = Exclude<PageOutcome, { type: 'page' }>;

/** Reads the watched keys from `from` on, up to the limits of a scan page. The caller releases the page. */
export type ReadListingPage = (from: Uint8Array) => Promise<ListingPage | ListingFailure>;

/** The approximate size of the objects that hold an entry. */
const entryOverheadBytes = 256;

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
    const request = { query, limit: ports.limits.scanKeysMax, mayBeEmpty: true, ...partitions };
    const readAhead = new RequestMemory(budget);
    const found = await readPage(ports, request, pageContext, readAhead).finally(() => readAhead.finish(0));
    if (found.type !== 'page') return found;
    const last = found.more ? (found.passed ?? found.items.at(-1)?.key) : undefined;
    const page = new ListingPage(from, last === undefined ? to : successor(last), found.more, budget);
    for (const { key, record } of found.items) {
      const { value, contentType, revision, incarnation } = record;
      const refused = page.apply({ type: 'put', key, value, contentType, revision, incarnation });
      if (refused === undefined) continue;
      page.release();
      return refused;
    }
    return page;
  };
}

/** The entries with `from` <= key < `to`. They count against the node's memory budget until `release`. */
export class ListingPage {
  readonly type = 'page';
  /** Where the next page starts. Undefined for the last page. */
  readonly next: Uint8Array | undefined;
  readonly #from: Uint8Array;
  readonly #to: Uint8Array | undefined;
  readonly #memory: RequestMemory;
  /** By the key in Latin-1, which sorts like its bytes. */
  readonly #entries = new Map<string, Change>();

  constructor(from: Uint8Array, to: Uint8Array | undefined, more: boolean, budget: MemoryBudget) {
    this.next = more ? to : undefined;
    this.#from = from;
    this.#to = to;
    this.#memory = new RequestMemory(budget);
  }

  /** Ignores a key outside the page. Returns a refusal if the page would outgrow the memory budget. */
  apply(change: Change): ListingFailure | undefined {
    const key = asBuffer(change.key);
    if (key.compare(this.#from) < 0 || (this.#to !== undefined && key.compare(this.#to) >= 0)) return undefined;
    const name = key.toString('latin1');
    if (!this.#memory.maybeReserve(bytesOf(change) - bytesOf(this.#entries.get(name)))) return this.#memory.refusal;
    if (change.type !== 'put') this.#entries.delete(name);
    // Copied, because a view would retain a whole log entry or peer message that the budget does not count.
    else this.#entries.set(name, { ...change, key: Buffer.from(key), value: Buffer.from(change.value) });
    return undefined;
  }

  get bytes(): number {
    return [...this.#entries.values()].reduce((sum, put) => sum + bytesOf(put), 0);
  }

  /** The entries as puts, in key order. */
  puts(): readonly Change[] {
    return [...this.#entries].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, put]) => put);
  }

  release(): void {
    this.#entries.clear();
    this.#memory.finish(0);
  }
}

function bytesOf(change: Change | undefined): number {
  return change?.type === 'put' ? entryOverheadBytes + 2 * change.key.length + change.value.length : 0;
}
