/** Stories for the seeded bugs in watches. */
import { encodeCommand, stampCommand } from '../../src/core/kv/command.ts';
import type { Entry, LogIndex, Term } from '../../src/core/raft/types.ts';
import { ChangeLog } from '../../src/cluster/replica/change-log.ts';
import { neverSplit } from '../../src/core/kv/range-record.ts';
import { TransactionTable } from '../../src/core/kv/transaction-table.ts';
import type { PartitionId } from '../../src/core/ports/ids.ts';
import { decodeChanges, encodeChanges } from '../../src/server/service/watch/changes-messages.ts';
import type { WatchSink } from '../../src/server/service/watch/watcher.ts';
import { clientContext } from '../tools/simulator/workload/context.ts';
import { put } from '../core/kv/partition.ts';
import { write } from '../server/node/backup-world.ts';
import { numbered, SplitWorld } from '../server/node/split-world.ts';
import { Nodes } from '../server/node/world.ts';
import { Clients } from '../server/node/clients.ts';
import { Listener, listen } from '../server/node/listener.ts';
import { Random } from '../tools/simulator/random.ts';
import * as whole from '../server/service/watch/whole/stories.ts';
import type { Story } from './story.ts';

/** A log from `firstIndex` to entry 6, with two entries per term. Each puts a key named after its index. */
function changeLog(firstIndex: number, kept: Readonly<Record<number, Uint8Array>> = {}): ChangeLog {
  const entry = (index: number): Entry => {
    const body = encodeCommand(put(`${index}`, 'v'));
    stampCommand(body, { logTime: 1000, rangeEpoch: 1, generation: 1 });
    return { index: index as LogIndex, term: Math.ceil(index / 2) as Term, kind: 1, body };
  };
  return new ChangeLog({
    partition: 1 as PartitionId,
    entries: (from, to) => Array.from({ length: to - from + 1 }, (_, at) => entry(from + at)),
    firstIndex: () => firstIndex,
    termOf: (index) => entry(index).term,
    now: () => ({ generation: 1, index: 6 }),
    range: () => neverSplit,
    storage: { keptChanges: (_, index) => kept[index] },
    transactions: () => new TransactionTable(),
  });
}

function toldOf(log: ChangeLog, after: number): string {
  const found = log.read({ generation: 1, index: after }, 1e6);
  if (found.type !== 'changes') return found.type;
  return found.entries.flatMap(({ changes }) => changes.map(({ key }) => Buffer.from(key).toString())).join(' ');
}

/** A node without a replica watches `a`, and then `b` too. The keys are written while its new poll is on the way. */
async function toldToNewWatcher(keys: readonly string[]): Promise<readonly string[]> {
  const nodes = await Nodes.start({ nodes: 4, replicationFactor: 3 });
  const leader = nodes.members[0]!;
  const at = nodes.others[0]!;
  await nodes.lead(leader);
  await listen(nodes, at, 'a');
  nodes.network.clog(at, leader, 100);
  const listener = await listen(nodes, at, 'b');
  for (const key of keys) await write(nodes, leader, put(key, 'v'));
  await nodes.run(1000);
  return listener.told;
}

interface Interruption {
  /** The listing's read that waits for `meanwhile`, from 1. */
  readonly beforeRead: number;
  readonly limits?: { readonly scanKeysMax?: number; readonly scanPieceKeysMax?: number };
  readonly meanwhile: (world: SplitWorld) => Promise<void>;
  readonly afterwards?: (world: SplitWorld) => Promise<void>;
}

