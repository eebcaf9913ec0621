/**
 * Returns the saved result of a comparison with the rows of a later run, in the given `order`. Each row is replaced for
 * all targets, so its ratios still come from one run. `reruns` records where the replaced rows were measured.
 */
export function withRerun(saved, { runs, medians, ...about }, order) {
  const rows = medians.map(({ row }) => row);
  const isKept = (row) => !rows.includes(row);
  const merge = (old, added) =>
    [...old.filter(({ row }) => isKept(row)), ...added].sort(
      (one, other) => order.indexOf(one.row) - order.indexOf(other.row),
    );
  const earlier = (saved.reruns ?? []).filter((rerun) => rerun.rows.some(isKept));
  return {
    ...saved,
    runs: merge(saved.runs, runs),
    medians: merge(saved.medians, medians),
    // It judged the replaced rows.
    summary: undefined,
    reruns: [...earlier, { ...about, rows }],
  };
}
