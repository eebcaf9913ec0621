/** The inputs above a listing. They keep their state in the URL. */
import { useId, useLayoutEffect, useState } from 'preact/hooks';
import type { ListQuery } from '../api/keys.ts';
import { folderHref, parseRoute } from '../route.ts';
import { folderOf, joinKey, keyAfter, keyLabel, keyText, type Key } from './key.ts';

export interface FolderQuery extends ListQuery {
  /** Shows JSON objects with a column for each field. */
  readonly table: boolean;
}

const typingPauseMs = 250;

export function Filter({ prefix, delimiter, flat, table }: Omit<FolderQuery, 'cursor'>) {
  const folder = folderOf(prefix, delimiter);
  const applied = keyText(keyAfter(prefix, folder)) ?? '';
  // The typed text, until the URL reflects it. A typed delimiter then moves its folder to the breadcrumbs.
  const [typed, setTyped] = useState<{ readonly folder: Key; readonly text: string }>();
  const wanted = typed && joinKey(typed.folder, typed.text);
  // A deferred effect could run after the next keystroke, and would discard it.
  useLayoutEffect(() => {
    if (wanted === undefined) return undefined;
    // The URL is ahead of `prefix` until the browser reports its change.
    const route = parseRoute(location.hash);
    if (route.view !== 'keys') return undefined;
    if (wanted === prefix && wanted === route.prefix) return setTyped(undefined);
    const timer = setTimeout(() => location.replace(folderHref(wanted, { delimiter, flat, table })), typingPauseMs);
    return () => clearTimeout(timer);
  }, [wanted, prefix, delimiter]);
  return (
    <input
      type="search"
      class="filter"
      aria-label="Filter by prefix"
      placeholder="Filter by prefix"
      spellcheck={false}
      autocapitalize="off"
      value={typed?.text ?? applied}
      onInput={({ currentTarget }) => setTyped({ folder: typed?.folder ?? folder, text: currentTarget.value })}
      onBlur={() => {
        // A pending filter must not redirect the view that the user goes to next.
        if (wanted !== undefined) location.replace(folderHref(wanted, { delimiter, flat, table }));
        setTyped(undefined);
      }}
    />
  );
}

/** The URL may name any other. */
const commonDelimiters = ['/', ':', '.', '-', '_', '|', '#', '!'] as Key[];

export function DelimiterChoice({ prefix, delimiter, flat, table }: Omit<FolderQuery, 'cursor'>) {
  const id = useId();
  return (
    <span class="delimiter">
      <label for={id}>Delimiter</label>
      <select
        id={id}
        value={delimiter}
        onChange={({ currentTarget }) =>
          location.replace(folderHref(prefix, { delimiter: currentTarget.value as Key, flat, table }))
        }
      >
        {[...new Set([...commonDelimiters, delimiter])].map((one) => (
          <option key={one} value={one}>
            {keyLabel(one)}
          </option>
        ))}
      </select>
    </span>
  );
}
