/** The examples in docs/operations/cluster.md. They change the membership, so each test has its own cluster. */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualTerminal } from './support/manual-terminal.ts';

const page = readFileSync(new URL('../../docs/operations/cluster.md', import.meta.url), 'utf8');
const [routine = '', recovery = ''] = page.split('\n## Recover from a lost majority\n');

let terminal: ManualTerminal;
beforeEach(async () => {
  terminal = await ManualTerminal.open();
});
afterEach(() => terminal.close());

test('a node joins and another starts draining', async () => {
  expect(await terminal.runExamples(routine)).toBeGreaterThanOrEqual(3);
});

test('forced recovery serves the data of the only survivor', async () => {
  const { cluster } = terminal;
  await cluster.request('PUT', '/v1/kv/hello?route=forward', { body: 'world' });
  const readSurvivor = async () => (await cluster.request('GET', '/v1/kv/hello?consistency=stale')).text();
  await expect.poll(readSurvivor).toBe('world');
  const [survivor, ...lost] = cluster.nodes;
  await survivor!.kill('SIGTERM');
  await Promise.all(lost.map((node) => node.kill()));
  expect(await terminal.runExamples(recovery)).toBeGreaterThanOrEqual(4);
});
