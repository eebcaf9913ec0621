/**
 * Counts the keys of a range. It adds up the spans that lie within the range and have no expired key, and reads the
 * parts between them, which usually are its two ends. What it has read becomes new spans, so a repeated count reads
 * nothing.
 *
 * Safety: a step adds up its spans and asks its surveys in one turn, so it shows the state at one moment.
 */
import { isExpired, type ExpiringKey, type RecordHeader } from '../../core/kv/types.ts';
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { CountsBudget } from './counts-budget.ts';
import {
  isEmptySpan,
  needsDividing,
  spanWeightMax,
  weightOf,
  type CountedSpan,
  type CountedSpans,
} from './counted-spans.ts';
import type { HeaderScans } from './header-scans.ts';
import { KeySurvey, type SurveyedKeys, type SurveyRequest } from './key-survey.ts';
import { keyOfOverlay, type NameBounds } from './overlay.ts';
import { namesOf } from './named-ranges.ts';

export interface KeyCountsOptions {
  readonly spans: CountedSpans;
  readonly scans: HeaderScans;
  readonly budget: CountsBudget;
  /** Called when a span needs dividing. */
  readonly onCoarse: () => void;
}

/** A part of a step that must be read. */
interface CountGap extends NameBounds {
  /** The keys in the spans between the previous gap and this one. */
  readonly keysBefore: number;
}

/** One for each end of a range. */
const gapsPerStep = 2;
/** A step ends only before a span with more keys, so that a short range is counted at one moment. */
const shortRangeKeys = 128;

/** One state's counts. */
export class KeyCounts {
  readonly #options: KeyCountsOptions;
  readonly #surveys = new Set<KeySurvey>();

  constructor(options: KeyCountsOptions) {
    this.#options = options;
  }

  /** Counts the start of an ascending range. */
  async count(range: ValueRange): Promise<ValuePage> {
    const whole = namesOf(range);
    const { gaps, keysAfter, to } = this.#planStep(whole, range);
    const surveyed = await Promise.all(gaps.map((gap) => this.#surveyFor(gap, range).keys()));
    const expired: ExpiringKey[] = [];
    let counted = 0;
    const endingAt = (end: string): ValuePage => {
      const moreAfter = end < whole.to ? keyOfOverlay(end.slice(0, -1)) : undefined;
      return { values: [], expired, moreAfter, counted };
    };
    for (const [at, gap] of gaps.entries()) {
      const part = surveyed[at] as SurveyedKeys;
      counted += gap.keysBefore;
      for (const { name, header } of part.keys) {
        if (name < gap.from) continue;
        if (isExpired(header, range.expiredBy)) expired.push({ key: keyOfOverlay(name), ...header });
        else counted += 1;
      }
      if (part.to < gap.to) return endingAt(part.to);
    }
    counted += keysAfter;
    return endingAt(to);
  }

  /** Call for every put and delete. */
  write(name: string, before: RecordHeader | undefined, after: RecordHeader | undefined): void {
    if (this.#options.spans.write(name, before, after)) this.#options.onCoarse();
    if (this.#surveys.size > 0) for (const survey of this.#surveys) survey.write(name, after);
  }

  /** Reads the start of a range into new spans. `onCurrent` gets the keys as they are during its call. */
  survey(request: SurveyRequest, onCurrent?: (current: SurveyedKeys) => void): KeySurvey {
    const { spans, scans, budget, onCoarse } = this.#options;
    const survey = new KeySurvey(scans, request, (current) => {
      this.#surveys.delete(survey);
      if (current === undefined) return;
      if (budget.isEnabled) spans.replace(current, current.keys);
      onCurrent?.(current);
      const next = spans.all[spans.positionOf(current.to)];
      if (next !== undefined && needsDividing(next)) onCoarse();
    });
    this.#surveys.add(survey);
    return survey;
  }

  /** The step ends with the range, or at a bound that directly follows a key, because a cursor names that key. */
  #planStep(range: NameBounds, { expiredBy, limit }: ValueRange): { gaps: CountGap[]; keysAfter: number; to: string } {
    const { spans } = this.#options;
    const gaps: CountGap[] = [];
    let keys = 0;
    let gapFrom: string | undefined;
    let gapKeys = 0;
    for (let at = spans.positionOf(range.from); range.from < range.to; at += 1) {
      const span = spans.all[at];
      if (span === undefined || span.from >= range.to) break;
      const isKnown = isUsable(span, range, expiredBy);
      if (gapFrom === undefined) {
        if (isKnown) keys += span.keys;
        else gapFrom = span.from < range.from ? range.from : span.from;
        gapKeys = span.keys;
        continue;
      }
      // A gap that one survey cannot finish ends the step, and a survey after it would be wasted.
      const isLast = gaps.length + 1 === gapsPerStep || gapKeys > Math.max(limit, 2 * spanWeightMax);
      const mayEnd = span.from.endsWith('\0') && span.keys > Math.min(limit, shortRangeKeys);
      if (!isKnown || (isLast && !mayEnd)) {
        gapKeys += span.keys;
        continue;
      }
      gaps.push({ from: gapFrom, to: span.from, keysBefore: keys });
      if (isLast) return { gaps, keysAfter: 0, to: span.from };
      keys = span.keys;
      gapFrom = undefined;
    }
    if (gapFrom === undefined) return { gaps, keysAfter: keys, to: range.to };
    return { gaps: [...gaps, { from: gapFrom, to: range.to, keysBefore: keys }], keysAfter: 0, to: range.to };
  }

  #surveyFor(gap: NameBounds, range: ValueRange): KeySurvey {
    const { spans, budget } = this.#options;
    for (const survey of this.#surveys) {
      const { from, to, limit } = survey.request;
      // A survey with a lower limit would end this step early, and a short range would not be counted at one moment.
      if (from === gap.from && to === gap.to && limit >= range.limit) return survey;
    }
    return this.survey(this.#requestFor(gap, range), ({ from, to, keys }) => {
      // The next count of this range needs a span that starts with it.
      const own = keys.filter(({ name }) => name >= gap.from);
      if (from < gap.from) spans.replace({ from: gap.from, to }, own);
      budget.chargeCuts(spans, gap);
    });
  }

  #requestFor({ from, to }: NameBounds, { limit, isLate }: ValueRange): SurveyRequest {
    const span = this.#options.spans.spanOf(from);
    const isSmall = span.isExact && weightOf(span) <= spanWeightMax;
    const request = {
      from,
      to,
      limit: isSmall ? Math.max(limit, 2 * spanWeightMax) : limit,
      ...(isLate && { isLate }),
    };
    // A read of only the middle of a span leaves the number of keys on either side unknown.
    return isSmall && span.from < from && to < span.to ? { ...request, leadFrom: span.from } : request;
  }
}

function isUsable(span: CountedSpan, { from, to }: NameBounds, expiredBy: number): boolean {
  return isEmptySpan(span) || (span.isExact && span.from >= from && span.to <= to && span.expiresAtMin > expiredBy);
}
