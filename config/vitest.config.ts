import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { defineConfig } from 'vitest/config';
import StuckReporter from './stuck-reporter.ts';
import SummaryReporter from './summary-reporter.ts';

/**
 * They need the processors for themselves, and so run one after the other when all else is done: a cluster that works under hundreds of writes a
 * second, clients that get half a second to say something, a plan that is timed. Beside another file they starve.
 */
const undisturbed = ['test/process/{crash,bad-input}.test.ts', 'test/cluster/planner-scale.test.ts'];

/**
 * What a file may leave behind in its process, or take from it: nodes and children, environment variables, planted bugs,
 * a compiler's memory. All others share the workers, which spares each half a second of loading what the one before had loaded.
 */
const alone = [
  'test/*.test.ts',
  'test/{cli,process,release}/*.test.ts',
  'test/history/cli.test.ts',
  'test/sim/simulation.test.ts',
  'test/storage/install.test.ts',
];

/** Those that wait for other processes come first, the short ones fill up behind them. */
class Sequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ project }: TestSpecification): number => (project.name === 'alone' ? 0 : 1);
    return (await super.sort(files)).toSorted((one, other) => place(one) - place(other));
  }
}

export default defineConfig({
  root: new URL('..', import.meta.url).pathname,
  test: {
    // Catches what hangs, and judges no speed: machines differ by three times and more from one day to the next.
    testTimeout: 120_000,
    hookTimeout: 120_000,
    pool: 'forks',
    maxWorkers: 2,
    sequence: { sequencer: Sequencer },
    reporters: ['default', new StuckReporter(), new SummaryReporter()],
    projects: [
      {
        extends: true,
        // Other processes and a browser get to what is awaited when a busy machine lets them.
        test: { name: 'alone', include: alone, exclude: undisturbed, expect: { poll: { timeout: 10_000 } } },
      },
      {
        extends: true,
        test: { name: 'together', include: ['test/**/*.test.ts'], exclude: [...alone, ...undisturbed], isolate: false },
      },
      // With one worker and no order of its own, Vitest starts it behind all others.
      { extends: true, test: { name: 'undisturbed', include: undisturbed, maxWorkers: 1 } },
    ],
  },
});
