/** The examples of cluster.md, upgrade.md and recovery.md. They change the membership, so each test has its own cluster. */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualTerminal } from './support/manual-terminal.ts';

const read = (page: string) => readFileSync(new URL(`../../docs/operations/${page}`, import.meta.url), 'utf8');
const routine = read('cluster.md') + read('upgrade.md');
const recovery = read('recovery.md');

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
