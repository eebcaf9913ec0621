/** Reads the changes to some keys from the replicas of this node. */
import type { ChangePoint, ChangesOutcome, EntryChanges } from '../../../cluster/replica/change-log.ts';
import type { Subscription } from '../../../cluster/replica/subscriptions.ts';
import type { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { ChangesResponse } from './changes-messages.ts';

/** Both methods return undefined if there is no local replica that can serve them. */
export interface LocalChanges {
  changes(partition: PartitionId, after: ChangePoint, bytesMax: number): ChangesOutcome | undefined;
  subscribe(partition: PartitionId, ranges: KeyRanges, afterIndex: number): Subscription | undefined;
}

/** The polls that an entry wakes read it one after another. This lets them share one decoded page. */
export function sharingPages(local: LocalChanges): LocalChanges {
  const pages = new Map<string, ChangesOutcome>();
  return {
    subscribe: (partition, ranges, afterIndex) => local.subscribe(partition, ranges, afterIndex),
    changes(partition, after, bytesMax) {
      const name = `${partition} ${after.generation} ${after.index} ${bytesMax}`;
      const page = pages.get(name) ?? local.changes(partition, after, bytesMax);
      if (page?.type !== 'changes' || page.entries.length === 0) return page;
      if (pages.size === 0) queueMicrotask(() => pages.clear());
      pages.set(name, page);
      return page;
    },
  };
}

/** Drops the changes outside `ranges`. */
export function within(ranges: KeyRanges, page: ChangesOutcome | undefined): ChangesResponse {
  if (page?.type !== 'changes') return page ?? { type: 'not_here' };
  const entries: EntryChanges[] = [];
  for (const entry of page.entries) {
    const ordinals: number[] = [];
    const changes = entry.changes.filter(({ key }, at) => {
      const isWatched = ranges.has(key);
      if (isWatched) ordinals.push(at);
      return isWatched;
    });
    if (changes.length === entry.changes.length) entries.push(entry);
    else if (changes.length > 0) entries.push({ ...entry, changes, ordinals });
  }
  const { locked, ...rest } = page;
  const isLocked = entries.length > 0 && ranges.bounds.some((keys) => locked?.overlaps(keys) === true);
  return isLocked ? { ...page, entries } : { ...rest, entries };
}

export function noChanges(through: ChangePoint): ChangesOutcome {
  return { type: 'changes', entries: [], through };
}
