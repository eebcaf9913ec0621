/** Fits tables to the width of a terminal. Output for a pipe has an infinite width, and is never changed. */
import { escapeField } from './escape.ts';
import { clipped, columnsOf, shortened } from './shortening.ts';
import { gap, oneWord, table } from './table.ts';

type Rows = readonly (readonly string[])[];

export interface TableFit {
  readonly width: number;
  /** The heading of the column of callers, which may be the last. */
  readonly callers: string;
  /** The headings of the columns that a narrow terminal loses, first to last. */
  readonly optional: readonly string[];
}

/** Callers and names are shortened to this width before a column is omitted. */
const textWidthMin = 24;
/** A caller starts with its token and address, which say more than the end of its client's name. */
const callerStartShare = 2 / 3;

export function outputWidth(): number {
  // Some terminals report a size of 0.
  return process.stdout.isTTY ? process.stdout.columns || 80 : Infinity;
}

export function fits(lines: readonly string[], width: number): boolean {
  return width === Infinity || widest(lines) <= width;
}

export function widest(texts: readonly string[]): number {
  return texts.reduce((width, text) => Math.max(width, columnsOf(text)), 0);
}

/** Shortens the callers, then the names in the last column, and omits columns if that is not enough. */
export function fittedTable(rows: Rows, fit: TableFit): string[] {
  const { width } = fit;
  return table(width === Infinity ? rows : fittedRows(rows, fit)).map((line) => clipped(line, width));
}

function fittedRows(rows: Rows, fit: TableFit): Rows {
  const [heading = []] = rows;
  const last = heading.length - 1;
  const callerColumn = heading.indexOf(fit.callers);
  // Escapes take space, so they come first. The table leaves escaped text as it is.
  const names = rows.map((row) => escapeField(row[last] ?? ''));
  const callers = rows.map((row) => (callerColumn === last ? '' : oneWord(row[callerColumn] ?? '')));
  const withCallers = (callerWidth: number): Rows => {
    const cells = shortened(callers, callerWidth, callerStartShare);
    return rows.map((row, at) => row.with(callerColumn, cells[at] as string));
  };

  const callerWidthMin = Math.min(widest(callers), textWidthMin);
  const spare = fit.width - lastColumnStart(withCallers(callerWidthMin));
  const [next, ...optional] = fit.optional;
  if (next !== undefined && spare < Math.min(widest(names), textWidthMin)) {
    const without = rows.map((row) => row.filter((_, column) => heading[column] !== next));
    return fittedRows(without, { ...fit, optional });
  }
  // Callers get what the names leave. Where even the minimum is too wide, they share the width equally.
  const both = callerWidthMin + spare;
  const others = withCallers(Math.max(both - widest(names), Math.min(callerWidthMin, Math.floor(both / 2)), 1));
  const nameWidth = Math.max(fit.width - lastColumnStart(others), 1);
  const cells = shortened(names, nameWidth, callerColumn === last ? callerStartShare : undefined);
  return others.map((row, at) => row.with(last, cells[at] as string));
}

/** A table pads its cells by their length, so wide characters move the last column of their row further right. */
function lastColumnStart(rows: Rows): number {
  const words = rows.map((row) => row.slice(0, -1).map(oneWord));
  const lengths = (words[0] ?? []).map((_, column) => Math.max(...words.map((row) => row[column]?.length ?? 0)));
  const padded = lengths.reduce((sum, length) => sum + length + gap.length, 0);
  return padded + Math.max(...words.map((row) => columnsOf(row.join('')) - row.join('').length));
}
