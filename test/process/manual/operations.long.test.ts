/**
 * The examples with output in cluster.md, upgrade.md and recovery.md. They change the membership, so each test has its
 * own cluster. `security.long.test.ts` runs the blocks of cluster.md for a cluster from `flotilla init`.
 */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualTerminal } from '../support/manual-terminal.ts';

const read = (page: string) => readFileSync(new URL(`../../../docs/operations/${page}`, import.meta.url), 'utf8');
const patience = { timeout: 60_000, interval: 250 };

let terminal: ManualTerminal;
beforeEach(async () => {
  terminal = await ManualTerminal.open();
});
afterEach(() => terminal.close());

test('nodes join, leave and move, and the replication factor changes', { timeout: 180_000 }, async () => {
  const { cluster } = terminal;
  const stateOf = async (nodeId: string) => {
    const { nodes } = (await cluster.request('GET', '/v1/cluster')).json() as { nodes: Record<string, string>[] };
    return nodes.find((node) => node['nodeId'] === nodeId)?.['state'];
  };
  /** What the text of a section tells the operator to do, or to wait for, before its examples. */
  const preparations: Record<string, () => Promise<unknown>> = {
    'Readmit a removed node': async () => {
      await expect.poll(() => stateOf('n3'), patience).toBe('removed');
      await cluster.nodes[2]!.kill('SIGTERM');
    },
    "Change a node's address": () => cluster.nodes[1]!.kill('SIGTERM'),
    'Change the replication factor': async () => {
      await expect.poll(() => stateOf('n2'), patience).toBe('up');
      await terminal.runExamples('```console\n$ flotilla replicas 1 --wait\n…\n```');
    },
  };
  let examples = await terminal.runExamples(read('upgrade.md'));
  for (const section of read('cluster.md').split(/^#+ /m)) {
    await preparations[section.split('\n')[0]!]?.();
    examples += await terminal.runExamples(section);
  }
  expect(examples).toBeGreaterThanOrEqual(8);
});

test('forced recovery serves the data of the only survivor', async () => {
  const { cluster } = terminal;
  await cluster.request('PUT', '/v1/kv/hello?route=forward', { body: 'world' });
  const readSurvivor = async () => (await cluster.request('GET', '/v1/kv/hello?consistency=stale')).text();
  await expect.poll(readSurvivor).toBe('world');
  const [survivor, ...lost] = cluster.nodes;
  await survivor!.kill('SIGTERM');
  await Promise.all(lost.map((node) => node.kill()));
  expect(await terminal.runExamples(read('recovery.md'))).toBeGreaterThanOrEqual(4);
});
