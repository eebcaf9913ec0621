/** The curl, command-line and client examples of the manual print what it shows. The pages share one cluster. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ManualTerminal } from '../support/manual-terminal.ts';

let terminal: ManualTerminal;
beforeAll(async () => {
  terminal = await ManualTerminal.open();
});
afterAll(() => terminal.close());

test.each([
  ['README.md', 4],
  ['docs/reference/http-api.md', 46],
  ['docs/guides/adapters.md', 2],
  ['docs/reference/errors.md', 1],
  ['docs/reference/command-line.md', 12],
  ['docs/guides/migration.md', 4],
  ['docs/operations/monitoring.md', 3],
  ['docs/guides/client.md', 15],
  ['docs/guides/collections.md', 9],
  ['docs/guides/queue.md', 8],
  ['docs/reference/client.md', 4],
  ['docs/operations/backup.md', 5],
])('the examples in %s work', async (page, examplesMin) => {
  const markdown = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8');
  expect(await terminal.runExamples(markdown)).toBeGreaterThanOrEqual(examplesMin);
});

test('each recipe is a complete program', async () => {
  const recipes = readFileSync(new URL('../../../docs/guides/recipes.md', import.meta.url), 'utf8').split(/^## /m);
  let examples = 0;
  for (const recipe of recipes) examples += await terminal.runExamples(recipe);
  expect(examples).toBeGreaterThanOrEqual(6);
});
