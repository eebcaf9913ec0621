import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import { nodeFlags } from '../src/testing/node-process.ts';
import SeedReporter from './test/seed-reporter.ts';
import StuckReporter from './test/stuck-reporter.ts';
import SummaryReporter from './test/summary-reporter.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Paths below `test/` without `.test.ts`. The patterns below put each of them into exactly one project. */
const files = readdirSync(`${root}/test`, { recursive: true, encoding: 'utf8' }).flatMap(
  (path) => /^.*(?=\.test\.ts$)/.exec(path) ?? [],
);

/** The long suite, `npm run test:faults`. `npm test` runs all other files. */
const long = [
  /^process\/(?!(smoke|takeover)$)/,
  /^release\/(?!(surface|parsed-texts)$)/,
  /^(lint$|soak$|seeded-)/,
  /^cli\/(installed|launcher|client|cluster|delete|import-export|lock|queue|tools)$/,
  /^cli\/(cut-output|exact-input|hang-up|replaced-cluster|splits)$/,
  /^client\/(adapters\/.*|buffered-writes|collection-(builds|bulk)|failures|locks|node-lost|ranges|stale-pool|watch-leader)$/,
  /^client\/queue-model$/,
  /^cluster\/placement\/planner-scale$/,
  /^embedded\/(?!contract$|port-socket$)/,
  /^core\/raft\/random-faults$/,
  /^server\/node\/(auto-partitions|split-control|large-records|lock-contention|move-kills|quotas)$/,
  /^server\/node\/(ranges|replication-factor|restore|transactions|two-rounds)$/,
  /^server\/(node\/quarantine\/quarantined-replicas|recovery\/unquarantine)$/,
  /^storage\/(damage|damage-campaign|install|leveldb-log-damage|power-cut)$/,
  /^testing\/sim\/(simulation|campaigns|random-runs|idle|faults\/.*|checkers\/(digest-checker|raft-checker-walk)|world\/disk)$/,
];

/** The part of the long suite that mostly starts commands and applications. `.ci/run` runs it on another Node. */
const commands = [
  /^(cli|embedded)\//,
  /^process\/(docs-.*|client-runtimes|client-tools|deploy)$/,
  /^release\/(client-package|install)$/,
  /^(lint|soak)$/,
];

/** The part of the long suite that runs on virtual time. `.ci/run` runs it beside the others, at a low priority. */
const simulated = [
  /^(client\/queue-model|seeded-bugs)$/,
  /^(cluster|core|server\/node)\//,
  /^testing\/sim\/(?!campaigns$|random-runs$|world\/)/,
];
/** A test at a low priority may get only a few percent of a core. */
const simulatedTimeouts = { testTimeout: 1_800_000, hookTimeout: 1_800_000 };

/** The part of `npm test` that `npm run test:unit` runs. These need no build. */
const unit = [
  /^(api|base|console|core|server\/(metrics|service))\//,
  /^config\/(?!configuration-input$)/,
  /^cluster\/(?!auth\/|bootstrap\/formation$|features\/upgrade$|placement\/planner-properties$|scrub\/digests$)/,
  /^storage\/(directory|format|log|snapshot|state|system-tables|wal)\//,
];

/** These starve next to another file, so they run last and one at a time. */
const serial = /^process\/(bank|client-load|crash|bad-input|move-kills|overload|lease-faults|host-loss)$/;

/**
 * These leave child processes, environment variables or patched modules behind, so each gets a process of its own. The
 * others share workers, which saves half a second of module loading per file.
 */
const isolated =
  /^([^/]+|(base|cli|config|embedded|process|release)\/[^/]+|testing\/(history\/cli|sim\/(simulation|campaigns|random-runs|short-run))|storage\/install)$/;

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

function suiteOf(file: string): string {
  const matches = (pattern: RegExp): boolean => pattern.test(file);
  if (!long.some(matches)) return unit.some(matches) ? 'unit' : 'short';
  if (simulated.some(matches)) return 'faults-simulated';
  return commands.some(matches) ? 'faults-commands' : 'faults-nodes';
}

function projectOf(file: string): string {
  const suite = suiteOf(file);
  if (serial.test(file)) return `${suite}-serial`;
  return `${suite}-${isolated.test(file) || usesFakeTimers(file) ? 'isolated' : 'shared'}`;
}

function projectsOf(suite: string): TestProjectInlineConfiguration[] {
  const timeouts = suite === 'faults-simulated' ? simulatedTimeouts : {};
  return Object.entries(modes).flatMap(([mode, options]) => {
    const name = `${suite}-${mode}`;
    const include = files.filter((file) => projectOf(file) === name).map((file) => `test/${file}.test.ts`);
    return include.length === 0 ? [] : { extends: true, test: { name, include, ...options, ...timeouts } };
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
  resolve: { alias: [{ find: /^.*\/real-timers\.ts$/, replacement: `${root}test/client/global-timers.ts` }] },
  test: {
    // These catch hangs. They do not judge speed, which varies threefold between machines.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 30_000 } },
    setupFiles: ['test/setup.ts'],
    pool: 'forks',
    // Workers run whole nodes too, and collect garbage less often with a node's flags.
    execArgv: nodeFlags,
    // Otherwise each project transforms the sources again. The key includes a module's id, which holds any patch.
    experimental: { fsModuleCache: true },
    // Builds, also those of releases, run as they are. Transformed, they would load and run more slowly.
    server: { deps: { external: [/\/dist\/.*\.js$/] } },
    // Many files start a cluster, which keeps a second core busy.
    maxWorkers: Math.max(2, Math.floor(availableParallelism() / 2)),
    sequence: { sequencer: Sequencer },
    reporters: ['default', new StuckReporter(), new SeedReporter(), new SummaryReporter()],
    projects: ['unit', 'short', 'faults-commands', 'faults-nodes', 'faults-simulated'].flatMap(projectsOf),
  },
});
