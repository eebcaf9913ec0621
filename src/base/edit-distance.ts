/**
 * The Levenshtein distance: the fewest characters to insert, delete or replace (Wagner and Fischer 1974). With `swaps`,
 * exchanging two adjacent characters also counts as one edit (the optimal string alignment distance).
 *
 * It is no library's, because the client suggests the names of options with it, and has no dependencies.
 */
export function editDistance(from: string, to: string, { swaps = false } = {}): number {
  let previous: number[] = [];
  let row = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let line = 1; line <= from.length; line += 1) {
    const next = [line];
    for (let column = 1; column <= to.length; column += 1) {
      const replaced = (row[column - 1] ?? 0) + (from[line - 1] === to[column - 1] ? 0 : 1);
      const canSwap = swaps && from[line - 1] === to[column - 2] && from[line - 2] === to[column - 1];
      const swapped = canSwap ? (previous[column - 2] ?? 0) + 1 : Infinity;
      next.push(Math.min(replaced, swapped, (row[column] ?? 0) + 1, (next[column - 1] ?? 0) + 1));
    }
    [previous, row] = [row, next];
  }
  return row[to.length] ?? 0;
}
