/** Stories for the seeded bugs in the reports of changes, sizes and load. */
import { readSizes } from '../../src/server/service/diagnosis/folder-sizes.ts';
import { RecentCalls } from '../../src/server/service/diagnosis/recent-calls.ts';
import { RecentWriters, writeIdOf } from '../../src/server/service/diagnosis/recent-writers.ts';
import { RequestUsage } from '../../src/server/service/diagnosis/request-usage.ts';
import { RequestMemory } from '../../src/server/service/memory-budget.ts';
import { put } from '../core/kv/partition.ts';
import { search } from '../server/node/key-changes-world.ts';
import { Client, context } from '../server/node/lease-world.ts';
import { Nodes } from '../server/node/world.ts';
import type { Story } from './story.ts';

const callerNamed = (client: string) => ({ tokenId: '', address: '', client });

/** Puts the keys one after the other, into a log that keeps only a few entries. */
async function nodesWith(keys: readonly string[]): Promise<[Nodes, Client]> {
  const nodes = await Nodes.start({ settings: { raft: { logKeepEntries: 2, compactEntriesMin: 1 } } });
  const client = new Client(nodes);
  for (const key of keys)
    await client.done(client.kv.batch([put(key, 'v')], context, new RequestMemory(client.kv.memory)));
  return [nodes, client];
}

export const stories: readonly Story[] = [
  {
    bug: 'changes-hide-compaction',
    title: 'the only write of a key has been compacted',
    async run() {
      const [nodes] = await nodesWith(['old', 'a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']);
      await nodes.run(3000);
      const { changes, horizons } = await search(nodes, 'old');
      return { changes: changes.length, horizons: horizons.map(({ reason }) => reason) };
    },
    without: { changes: 0, horizons: ['compacted'] },
    planted: { changes: 0, horizons: [] },
  },
  {
    bug: 'writer-by-key',
    title: 'two callers write one key',
    run() {
      const writers = new RecentWriters();
      const key = Buffer.from('k');
      writers.add(callerNamed('first'), key, 1);
      writers.add(callerNamed('second'), key, 2);
      return writers.find([1, 2].map((revision) => writeIdOf({ key, revision }))).map((caller) => caller?.client);
    },
    without: ['first', 'second'],
    planted: ['second', 'second'],
  },
  {
    bug: 'sizes-forget-folder',
    title: 'a folder of three keys is read in pages of one',
    async run() {
      const [nodes, client] = await nodesWith(['f/1', 'f/2', 'f/3']);
      const ports = nodes.node('n1').servicePorts()!;
      const small = { ...ports, limits: { ...ports.limits, scanPageBytesMax: 1 } };
      const counts: number[] = [];
      let cursor: string | undefined;
      do {
        const request = { prefix: Buffer.alloc(0), delimiter: Buffer.from('/'), limit: 10, cursor };
        const page = await client.done(readSizes(small, request, context, new RequestMemory(client.kv.memory)));
        if (page.type !== 'sizes') return page.type;
        counts.push(...page.entries.map(({ keys }) => keys));
        cursor = page.cursor;
      } while (cursor !== undefined);
      return counts;
    },
    without: [3],
    planted: [1],
  },
  {
    bug: 'load-by-interval',
    title: 'a call was made three seconds before a report of the last second',
    run() {
      let nowMs = 0;
      const calls = new RecentCalls({ monotonicMs: () => nowMs }, () => 0.5);
      new RequestUsage({ calls, writers: new RecentWriters() }, callerNamed('only')).end('get');
      nowMs = 3000;
      return calls.select({ lastMs: 1000, prefix: '', callers: [], writesOnly: false, samplesMax: 10 }).length;
    },
    without: 0,
    planted: 1,
  },
];
