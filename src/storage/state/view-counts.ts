/**
 * Counts the keys of a pinned view. The group's spans (`counted-spans.ts`) follow later writes, so the view keeps their
 * sums as they were, and reads only the keys between them.
 */
import type { ValuePage, ValueRange } from '../../core/ports/storage.ts';
import type { CountedSpans } from './counted-spans.ts';
import { boundsOf } from './named-ranges.ts';
import { keyOfOverlay, type NameBounds } from './overlay.ts';

/** Adjacent spans whose number of keys is known. */
export interface CountedRun extends NameBounds {
  readonly keys: number;
}

/** `amended` are the keys that the view shows differently from the state. */
export function countedRuns(
  spans: CountedSpans,
  bounds: NameBounds,
  { expiredBy, amended }: { readonly expiredBy: number; readonly amended: readonly string[] },
): CountedRun[] {
  const outdated = new Set(amended.map((name) => spans.spanOf(name)));
  const runs: CountedRun[] = [];
  for (let at = spans.positionOf(bounds.from); ; at += 1) {
    const span = spans.all[at];
    if (span === undefined || span.to > bounds.to) return runs;
    if (span.from < bounds.from || !span.isExact || span.expiresAtMin <= expiredBy || outdated.has(span)) continue;
    const { from, to, keys } = span;
    const last = runs.at(-1);
    if (last?.to === from) runs[runs.length - 1] = { from: last.from, to, keys: last.keys + keys };
    else runs.push({ from, to, keys });
  }
}

/** Counts the start of an ascending range, reading about `range.limit` keys at most. */
export async function countWithRuns(
  runs: readonly CountedRun[],
  range: ValueRange,
  read: (gap: ValueRange) => Promise<ValuePage>,
): Promise<ValuePage> {
  const bounds = boundsOf(range);
  const within = runs.filter(({ from, to }) => from >= bounds.from && to <= bounds.to);
  let from = bounds.from;
  let counted = 0;
  let keysRead = 0;
  for (const run of [...within, { from: bounds.to, to: bounds.to, keys: 0 }]) {
    if (from < run.from) {
      const isLast = run.from === bounds.to;
      const to = isLast ? range.to : keyOfOverlay(run.from);
      const { values, moreAfter } = await read({ ...range, from: keyOfOverlay(from), to });
      counted += values.length;
      keysRead += values.length;
      const mayPause = !isLast && (keysRead >= range.limit || range.isLate?.() === true);
      const pausesAfter = moreAfter ?? (mayPause ? values.at(-1)?.key : undefined);
      if (pausesAfter !== undefined) return { values: [], expired: [], moreAfter: pausesAfter, counted };
    }
    counted += run.keys;
    from = run.to;
  }
  return { values: [], expired: [], moreAfter: undefined, counted };
}
