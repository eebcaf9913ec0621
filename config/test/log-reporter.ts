import { appendFileSync } from 'node:fs';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';

/**
 * If `TEST_LOG` names a file, appends a line of JSON to it when a test file starts and when it ends. Several runs can
 * share the log, and one that is killed loses nothing. `print-log.js` summarizes it.
 */
export default class LogReporter implements Reporter {
  onTestModuleQueued({ relativeModuleId }: TestModule): void {
    append(relativeModuleId, { failures: ['It did not finish.'] });
  }

  onTestModuleEnd(module: TestModule): void {
    const tests = [...module.children.allTests()];
    const suiteErrors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
    const failed = tests.filter((test) => test.result().state === 'failed');
    const passed = tests.filter((test) => test.result().state === 'passed').length;
    const { duration, collectDuration } = module.diagnostic();
    append(module.relativeModuleId, {
      durationMs: collectDuration + duration,
      cpuMs: (module.meta() as { readonly cpuMs?: number }).cpuMs,
      passed,
      skipped: tests.length - passed - failed.length,
      failures: [
        ...suiteErrors.map(describe),
        ...failed.map((test) => [test.fullName, ...(test.result().errors ?? []).map(describe)].join('\n')),
      ],
    });
  }

  onTestRunEnd(_modules: readonly TestModule[], errors: readonly SerializedError[]): void {
    if (errors.length > 0) append(`Unhandled errors of process ${process.pid}`, { failures: errors.map(describe) });
  }
}

function append(name: string, result: object): void {
  const log = process.env['TEST_LOG'];
  if (log) appendFileSync(log, `${JSON.stringify({ name, ...result })}\n`);
}

/** An assertion's message abbreviates the value that it rejected, so the value follows in full. */
function describe({ message, stack = '', actual }: SerializedError): string {
  const ownFrames = stack.split('\n').filter((line) => /^\s+at (?!.*(node_modules|node:))/.test(line));
  const received = typeof actual === 'string' && actual !== 'undefined' ? [`Received: ${actual}`] : [];
  return [message, ...ownFrames, ...received].join('\n');
}
