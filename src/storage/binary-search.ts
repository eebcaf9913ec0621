/** The lowest integer in [low, high) that satisfies `holds`, or `high`. Once true, `holds` must stay true. */
export function lowest(low: number, high: number, holds: (value: number) => boolean): number {
  let [from, to] = [low, high];
  while (from < to) {
    const middle = Math.floor((from + to) / 2);
    if (holds(middle)) to = middle;
    else from = middle + 1;
  }
  return from;
}