/** The events of a watch that lists the keys `a` and `b`. */
async function interruptedListing({ beforeRead, limits = {}, meanwhile, afterwards }: Interruption): Promise<string[]> {
  const world = await SplitWorld.start({ settings: { limits } });
  const { nodes, backend, client } = world;
  await world.batch([put('a', 'old'), put('b', 'old')]);
  const readShared = backend.readShared.bind(backend);
  let reads = 0;
  let resume: (() => void) | undefined;
  backend.readShared = async (requests, options) => {
    reads += 1;
    if (reads === beforeRead) await new Promise<void>((resolve) => (resume = resolve));
    return readShared(requests, options);
  };
  const events: string[] = [];
  const sink: WatchSink = {
    event: (change) => {
      if (change.type === 'put')
        events.push([change.key, change.value].map((bytes) => Buffer.from(bytes).toString()).join('='));
    },
    bookmark: () => undefined,
    synced: () => events.push('synced'),
    end: ({ type }) => events.push(type),
    queuedBytes: () => 0,
    drained: () => Promise.resolve(),
  };
  const target = { type: 'prefix', bytes: Buffer.alloc(0) } as const;
  await nodes.done(client.kv.watch({ target, from: undefined, initial: true, begin: () => sink }, clientContext(3000)));
  await nodes.until(() => resume !== undefined);
  await meanwhile(world);
  nodes.world.scheduler.maySettlePromises();
  resume?.();
  await nodes.until(() => events.includes('synced'));
  await afterwards?.(world);
  await nodes.run(2000);
  return events;
}

const overwrite = (world: SplitWorld): Promise<void> => world.batch([put('a', 'new'), put('b', 'new')]);

/** One page takes two reads, and a new leader overwrites both keys between them. */
const betweenReads: Interruption = {
  beforeRead: 2,
  limits: { scanPieceKeysMax: 1 },
  async meanwhile(world) {
    await world.nodes.lead(world.nodes.members[1]!);
    await overwrite(world);
  },
};

