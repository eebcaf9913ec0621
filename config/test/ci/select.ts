/**
 * Chooses the long tests of a CI run. Imports cannot tell which tests a change affects, because most long tests reach the
 * whole node. So a run has the core, and fills a budget with the changed tests, the tests of the changed folders, and
 * the next part of a rotation through all tests outside the core.
 */
import { posix } from 'node:path';

/** For all files outside the core, in the seconds of `durations.json`. */
export const budgetSeconds = 480;
/** A large change cannot take this part from the rotation. */
export const rotationSecondsMin = budgetSeconds / 3;

/** Folders whose tests are not in a folder of the same name. */
const testedIn: Readonly<Record<string, string>> = {
  docs: 'test/process/manual',
  'README.md': 'test/process/manual',
  'config/deploy': 'test/deploy',
  'config/build': 'test/release',
  'config/client-package': 'test/release',
  'src/server/http': 'test/process/http',
  'src/server/node': 'test/process/node',
  'src/server/recovery': 'test/process/recovery',
  // Simulated nodes run these.
  'src/core': 'test/server/node',
  'src/server/service': 'test/server/node',
};

export interface Suite {
  /** The duration of each long test file, by its path in the repository. */
  readonly seconds: ReadonlyMap<string, number>;
  /** The files that always run, each with what it protects. */
  readonly core: ReadonlyMap<string, string>;
}

export interface Change {
  readonly paths: readonly string[];
  /** Consecutive turns run consecutive parts of the rotation. */
  readonly turn: number;
}

/** Returns the chosen files, each with the reason. */
export function select({ seconds, core }: Suite, { paths, turn }: Change): Map<string, string> {
  const chosen = new Map<string, string>();
  for (const [file, topic] of core) if (seconds.has(file)) chosen.set(file, `core: ${topic}`);
  const rest = new Map([...seconds].filter(([file]) => !core.has(file)));

  let spentSeconds = 0;
  for (const [file, reason] of relatedTests(rest, paths)) {
    const duration = rest.get(file) ?? 0;
    if (spentSeconds + duration > budgetSeconds - rotationSecondsMin) continue;
    chosen.set(file, reason);
    spentSeconds += duration;
  }
  for (const file of rotation(rest, { turn, lengthSeconds: budgetSeconds - spentSeconds })) {
    if (!chosen.has(file)) chosen.set(file, 'rotation');
  }
  return chosen;
}

/** The changed tests come first, and then those of the changed folders. In both, quick files come before slow ones. */
function relatedTests(seconds: Suite['seconds'], paths: readonly string[]): Map<string, string> {
  const files = [...seconds].toSorted(([, one], [, other]) => one - other).map(([file]) => file);
  const related = new Map(files.filter((file) => paths.includes(file)).map((file) => [file, 'changed']));
  const causes = paths
    .filter((path) => !path.endsWith('.test.ts'))
    .flatMap((path) => testFolders(path, files).map((folder) => ({ folder, path })));
  for (const file of files) {
    const cause = causes.find(({ folder }) => isWithin(file, folder));
    if (cause !== undefined && !related.has(file)) related.set(file, `tests the folder of ${cause.path}`);
  }
  return related;
}

/** `test/` and `test/process/` mirror `src/` and the tools. A folder without long tests counts as part of its parent. */
function testFolders(path: string, files: readonly string[]): string[] {
  const listed = Object.entries(testedIn).flatMap(([source, tests]) => (isWithin(path, source) ? [tests] : []));
  const below = /^(?:src|test\/tools|test\/process|test)\/(.+)/.exec(path)?.[1];
  if (below === undefined) return listed;
  const mirrors = ['test', 'test/process'].flatMap((root) => {
    for (let folder = posix.dirname(below); folder !== '.'; folder = posix.dirname(folder)) {
      if (files.some((file) => isWithin(file, `${root}/${folder}`))) return [`${root}/${folder}`];
    }
    return [];
  });
  return [...listed, ...mirrors];
}

/**
 * Lays the files end to end on a ring, and returns those that begin within one stretch of it. Each turn's stretch starts
 * `rotationSecondsMin` later and is at least that long, so no file is passed over, however slow it is. The last file may
 * end after the stretch.
 */
function rotation(
  seconds: Suite['seconds'],
  { turn, lengthSeconds }: { readonly turn: number; readonly lengthSeconds: number },
): string[] {
  const ringSeconds = seconds.values().reduce((sum, duration) => sum + duration, 0);
  const start = (turn * rotationSecondsMin) % ringSeconds;
  const files: string[] = [];
  let offset = 0;
  for (const [file, duration] of seconds) {
    if ((offset - start + ringSeconds) % ringSeconds < lengthSeconds) files.push(file);
    offset += duration;
  }
  return files;
}

function isWithin(path: string, folder: string): boolean {
  return `${path}/`.startsWith(`${folder}/`);
}
