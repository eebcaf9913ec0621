/** Reads the start of each listed value after the listing is shown, so that large values never delay a folder. */
import { useEffect, useState } from 'preact/hooks';
import { readEntries, type Entry, type Listing } from '../api/keys.ts';
import type { Key } from './key.ts';
import { cellsOf, type Cell } from './records.ts';
import { valueText } from './value.ts';

export interface Preview {
  readonly etag: string;
  /** Undefined for a binary value. */
  readonly text: string | undefined;
  readonly bytes: number;
  /** Only for a JSON object in a table. */
  readonly cells: ReadonlyMap<string, Cell> | undefined;
}

const charactersMax = 120;

/** Reads only the values that have changed. A value beyond the batch's read limit gets no preview. */
export function usePreviews(listing: Listing | undefined, isTable: boolean): ReadonlyMap<Key, Preview> {
  const [previews, setPreviews] = useState<ReadonlyMap<Key, Preview>>(new Map());
  useEffect(() => {
    const rows = listing?.rows ?? [];
    const keys = rows
      .filter(({ key, version }) => version && previews.get(key)?.etag !== version.etag)
      .map(({ key }) => key);
    if (keys.length === 0) return undefined;
    const reading = new AbortController();
    const show = async (): Promise<void> => {
      const entries = await readEntries(keys, reading.signal);
      const next = new Map([...previews].filter(([key]) => rows.some((row) => row.key === key)));
      for (const [index, key] of keys.entries()) {
        const entry = entries[index];
        if (!entry || entry instanceof Error) next.delete(key);
        else next.set(key, previewOf(entry, isTable));
      }
      setPreviews(next);
    };
    // The listing reports failures. The next one tries again.
    show().catch(() => undefined);
    return () => reading.abort();
  }, [listing]);
  return previews;
}

function previewOf({ etag, bytes }: Entry, isTable: boolean): Preview {
  const text = valueText(bytes);
  const cells = isTable && text !== undefined ? cellsOf(text) : undefined;
  return { etag, text: text?.slice(0, charactersMax), bytes: bytes.length, cells };
}
