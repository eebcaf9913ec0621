import { escapeField } from './escape.ts';

/** Escapes the cells and aligns them in columns. The first row is the heading. */
export function table(cells: readonly (readonly string[])[]): string[] {
  const rows = cells.map((row) => row.map(escapeField));
  return alignColumns(rows, '  ');
}

/** Pads each cell to the width of its column, without escaping it. */
export function alignColumns(rows: readonly (readonly string[])[], separator: string): string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)));
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join(separator)
      .trimEnd(),
  );
}
