/** Which tables LevelDB reads for a key or a range. */
import { lowest } from '../binary-search.ts';
import type { TableFile } from './table-file.ts';
import type { ScannedRange } from './table-index.ts';

/** Tables in key order that do not overlap: one table of level 0, or all tables of another level. */
export type SortedRun = readonly TableFile[];

/** The live tables by level. An update compares keys only to place the tables that changed. */
export class SortedRuns {
  /** Replaced, never modified, so a scan's verification can keep it across turns of the event loop. */
  all: readonly SortedRun[] = [];
  #levels: readonly SortedRun[] = [];

  /** `changed` are the tables that were added, deleted or moved to another level. */
  update(changed: ReadonlySet<TableFile>, isLive: (file: TableFile) => boolean): void {
    const levels = this.#levels.map((level) => level.filter((file) => !changed.has(file)));
    for (const file of [...changed].filter(isLive).sort(byKeys)) {
      const level = (levels[file.table.level] ??= []);
      const position = lowest(0, level.length, (at) => byKeys(level[at] as TableFile, file) > 0);
      level.splice(position, 0, file);
    }
    this.#levels = levels;
    this.all = levels.flatMap((level, number) => (number === 0 ? level.map((file) => [file]) : [level]));
  }
}

/** The position of the first table that does not end before `key`. */
export function firstReaching(run: SortedRun, key: Buffer): number {
  return lowest(0, run.length, (at) => (run[at] as TableFile).table.largest.compare(key) >= 0);
}

/** The tables in the range, and those with the first record past it. An iterator seeks in every table of level 0. */
export function scannedTables(run: SortedRun, { from, to, reverse }: ScannedRange): SortedRun {
  if (run[0]?.table.level === 0) return run;
  const first = firstReaching(run, from);
  const last = lowest(first, run.length, (at) => (run[at] as TableFile).table.largest.compare(to) > 0);
  const needsPrevious = reverse && first > 0 && (run[first]?.table.smallest.compare(from) ?? 0) >= 0;
  return run.slice(needsPrevious ? first - 1 : first, last + 1);
}

export function overlaps({ table }: TableFile, { from, to }: ScannedRange): boolean {
  return table.smallest.compare(to) <= 0 && table.largest.compare(from) >= 0;
}

/** Versions of one key can span tables, which then start with the same key. */
function byKeys({ table: one }: TableFile, { table: other }: TableFile): number {
  return one.smallest.compare(other.smallest) || one.largest.compare(other.largest);
}
