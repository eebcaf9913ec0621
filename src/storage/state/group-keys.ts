/** What memory holds about all keys of one state, its cached headers and its counts, and the passes that fill both. */
import type { RecordHeader } from '../../core/kv/types.ts';
import { CountedSpans, needsDividing, unitsOf } from './counted-spans.ts';
import type { CountsBudget } from './counts-budget.ts';
import { HeaderScans, type ScannedState } from './header-scans.ts';
import { KeyCounts } from './key-counts.ts';
import { afterAllNames } from './key-index.ts';
import { keyOfOverlay } from './overlay.ts';

/** Awaited before each page of a background pass. Resolves with the keys that the page may have, or 0 to stop. */
export type NextPage = () => Promise<number>;

/** Decides when the background passes run. */
export interface KeyUpkeep {
  /** The keys that writes have created, in all groups. A large value counts as several. */
  insertedKeys: number;
  requestDividing(keys: GroupKeys): void;
}

export interface GroupKeysOptions extends ScannedState {
  readonly isEmpty: boolean;
  readonly budget: CountsBudget;
  readonly upkeep: KeyUpkeep;
}

export class GroupKeys {
  readonly spans: CountedSpans;
  readonly scans: HeaderScans;
  readonly counts: KeyCounts;
  readonly #options: GroupKeysOptions;
  #closed = false;

  constructor(options: GroupKeysOptions) {
    const { isEmpty, budget, upkeep, headers } = options;
    this.#options = options;
    // Without cached headers, keeping a span would cost each write a second lookup.
    this.spans = new CountedSpans(isEmpty && budget.isEnabled && headers.isEnabled);
    this.scans = new HeaderScans(options, this.spans);
    const onCoarse = (): void => upkeep.requestDividing(this);
    this.counts = new KeyCounts({ spans: this.spans, scans: this.scans, budget, onCoarse });
  }

  /** Whether `write` uses the previous header of this key. */
  needsPrevious(name: string): boolean {
    return this.spans.spanOf(name).keys < Infinity || this.scans.isOpen;
  }

  /** Call for every put and delete. */
  write(name: string, before: RecordHeader | undefined, after: RecordHeader | undefined): void {
    if (before === undefined) this.#options.upkeep.insertedKeys += 1 + unitsOf(after);
    this.scans.write(name, before);
    this.counts.write(name, before, after);
  }

  /** Reads all keys into the header cache and into spans, as far as the cache has space. */
  async warm(nextPage: NextPage): Promise<void> {
    const { headers, cacheGroup } = this.#options;
    for (let from = ''; from < afterAllNames;) {
      const limit = await nextPage();
      if (limit === 0 || this.#closed) return;
      let isLearnt = false as boolean;
      const survey = this.counts.survey({ from, to: afterAllNames, limit, isBulk: true }, ({ keys }) => {
        if (this.#closed) return;
        isLearnt = keys.every(({ name, header }) => headers.learn(cacheGroup, keyOfOverlay(name), header));
      });
      from = (await survey.keys()).to;
      if (!isLearnt) return;
    }
    headers.markComplete(cacheGroup);
  }

  /** Divides the spans that writes have enlarged. If it is stopped, it asks for another pass. */
  async divide(nextPage: NextPage): Promise<void> {
    for (let at = 0; at < this.spans.all.length;) {
      const span = this.spans.all[at];
      if (span === undefined || !needsDividing(span)) {
        at += 1;
        continue;
      }
      const limit = await nextPage();
      if (this.#closed) return;
      if (limit === 0) return this.#options.upkeep.requestDividing(this);
      const { to } = await this.counts.survey({ from: span.from, to: span.to, limit, isBulk: true }).keys();
      at = this.spans.positionOf(to);
    }
  }

  /** Call when the state is replaced. */
  close(): void {
    this.#closed = true;
    this.scans.close();
    this.#options.budget.release(this.spans);
  }
}
