/** One page of a watch's initial listing: read by a scan, then updated from the log until it is sent. */
import { asBuffer, copyOfBytes } from '../../../base/bytes.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { KeyValue } from '../../../core/kv/types.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import type { PageOutcome, ReadSpans } from '../scan/page.ts';

export type ListingFailure = Exclude<PageOutcome, { type: 'page' }>;

/** Reads the watched keys from `from` on, up to the limits of a scan page. The caller releases the page. */
export type ReadListingPage = (from: Uint8Array) => Promise<ListingPage | ListingFailure>;

/** The approximate size of the objects that hold an entry. */
const entryOverheadBytes = 256;

interface PageExtent extends KeyBounds {
  /** Another page follows. */
  readonly more: boolean;
  readonly spans: ReadSpans;
}

/** The entries with `from` <= key < `to`. They count against the node's memory budget until `release`. */
export class ListingPage {
  readonly type = 'page';
  /** Where the next page starts. Undefined for the last page. */
  readonly next: Uint8Array | undefined;
  readonly spans: ReadSpans;
  readonly #from: string;
  readonly #to: string | undefined;
  readonly #memory: RequestMemory;
  /** In key order as they were read, or by name from the first change on, which most pages never see. */
  #entries: readonly Change[] | Map<string, Change> = [];

  constructor({ from, to, more, spans }: PageExtent, budget: MemoryBudget) {
    this.next = more ? to : undefined;
    this.spans = spans;
    this.#from = nameOf(from);
    this.#to = to && nameOf(to);
    this.#memory = new RequestMemory(budget);
  }

  /** Takes the result of the scan, before any change. Returns a refusal if it does not fit the memory budget. */
  fill(items: readonly KeyValue[]): ListingFailure | undefined {
    const puts = items.map(({ key, record }) => {
      const { value, contentType, revision, generation } = record;
      return { type: 'put', key, value, contentType, revision, generation } as const;
    });
    if (!this.#memory.maybeReserve(puts.reduce((bytes, put) => bytes + bytesOf(put), 0))) return this.#memory.refusal;
    this.#entries = puts.map(copyOf);
    return undefined;
  }

  /** Ignores a key outside the page. Returns a refusal if the page would outgrow the memory budget. */
  apply(change: Change): ListingFailure | undefined {
    const name = nameOf(change.key);
    if (name < this.#from || (this.#to !== undefined && name >= this.#to)) return undefined;
    if (!(this.#entries instanceof Map)) this.#entries = new Map(this.#entries.map((put) => [nameOf(put.key), put]));
    if (!this.#memory.maybeReserve(bytesOf(change) - bytesOf(this.#entries.get(name)))) return this.#memory.refusal;
    if (change.type !== 'put') this.#entries.delete(name);
    else this.#entries.set(name, copyOf(change));
    return undefined;
  }

  get bytes(): number {
    return this.#memory.bytes;
  }

  /** The entries as puts, in key order. */
  puts(): readonly Change[] {
    const entries = this.#entries;
    return entries instanceof Map ? [...entries.keys()].sort().map((name) => entries.get(name) as Change) : entries;
  }

  release(): void {
    this.#entries = [];
    this.#memory.finish(0);
  }
}

/** The key in Latin-1, which sorts like its bytes. */
function nameOf(key: Uint8Array): string {
  return asBuffer(key).toString('latin1');
}

/** A view would retain a whole log entry or peer message that the budget does not count. */
function copyOf({ type, key, value, contentType, revision, generation }: Extract<Change, { type: 'put' }>): Change {
  return { type, key: copyOfBytes(key), value: copyOfBytes(value), contentType, revision, generation };
}

function bytesOf(change: Change | undefined): number {
  return change?.type === 'put' ? entryOverheadBytes + 2 * change.key.length + change.value.length : 0;
}
