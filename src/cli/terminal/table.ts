/**
 * Scripts split the rows of a table at spaces, as in `awk '{ print $3 }'`. So every cell is one word, except in the last
 * column, which may hold any text or none. Scripts also count from the end, so a released table gains no column.
 */
import { escapeField } from './escape.ts';

/** The space between two columns. */
export const gap = '  ';

/** Escapes the cells and aligns them in columns. The first row is the heading. */
export function table(cells: readonly (readonly string[])[], separator = gap): string[] {
  const [heading = []] = cells;
  const last = heading.length - 1;
  const rows = cells.map((row) =>
    heading.map((_, column) => (column === last ? escapeField : oneWord)(row[column] ?? '')),
  );
  const widths = heading.map((_, column) => rows.reduce((width, row) => Math.max(width, row[column]?.length ?? 0), 0));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join(separator)
      .trimEnd(),
  );
}

/** An empty text becomes `-`. Spaces are escaped like control characters, so that JSON stays valid. */
export function oneWord(text: string): string {
  const escapeSpace = (space: string): string => `\\u${space.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return text === '' ? '-' : escapeField(text).replaceAll(/\s/g, escapeSpace);
}