export const stories: readonly Story[] = [
  {
    bug: 'whole-round-ignores-locks',
    title: 'a share is finished after the round has asked its leader',
    run: whole.shareFinishedDuringRound,
    without: ['a+b'],
    planted: ['a', 'b'],
  },
  {
    bug: 'whole-after-earlier-round',
    title: "a share arrives during another transaction's round",
    run: whole.shareArrivedDuringRound,
    without: ['a', 'c+d'],
    planted: ['a', 'c', 'd'],
  },
  {
    bug: 'whole-write-before-finish',
    title: 'a write follows the response of a transaction, and precedes its finish',
    run: whole.writeBeforeFinish,
    without: ['a+b', 'ready'],
    planted: ['ready', 'a+b'],
  },
  {
    bug: 'whole-backlog-before-finish',
    title: 'a watch reads a write and the later finish in separate pages',
    run: whole.writeBeforeFinishInBacklog,
    without: ['a+b', 'ready'],
    planted: ['ready', 'a+b'],
  },
  {
    bug: 'whole-commit-after-finish',
    title: 'a transaction follows the response of another, and is finished first',
    run: whole.transactionBeforeFinish,
    without: ['A+a', 'B+b'],
    planted: ['B+b', 'A+a'],
  },
  {
    bug: 'whole-overtakes-own-key',
    title: 'a key is written while a transaction on it prepares elsewhere',
    run: whole.keyWrittenDuringTwoRounds,
    without: ['b+a', 'k', 'k+c'],
    planted: ['k+c', 'b+a', 'k'],
  },
  {
    bug: 'whole-child-before-parent',
    title: 'a key moves while its transaction waits for another share',
    run: whole.writeInChild,
    without: ['a+b', 'a'],
    planted: ['a', 'a+b'],
  },
  {
    bug: 'whole-listing-splits-transaction',
    title: 'a transaction commits between the reads of a listing',
    run: whole.listingWithinTransaction,
    without: ['b', 'synced'],
    planted: ['synced', 'b'],
  },
  {
    bug: 'whole-starts-within-transaction',
    title: 'a transaction commits between the responses of two leaders',
    run: whole.startWithinTransaction,
    without: ['later'],
    planted: ['b', 'later'],
  },
  {
    bug: 'whole-repeats-after-resume',
    title: 'a watch resumes between a transaction and the write that it overtook',
    run: whole.resumeAfterOvertaking,
    without: ['ready'],
    planted: ['b', 'ready'],
  },
  {
    bug: 'whole-backlog-ends-after-one-round',
    title: 'two writes fall between the responses of two leaders to a resumed watch',
    run: whole.resumeBetweenWrites,
    without: ['second', 'first'],
    planted: ['second'],
  },
  {
    bug: 'watch-trusts-older-filter',
    title: 'the poll for another watcher returns a position after the write',
    run: () => toldToNewWatcher(['b', 'a']),
    without: ['put b'],
    planted: [],
  },
  {
    bug: 'watch-skips-for-older-filter',
    title: 'the replica applies the write before it learns of the range',
    run: () => toldToNewWatcher(['b']),
    without: ['put b'],
    planted: [],
  },
  {
    bug: 'watch-over-snapshot',
    title: 'compacted entries are skipped without an error',
    run: () => toldOf(changeLog(4), 1),
    without: 'too_old',
    planted: '4 5 6',
  },
  {
    bug: 'watch-gap-at-leader-change',
    title: 'changes from before an election are not delivered',
    run: () => toldOf(changeLog(1), 2),
    without: '3 4 5 6',
    planted: '5 6',
  },
  {
    bug: 'watch-presumes-outcome',
    title: 'a put that was not applied produces an event',
    // A change record of version 1 with no changes.
    run: () => toldOf(changeLog(1, { 5: Buffer.from([1]) }), 3),
    without: '4 6',
    planted: '4 5 6',
  },
  {
    bug: 'watch-repeats-after-resume',
    title: 'an event is delivered twice',
    run: async () => {
      const nodes = await Nodes.start();
      const listener = new Listener(nodes);
      await listener.watch('n1');
      // One at a time: concurrent writes may share the entry that the bug repeats.
      for (const seed of [1, 2, 3]) await new Clients(nodes, new Random(seed, 'clients')).write(1);
      await nodes.run(100);
      listener.close();
      await listener.watch('n2');
      await nodes.run(100);
      return listener.told.length;
    },
    without: 3,
    planted: 4,
  },
  {
    bug: 'remote-revision-from-index',
    title: 'entry 3 finishes a transaction that entry 2 prepared, and its event is sent to another node',
    run() {
      const changes = [{ type: 'delete', key: Buffer.from('k'), revision: 2, generation: 1 }] as const;
      const through = { generation: 1, index: 3 };
      const received = decodeChanges(encodeChanges({ type: 'changes', entries: [{ index: 3, changes }], through }));
      return received?.type === 'changes' && received.entries[0]?.changes[0]?.revision;
    },
    without: 2,
    planted: 3,
  },
  {
    bug: 'listing-page-not-updated',
    title: 'a key is written after it was read, and before its page is complete',
    run: () => interruptedListing(betweenReads),
    without: ['a=new', 'b=new', 'synced'],
    planted: ['a=old', 'b=new', 'synced'],
  },
  {
    bug: 'listing-skips-to-last-read',
    title: 'a write between two reads of the first page is lost',
    run: () => interruptedListing(betweenReads),
    without: ['a=new', 'b=new', 'synced'],
    planted: ['a=old', 'b=new', 'synced'],
  },
  {
    bug: 'listing-stops-at-first-read',
    title: 'a write between two reads of a page is listed, and then delivered again',
    run: () => interruptedListing(betweenReads),
    without: ['a=new', 'b=new', 'synced'],
    planted: ['a=old', 'b=new', 'synced', 'a=new', 'b=new'],
  },
  {
    bug: 'listing-skips-on-every-page',
    title: 'a listed key is written before the next page is read',
    run: () => interruptedListing({ beforeRead: 2, limits: { scanKeysMax: 1 }, meanwhile: overwrite }),
    without: ['a=old', 'a=new', 'b=new', 'synced'],
    planted: ['a=old', 'b=new', 'synced'],
  },
  {
    bug: 'listing-skips-split',
    title: 'the partition is split before the first page is read',
    async run() {
      const meanwhile = async (world: SplitWorld): Promise<void> => {
        await world.begin();
        await world.untilOpen();
        await world.fill(numbered('k', 10));
      };
      const afterwards = (world: SplitWorld): Promise<void> => world.fill(numbered('k', 10));
      const events = await interruptedListing({ beforeRead: 1, meanwhile, afterwards });
      return { listed: events.indexOf('synced'), hasEachWriteOnce: events.length === 12 + 1 + 10 };
    },
    without: { listed: 12, hasEachWriteOnce: true },
    planted: { listed: 12, hasEachWriteOnce: false },
  },
];
