/** The simulator and checker examples of the testing page print what it shows. They need no cluster. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { ManualTerminal } from '../support/manual-terminal.ts';

test('the examples in docs/internals/testing.md work', async () => {
  const terminal = ManualTerminal.withoutCluster();
  onTestFinished(() => terminal.close());
  const markdown = readFileSync(new URL('../../../docs/internals/testing.md', import.meta.url), 'utf8');
  expect(await terminal.runExamples(markdown)).toBe(4);
});
