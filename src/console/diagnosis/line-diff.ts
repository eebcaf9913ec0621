/** Compares lines with the greedy algorithm of Myers, "An O(ND) Difference Algorithm and Its Variations". */

export interface DiffRun {
  readonly type: 'same' | 'removed' | 'added';
  readonly lines: string[];
}

/** The last step of a path through both texts, with the number of lines of each that the path has passed. */
interface DiffStep {
  readonly type: DiffRun['type'];
  readonly before: number;
  readonly after: number;
  readonly previous?: DiffStep;
}

/** Bounds the time and memory of a comparison. Unrelated texts reach it after about 1,000 edits. */
const stepsMax = 500_000;

/** The fewest removals and additions that turn `before` into `after`. Undefined if the two differ too much. */
export function diffLines(before: readonly string[], after: readonly string[]): DiffRun[] | undefined {
  // The furthest path on each diagonal. All have the same number of edits, and the index counts their removals.
  let paths: DiffStep[] = [];
  for (let steps = 0; steps < stepsMax; steps += paths.length) {
    const longer: DiffStep[] = [];
    for (let removals = 0; removals <= paths.length; removals += 1) {
      let path = furthestEdit(paths[removals - 1], paths[removals]);
      while (path.before < before.length && before[path.before] === after[path.after]) {
        path = extend(path, 'same');
        steps += 1;
      }
      if (path.before === before.length && path.after === after.length) return runsOf(path, before, after);
      longer.push(path);
    }
    paths = longer;
  }
  return undefined;
}

function furthestEdit(byRemoval: DiffStep | undefined, byAddition: DiffStep | undefined): DiffStep {
  if (byAddition && byAddition.before > (byRemoval?.before ?? -1)) return extend(byAddition, 'added');
  return byRemoval ? extend(byRemoval, 'removed') : { type: 'same', before: 0, after: 0 };
}

function extend(previous: DiffStep, type: DiffRun['type']): DiffStep {
  const before = previous.before + (type === 'added' ? 0 : 1);
  const after = previous.after + (type === 'removed' ? 0 : 1);
  return { type, before, after, previous };
}

function runsOf(path: DiffStep, before: readonly string[], after: readonly string[]): DiffRun[] {
  const runs: DiffRun[] = [];
  for (let step = path; step.previous !== undefined; step = step.previous) {
    const line = step.type === 'added' ? after[step.after - 1] : before[step.before - 1];
    if (runs.at(-1)?.type !== step.type) runs.push({ type: step.type, lines: [] });
    runs.at(-1)?.lines.push(line ?? '');
  }
  return runs.map(({ type, lines }) => ({ type, lines: lines.toReversed() })).toReversed();
}
