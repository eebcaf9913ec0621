/** Follows a key, and falls back to a stale value while the current one cannot be read. */
import { useEffect, useState } from 'preact/hooks';
import { ApiError } from '../api/http.ts';
import { keyParameter, readEntry, readStaleEntry, type Entry, type StaleRead } from '../api/keys.ts';
import { formatDuration } from '../format.ts';
import { ErrorNote, Note } from '../ui/parts.tsx';
import { useLive, type Live } from '../ui/use-live.tsx';
import type { Key } from './key.ts';

/** `data` is `null` while the key is absent. It is stale whenever there is an `error`. */
export interface LiveEntry extends Live<Entry | null> {
  /** Set if `data` comes from a stale read, because no other read has succeeded yet. */
  readonly staleRead?: StaleRead;
}

export function useEntry(key: Key): LiveEntry {
  const live = useLive(() => ({ watch: keyParameter('key', key), read: (signal) => readEntry(key, signal) }));
  const [staleRead, setStaleRead] = useState<StaleRead>();
  // A value that the page has read is kept instead, because a replica may have an older one.
  const needsFallback = live.data === undefined && isUnavailable(live.error);
  useEffect(() => {
    if (!needsFallback) return;
    // The page shows the error of the current read, and each of its retries repeats this one.
    readStaleEntry(key).then(setStaleRead, () => undefined);
  }, [live.error]);
  return live.data === undefined && staleRead ? { ...live, data: staleRead.entry, staleRead } : live;
}

/** Whether the node responded, but could not reach a leader or a quorum. */
export function isUnavailable(error: Error | undefined): boolean {
  return error instanceof ApiError && (error.problem?.status ?? 0) >= 500;
}

/** Marks a stale value, or shows the error if there is no value at all. */
export function EntryProblem({ live: { data, error, staleRead } }: { readonly live: LiveEntry }) {
  if (error === undefined || data === undefined) return <ErrorNote error={error} />;
  const age = staleRead?.stalenessMs;
  return (
    <Note tone="warn">
      <strong>Stale value.</strong> {staleRead ? 'This is the copy of one replica' : 'This is what the page last read'}
      {age !== undefined && (
        <span aria-live="off">, last known to be current about {formatDuration(Math.max(1000, age))} ago</span>
      )}
      . The current value cannot be read: {error.message}
    </Note>
  );
}
