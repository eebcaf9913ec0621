import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { basename, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import { nodeFlags } from '../src/testing/node-process.ts';
import LogReporter from './test/log-reporter.ts';
import SeedReporter from './test/seed-reporter.ts';
import StuckReporter from './test/stuck-reporter.ts';
import SummaryReporter from './test/summary-reporter.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Paths below `test/`, with forward slashes on every system. */
const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => path.replaceAll(sep, '/'));

/** The options of each suffix in `NAME.SUFFIX.test.ts`. `npm test` runs the files without one. */
const suffixOptions = {
  long: {},
  // These starve next to another file. Vitest starts a project with one worker after all others.
  'long-serial': { maxWorkers: 1 },
  // These do not depend on real time. CI gives them a low priority, and so at times only a few percent of a core.
  'long-simulated': { testTimeout: 3_600_000, hookTimeout: 3_600_000 },
  // Only `npm run test:soak` runs these.
  soak: {},
};

/**
 * Tests in these folders leave child processes or changed modules behind, so each file gets a process of its own. The
 * others share workers, which saves loading and compiling the sources again, and must undo what they change in their
 * process.
 */
const isolatedFolders = ['embedded', 'process', 'release'];

function projectOf(file: string): string {
  const [, ...suffixes] = basename(file, '.test.ts').split('.');
  const suffix = suffixes.join('.');
  if (suffix !== '' && !(suffix in suffixOptions))
    throw new Error(`test/${file}: the suffix must be one of ${Object.keys(suffixOptions).join(', ')}`);
  const isIsolated = isolatedFolders.some((folder) => file.startsWith(`${folder}/`)) || needsOwnProcess(file);
  return `${suffix || 'short'}-${isIsolated ? 'isolated' : 'shared'}`;
}

/**
 * In a shared worker, a repeating timer that an earlier file left running would move onto a fake clock, and a mock would
 * miss the modules that an earlier file loaded. A file that imports other test files would find them loaded already.
 */
function needsOwnProcess(file: string): boolean {
  const text = readFileSync(join(root, 'test', file), 'utf8');
  const replacesTimers = /useFakeTimers|stubGlobal\('setTimeout'|spyOn\(globalThis/.test(text);
  const replacesModules = /vi\.(mock|doMock)\(|importWithBug|testWithBugs/.test(text);
  return replacesTimers || replacesModules || /import\(.*\.test\.ts/.test(text);
}

/**
 * The shared workers of the long suite let Node.js load the sources and the tools. They then run a fifth
 * faster than in Vitest's form, in which every use of an import calls a getter.
 */
const rootPattern = root.replaceAll(sep, '/').replaceAll(/\W/g, '\\$&');
const nativeSources = {
  server: { deps: { external: [new RegExp(`${rootPattern}(src/(?!console/)|test/tools/).*\\.ts$`)] } },
};

/** Short files seldom run the same code for long, so V8 spends more time on inlining than it saves. */
const short = { execArgv: ['--no-turbo-inlining'] };

const projects = Object.entries({ short, ...suffixOptions }).flatMap(([suite, options]) => [
  ...project(`${suite}-isolated`, options),
  ...project(`${suite}-shared`, {
    ...options,
    isolate: false,
    ...(suite in suffixOptions && nativeSources),
  }),
]);

function project(name: string, options: TestProjectInlineConfiguration['test']): TestProjectInlineConfiguration[] {
  const include = files.filter((file) => projectOf(file) === name).map((file) => `test/${file}`);
  return include.length === 0 ? [] : [{ extends: true, test: { name, include, ...options } }];
}

/** Files that wait for other processes start first, and the quick ones fill the remaining time. */
class Sequencer extends BaseSequencer {
  override async sort(specifications: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project }: TestSpecification): number => (project.name.endsWith('shared') ? 1 : 0);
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
  resolve: {
    alias: [{ find: /^.*\/real-timers\.ts$/, replacement: join(root, 'test/client/support/global-timers.ts') }],
  },
  test: {
    // These catch hangs. They do not judge speed, which varies threefold between machines.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000 } },
    setupFiles: ['test/setup.ts'],
    // A test that runs Vitest itself must not add to the log of this run.
    env: { TEST_LOG: '' },
    pool: 'forks',
    // Workers run whole nodes too, and collect garbage less often with a node's flags.
    execArgv: nodeFlags,
    // Otherwise each project transforms the sources again. The key includes a module's id, which holds any patch.
    // The cache is in `node_modules`, and `npx vitest --clearCache` empties it.
    fsModuleCache: true,
    // A shared server decides once whether Node.js loads a source, so a worker could get two copies of a module.
    sharedViteServer: false,
    // Builds, also those of releases, run as they are. Transformed, they would load and run more slowly.
    server: { deps: { external: [/\/dist\/.*\.js$/] } },
    // Many files start a cluster, which keeps a second core busy. Others wait, so two workers would not fill two cores.
    maxWorkers: Math.max(3, Math.floor(availableParallelism() / 2)),
    sequence: { sequencer: Sequencer },
    reporters: ['default', new StuckReporter(), new SeedReporter(), new LogReporter(), new SummaryReporter()],
    projects,
  },
});
