import type { Reporter, TestModule } from 'vitest/node';
import { seed } from '../../test/seed.ts';

/** After a failure, prints the seed and the commands that repeat it. */
export default class SeedReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly unknown[]): void {
    const failed = modules.filter((module) => !module.ok());
    if (failed.length === 0 && unhandledErrors.length === 0) return;
    process.stdout.write(`\nThe seed was ${seed}.\n`);
    for (const { relativeModuleId: file } of failed) {
      process.stdout.write(`Repeat: TEST_SEED=${seed} npx vitest run --config config/vitest.config.ts ${file}\n`);
    }
  }
}
