/**
 * The examples with output in cluster.md and upgrade.md. Each test changes its own cluster.
 * `security.long.test.ts` runs the blocks of cluster.md for a cluster from `flotilla init`.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualTerminal } from '../support/manual-terminal.ts';
import { readManual, type PagePart } from '../support/manual-text.ts';

const read = (page: string, part?: PagePart) => readManual(`docs/operations/${page}`, part);
const patience = { timeout: 120_000, interval: 250 };

let terminal: ManualTerminal;
beforeEach(async () => {
  terminal = await ManualTerminal.open();
});
afterEach(() => terminal.close());

test('nodes join, leave and move, and the replication factor changes', async () => {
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
  for (const section of read('cluster.md', { except: ['Partitions'] }).split(/^#+ /m)) {
    await preparations[section.split('\n')[0]!]?.();
    examples += await terminal.runExamples(section);
  }
  expect(examples).toBeGreaterThanOrEqual(8);
});

test('partitions split', async () => {
  expect(await terminal.runExamples(read('cluster.md', { only: ['Partitions'] }))).toBe(1);
});
