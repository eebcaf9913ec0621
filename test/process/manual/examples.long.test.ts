/** The curl, command-line and client examples of the manual print what it shows. The pages share one cluster. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ManualTerminal } from '../support/manual-terminal.ts';
import { readManual, type PagePart } from '../support/manual-text.ts';
import { recipeCases } from './recipes.ts';

/** Other tests run the sections that these omit. */
const parts: Record<string, PagePart> = {
  'docs/operations/backup.md': { except: ['From an application'] },
  'docs/guides/designing-keys.md': { except: ['Recipes'] },
};
const read = (page: string) => readManual(page, parts[page]);

let terminal: ManualTerminal;
beforeAll(async () => {
  terminal = await ManualTerminal.open();
});
afterAll(() => terminal.close());

test.each([
  ['README.md', 6],
  ['docs/reference/http-api.md', 46],
  ['docs/guides/adapters.md', 2],
  ['docs/reference/errors.md', 1],
  ['docs/reference/command-line.md', 12],
  ['docs/reference/configuration.md', 1],
  ['docs/guides/migration.md', 4],
  ['docs/guides/configuration.md', 12],
  ['docs/operations/monitoring.md', 2],
  ['docs/reference/metrics.md', 1],
  ['docs/guides/client.md', 16],
  ['docs/guides/collections.md', 8],
  ['docs/guides/queue.md', 7],
  ['docs/reference/client.md', 4],
  ['docs/operations/backup.md', 5],
  ['docs/guides/designing-keys.md', 4],
])('the examples in %s work', async (page, examplesMin) => {
  expect(await terminal.runExamples(read(page))).toBeGreaterThanOrEqual(examplesMin);
});

describe('the recipes do what their text claims', () => recipeCases(() => terminal));

// Last, because it destroys the cluster.
test('forced recovery serves the data of the only survivor', async () => {
  const { cluster } = terminal;
  await cluster.request('PUT', '/v1/kv/hello?route=forward', { body: 'world' });
  const readSurvivor = async () => (await cluster.request('GET', '/v1/kv/hello?consistency=stale')).text();
  await expect.poll(readSurvivor).toBe('world');
  const [survivor, ...lost] = cluster.nodes;
  await survivor!.kill('SIGTERM');
  await Promise.all(lost.map((node) => node.kill()));
  expect(await terminal.runExamples(read('docs/operations/recovery.md'))).toBeGreaterThanOrEqual(4);
});
