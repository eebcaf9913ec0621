/** Computes how many replicas each node should hold. */

interface Sharing {
  /** Each is greater than 0. */
  readonly weights: readonly number[];
  readonly total: number;
  /** The limit per node: one replica of each partition. */
  readonly each: number;
}

/** Divides `total` by weight into fractional quotas. Any excess over `each` is redistributed among the other nodes. */
export function quotasOf({ weights, total, each }: Sharing): readonly number[] {
  const full = new Set<number>();
  for (;;) {
    const open = weights.filter((_, i) => !full.has(i)).reduce((sum, weight) => sum + weight, 0);
    const rest = total - full.size * each;
    const quotas = weights.map((weight, i) => (full.has(i) ? each : (rest * weight) / open));
    const tooMuch = [...quotas.keys()].filter((i) => !full.has(i) && (quotas[i] as number) > each);
    if (tooMuch.length === 0) return quotas;
    for (const i of tooMuch) full.add(i);
  }
}
