/** Fits tables to the width of a terminal. Output for a pipe has an infinite width, and is never changed. */
import { table } from './table.ts';

type Rows = readonly (readonly string[])[];

/** Most characters that take two columns: East Asian scripts, their full-width forms, and emoji. */
const wide =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/u;

export function outputWidth(): number {
  // Some terminals report a size of 0.
  return process.stdout.isTTY ? process.stdout.columns || 80 : Infinity;
}

export function fits(lines: readonly string[], width: number): boolean {
  return width === Infinity || lines.every((line) => columnsOf(line) <= width);
}

/** A table without as many of the `optional` columns, first to last, as it takes to fit. It may still be too wide. */
export function narrowed(rows: Rows, [next, ...later]: readonly string[], width: number): string[] {
  const lines = table(rows);
  if (next === undefined || fits(lines, width)) return lines;
  const without = rows.map((row) => row.filter((_, column) => rows[0]?.[column] !== next));
  return narrowed(without, later, width);
}

/** Replaces the end of a text that is too wide with an ellipsis. */
export function clipped(text: string, width: number): string {
  if (fits([text], width)) return text;
  let kept = '';
  let columns = 0;
  for (const character of text) {
    columns += columnsOf(character);
    if (columns >= width) break;
    kept += character;
  }
  return `${kept}…`;
}

function columnsOf(text: string): number {
  let columns = 0;
  for (const character of text) columns += wide.test(character) ? 2 : 1;
  return columns;
}
