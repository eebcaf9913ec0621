/** Lists the keys of the jobs in one state, a page at a time. */
import { invalidArgument } from '../../../client/flotilla-error.ts';
import type { QueueKeys } from './layout.ts';
import { nowOf, type QueueKeyRange, type QueueStore, type StoredEntry } from './port.ts';
import type { JobState } from './records.ts';

/** Ranges that are merged by the part of each key after its range's prefix. */
export type Section = readonly QueueKeyRange[];

export interface ListRequest {
  readonly state: JobState;
  readonly limit: number;
  readonly cursor: string | undefined;
}

/** The waiting jobs have two sections: those that are due, oldest first, and those that are blocked. */
export function sectionsOf(keys: QueueKeys, state: JobState, nowMs: number): Section[] {
  const byDueTime = (bound: 'start' | 'end'): Section =>
    keys.shards.map((shard) => ({ prefix: shard.prefix('waiting'), [bound]: shard.dueAt(nowMs + 1) }));
  switch (state) {
    case 'waiting':
      return [byDueTime('end'), [{ prefix: keys.prefix('blocked') }]];
    case 'delayed':
      return [byDueTime('start')];
    case 'active':
    case 'dead':
      return [[{ prefix: keys.prefix(state) }]];
    case 'completed':
      return [[{ prefix: keys.prefix('results') }]];
  }
}

/** A cursor is the number of a section and a position in it. Whatever it says, it selects only keys of that section. */
export async function listEntries(
  store: QueueStore,
  keys: QueueKeys,
  { state, limit, cursor = '0' }: ListRequest,
): Promise<{ entries: StoredEntry[]; cursor: string | undefined }> {
  const sections = sectionsOf(keys, state, nowOf(store));
  const first = /^\d/.test(cursor) ? Number(cursor.charAt(0)) : Infinity;
  if (first >= sections.length) throw invalidArgument("Invalid cursor. Pass the previous page's cursor unchanged.");
  const entries: StoredEntry[] = [];
  for (let at = first; at < sections.length; at += 1) {
    const position = at === first ? cursor.slice(1) : '';
    const items = await readSection(store, sections[at] as Section, position, limit - entries.length);
    entries.push(...items.map(({ entry }) => entry));
    if (entries.length === limit) return { entries, cursor: `${at}${items.at(-1)?.position ?? ''}` };
  }
  return { entries, cursor: undefined };
}

async function readSection(
  store: QueueStore,
  section: Section,
  position: string,
  limit: number,
): Promise<{ entry: StoredEntry; position: string }[]> {
  const pages = section.map(async (range) => {
    const entries = await store.entries({ ...range, after: range.prefix + position, limit });
    return entries.map((entry) => ({ entry, position: entry.keyText.slice(range.prefix.length) }));
  });
  const items = (await Promise.all(pages)).flat();
  return items.sort((one, other) => (one.position < other.position ? -1 : 1)).slice(0, limit);
}
