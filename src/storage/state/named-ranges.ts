/** Ranges in terms of overlay keys. */
import type { ValueRecord } from '../../core/kv/types.ts';
import type { ValueRange } from '../../core/ports/storage.ts';
import { afterAllNames, type NameRange } from './key-index.ts';
import { keyOfOverlay, overlayKey, type NameBounds, type Overlay } from './overlay.ts';
import type { StagedValue } from './range-read.ts';

export function boundsOf({ from, to }: Pick<ValueRange, 'from' | 'to'>): NameBounds {
  return { from: overlayKey(from), to: to === undefined ? afterAllNames : overlayKey(to) };
}

export function namesOf(range: ValueRange): NameRange {
  const { from, to } = boundsOf(range);
  return { from, to, reverse: range.reverse };
}

/** Compares the names first, because under heavy writes the overlay is far larger than a page. */
export function stagedWithin(overlay: Overlay<ValueRecord> | undefined, { from, to }: NameBounds): StagedValue[] {
  const within: StagedValue[] = [];
  overlay?.forEach(({ record }, name) => {
    if (name >= from && name < to) within.push([keyOfOverlay(name), record]);
  });
  return within;
}
