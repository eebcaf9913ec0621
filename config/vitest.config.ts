import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import StuckReporter from './stuck-reporter.ts';
import SummaryReporter from './summary-reporter.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Paths below `test/` without `.test.ts`. The patterns below put each of them into exactly one project. */
const files = readdirSync(`${root}/test`, { recursive: true, encoding: 'utf8' }).flatMap(
  (path) => /^.*(?=\.test\.ts$)/.exec(path) ?? [],
);

/** `npm run test:faults` runs these, and `npm test` runs all others. */
const long = [
  /^process\/(?!(smoke|takeover|minority)$)/,
  /^release\/(install|rolling-upgrade.*)$/,
  /^(lint$|seeded-)/,
  /^cli\/(installed|launcher)$/,
  /^testing\/sim\/(simulation|checkers\/raft-checker-walk|world\/disk)$/,
  /^storage\/(damage|damage-campaign|leveldb-log-damage|power-cut)$/,
  /^(server\/node\/move-kills|core\/raft\/random-faults|server\/recovery\/unquarantine|cluster\/placement\/planner-scale)$/,
];

/** These starve next to another file, so they run last and one at a time. */
const serial =
  /^(process\/(bank|client-load|crash|bad-input|move-kills|overload|lease-faults|host-loss)|cluster\/placement\/planner-scale)$/;

/**
 * These leave child processes, environment variables or patched modules behind, so each gets a process of its own. The
 * others share workers, which saves half a second of module loading per file.
 */
const isolated =
  /^([^/]+|(base|cli|config|process|release)\/[^/]+|testing\/(history\/cli|sim\/(simulation|short-run))|storage\/install)$/;

/** In a shared worker, a repeating timer that an earlier file left running would move onto the fake clock. */
function usesFakeTimers(file: string): boolean {
  return readFileSync(`${root}/test/${file}.test.ts`, 'utf8').includes('useFakeTimers');
}

const modes = {
  isolated: {},
  shared: { isolate: false },
  // Vitest starts a project with one worker after all others.
  serial: { maxWorkers: 1 },
};

function projectOf(file: string): string {
  const suite = long.some((pattern) => pattern.test(file)) ? 'faults' : 'short';
  if (serial.test(file)) return `${suite}-serial`;
  return `${suite}-${isolated.test(file) || usesFakeTimers(file) ? 'isolated' : 'shared'}`;
}

function projectsOf(suite: string): TestProjectInlineConfiguration[] {
  return Object.entries(modes).flatMap(([mode, options]) => {
    const name = `${suite}-${mode}`;
    const include = files.filter((file) => projectOf(file) === name).map((file) => `test/${file}.test.ts`);
    return include.length === 0 ? [] : { extends: true, test: { name, include, ...options } };
  });
}

/** Files that wait for other processes start first, and the quick ones fill the remaining time. */
class Sequencer extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project }: TestSpecification): number => (project.name.endsWith('isolated') ? 0 : 1);
    return (await super.sort(specifications)).toSorted((one, other) => rank(one) - rank(other));
  }
}

/** Serves `<path>?patched=<base64url>` as that module with the given text. `test/seeded/story.ts` uses it. */
const patchedModules: Plugin = {
  name: 'patched-modules',
  enforce: 'pre',
  load(id) {
    const text = /\?patched=([\w-]+)/.exec(id)?.[1];
    return text === undefined ? undefined : Buffer.from(text, 'base64url').toString();
  },
};

export default defineConfig({
  root,
  plugins: [patchedModules],
  test: {
    // These catch hangs. They do not judge speed, which varies threefold between machines.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
    pool: 'forks',
    maxWorkers: 2,
    sequence: { sequencer: Sequencer },
    reporters: ['default', new StuckReporter(), new SummaryReporter()],
    projects: ['short', 'faults'].flatMap(projectsOf),
  },
});
