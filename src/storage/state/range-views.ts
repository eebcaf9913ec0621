/**
 * The views with which readers keep a range of keys as it was at one applied index.
 *
 * Most ranges do not change while they are read. So a view starts as a note of its bounds, and reads the live state,
 * through its caches. Just before the first write within the bounds, the view is *pinned*: it takes a database snapshot
 * and copies the staged writes of its range. Only a pinned view retains memory or overwritten data.
 */
import { isExpired, type KeyValue, type StateWrite } from '../../core/kv/types.ts';
import type { RangeView, RangeViewOptions, ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { CountedSpans } from './counted-spans.ts';
import { boundsOf } from './named-ranges.ts';
import { overlayKey, type NameBounds } from './overlay.ts';
import { countedRuns, countWithRuns, type CountedRun } from './view-counts.ts';
import type { OverlaidView } from './state-view.ts';

/** One group's state, as its views see it. */
export interface ViewedState {
  readonly appliedIndex: () => number;
  readonly values: (range: ValueRange) => Promise<ValuePage>;
  readonly lookUp: (key: Uint8Array) => KeyValue | undefined;
  readonly spans: () => CountedSpans;
  /** Takes a database snapshot. */
  readonly pin: (bounds: NameBounds) => OverlaidView;
}

/** Every write is compared with the unpinned views of its group, so the oldest is pinned to stay within this number. */
const unpinnedViewsMax = 64;

/** The unpinned views of one group. */
export class UnpinnedViews {
  readonly #views = new Set<DeferredView>();

  open(state: ViewedState, options: RangeViewOptions): RangeView {
    const view = new DeferredView(state, options, this.#views);
    if (this.#views.size > unpinnedViewsMax) this.#views.values().next().value?.pin();
    return view;
  }

  /** Safety: call it before any write of an entry is staged, so that a view shows none of them. */
  beforeWrites(writes: readonly StateWrite[]): void {
    if (this.#views.size === 0) return;
    for (const write of writes) {
      // After a split, the keys of the range can change in another partition.
      if (write.type === 'range' || write.type === 'restore') return this.pinAll();
      if (!('key' in write)) continue;
      const name = overlayKey(write.key);
      for (const view of this.#views) if (view.contains(name)) view.pin();
    }
  }

  /** Call it before the state is replaced or deleted. */
  pinAll(): void {
    for (const view of this.#views) view.pin();
  }
}

interface PinnedState {
  readonly view: OverlaidView;
  readonly index: number;
  readonly runs: readonly CountedRun[];
  readonly bytes: number;
}

/** What a pinned view takes besides its staged writes, and each of its counted runs. */
const viewOverheadBytes = 1024;
const runBytes = 128;

class DeferredView implements RangeView {
  readonly #state: ViewedState;
  readonly #options: RangeViewOptions;
  readonly #bounds: NameBounds;
  readonly #unpinned: Set<DeferredView>;
  #pinned: PinnedState | undefined;
  #isClosed = false;

  constructor(state: ViewedState, options: RangeViewOptions, unpinned: Set<DeferredView>) {
    this.#state = state;
    this.#options = options;
    this.#bounds = boundsOf(options.bounds);
    this.#unpinned = unpinned;
    unpinned.add(this);
    const amendments = options.amendments?.filter((write) => 'key' in write && this.contains(overlayKey(write.key)));
    if (amendments !== undefined && amendments.length > 0) this.pin(amendments);
  }

  get unchangedThrough(): number {
    return this.#pinned?.index ?? this.#state.appliedIndex();
  }

  get pinnedBytes(): number | undefined {
    return this.#pinned?.bytes;
  }

  contains(name: string): boolean {
    return name >= this.#bounds.from && name < this.#bounds.to;
  }

  pin(amendments: readonly StateWrite[] = []): void {
    this.#unpinned.delete(this);
    const { expiredBy, hashMax } = this.#options;
    const view = this.#state.pin(this.#bounds);
    if (amendments.length > 0) view.amend(amendments);
    const amended = amendments.flatMap((write) => ('key' in write ? overlayKey(write.key) : []));
    // The spans include the keys that a split has moved, until they are deleted.
    const runs = hashMax === undefined ? countedRuns(this.#state.spans(), this.#bounds, { expiredBy, amended }) : [];
    const bytes = viewOverheadBytes + view.stagedBytes() + runs.length * runBytes;
    this.#pinned = { view, index: this.#state.appliedIndex(), runs, bytes };
  }

  async values(wanted: Omit<ValueRange, 'expiredBy' | 'hashMax'>): Promise<ValuePage> {
    this.#checkOpen();
    const { expiredBy, hashMax } = this.#options;
    const range = { ...wanted, expiredBy, hashMax };
    if (this.#pinned === undefined) return this.#state.values(range);
    const { view, runs } = this.#pinned;
    if (range.countOnly === true) return countWithRuns(runs, range, (gap) => view.values(gap));
    const page = await view.values(range);
    if (range.markLeased !== true) return page;
    const leased = await view.leased(range.reverse ? page.values.toReversed() : page.values);
    return { ...page, values: page.values.map((one) => (leased.has(one) ? { ...one, leased: true } : one)) };
  }

  lookUp(key: Uint8Array): KeyValue | undefined {
    this.#checkOpen();
    const found = this.#pinned === undefined ? this.#state.lookUp(key) : this.#pinned.view.get(key);
    return found === undefined || isExpired(found.record, this.#options.expiredBy) ? undefined : found;
  }

  close(): void {
    this.#isClosed = true;
    this.#unpinned.delete(this);
    this.#pinned?.view.close();
  }

  /** Safety: a closed view no longer notices writes. */
  #checkOpen(): void {
    if (this.#isClosed) throw new Error('the view of the range is closed');
  }
}
