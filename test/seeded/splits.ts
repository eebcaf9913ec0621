/** Stories for the seeded bugs in splits. Those on whole nodes may end in a violation of the simulator's checkers. */
import { expect } from 'vitest';
import { keyHash } from '../../src/core/kv/key-hash.ts';
import { sessionId, sessionKey } from '../../src/api/session-keys.ts';
import { encodeCommand } from '../../src/core/kv/command.ts';
import { recordNameOf } from '../../src/core/kv/sessions.ts';
import { revisionOf } from '../../src/core/kv/revision.ts';
import { dedupFor } from '../../src/server/service/idempotency.ts';
import { Random } from '../tools/simulator/random.ts';
import { clientContext } from '../tools/simulator/workload/context.ts';
import { heavyFrameBytes, HeavyWriters } from '../tools/simulator/workload/heavy-writers.ts';
import { increment, put } from '../core/kv/partition.ts';
import { keyThat, SplitPartition, upper, valueRow, whole } from '../core/kv/split-partition.ts';
import { startBackup } from '../server/node/backup-world.ts';
import { goodDisk } from '../server/node/quality.ts';
import { commit, scan } from '../server/node/range-world.ts';
import { allKeys, context, moves, numbered, SplitWorld, stays } from '../server/node/split-world.ts';
import { p1 } from '../server/node/world.ts';
import { actionsFor } from '../server/recovery/split-surveys.ts';
import type { Story } from './story.ts';

const violation = (text: string): unknown => expect.stringContaining(text);

/** A key whose hash is in the quarter with this number. */
function keyInQuarter(quarter: number): string {
  return numbered('k', 100).find((key) => keyHash(Buffer.from(key)) >>> 30 === quarter)!;
}

async function withBothKeys(): Promise<SplitWorld> {
  const world = await SplitWorld.start();
  await world.fill([stays, moves]);
  return world;
}

const cancelled = { child: 2, cause: 'cancelled' } as const;

/** Its copy has begun, and takes a few seconds. */
async function copying(): Promise<SplitWorld> {
  const settings = { placement: { moveBytesPerSecondMax: 2500 }, snapshots: { chunkBytes: 500 } };
  const world = await SplitWorld.start({ settings });
  await world.fill(numbered('k/', 100));
  await world.begin();
  await world.nodes.until(() => world.stored(2).some((keys) => keys > 0));
  return world;
}

async function cancel({ client }: SplitWorld): Promise<string> {
  const admin = client.node.admin()!;
  const options = { dryRun: false, deadlineAt: admin.nowMs() + 5000 };
  return (await client.done(admin.changeCluster({ type: 'cancel_splits', partition: p1 }, options))).type;
}

export const stories: readonly Story[] = [
  {
    bug: 'split-write-unchecked',
    title: 'a write is just behind the entry that narrows the parent',
    run() {
      const parent = new SplitPartition();
      parent.step(parent.narrowing(parent.begin()));
      return parent.apply(put(moves, 'v')).result.type;
    },
    without: 'wrong_epoch',
    planted: 'put',
  },
  {
    bug: 'split-read-unchecked',
    title: 'a node with an old map asks the parent for a moved key',
    async run() {
      const world = await withBothKeys();
      const { client, nodes } = world;
      await world.split();
      const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000, partition: p1 } as const;
      const outcome = await client.done(client.node.execute({ type: 'read', key: Buffer.from(moves) }, options));
      return 'moved' in outcome ? 'moved' : outcome.type;
    },
    without: 'moved',
    planted: 'value',
  },
  {
    bug: 'split-scan-uncovered',
    title: 'a scan is planned before a split, and sent after it',
    async run() {
      const world = await withBothKeys();
      const useOldLayout = world.rememberLayout();
      await world.split();
      useOldLayout();
      return (await world.scan()).length;
    },
    without: 2,
    planted: 1,
  },
  {
    bug: 'split-moved-rows-listed',
    title: 'keys are counted while the parent keeps the moved rows',
    async run() {
      const world = await withBothKeys();
      await world.splitWithoutPruning();
      return (await world.count()).count;
    },
    without: 2,
    planted: 3,
  },
  {
    bug: 'split-moved-rows-backed-up',
    title: 'a backup is taken while the parent keeps the moved rows',
    async run() {
      const world = await withBothKeys();
      await world.splitWithoutPruning();
      return (await world.nodes.done(startBackup(world.nodes, 'n1'))).outcome.length;
    },
    without: 2,
    planted: 3,
  },
  {
    bug: 'split-revisions-restart',
    title: 'a moved key is written again',
    async run() {
      const world = await SplitWorld.start();
      for (let count = 0; count < 20; count += 1) await world.increment(moves);
      const before = await world.increment(moves);
      await world.split();
      return (await world.increment(moves)) > before;
    },
    without: true,
    planted: violation('continues at revision'),
  },
  {
    bug: 'split-generation-restarts',
    title: 'a partition in its second generation is split',
    async run() {
      const world = await SplitWorld.start();
      world.nodes.replica('n1').changeConfiguration({ type: 'raiseGeneration', generation: 2 });
      await world.nodes.run(100);
      await world.split();
      return (await world.increment(moves)) > revisionOf(2, 0);
    },
    without: true,
    planted: false,
  },
  {
    bug: 'split-clock-restarts',
    title: 'a key with a TTL moves long after the first write',
    async run() {
      const world = await withBothKeys();
      await world.nodes.run(20_000);
      await world.write(put(moves, 'v', { ttlMs: 5000 }));
      await world.split();
      await world.nodes.run(5000);
      return world.entry(moves);
    },
    without: undefined,
    planted: violation('continues at log time'),
  },
  {
    bug: 'split-forgets-retries',
    title: 'an increment is retried after its key has moved',
    async run() {
      const world = await SplitWorld.start();
      await world.increment(moves, 'request');
      await world.split();
      await world.increment(moves, 'request');
      return world.client.values([moves]);
    },
    without: ['1'],
    planted: ['2'],
  },
  {
    bug: 'split-forgets-horizon',
    title: 'a request of an expired session is retried after its key has moved',
    async run() {
      const world = await SplitWorld.start();
      const { client, nodes } = world;
      const request = sessionKey(sessionId(1, Buffer.alloc(10)), 0, 1);
      await world.increment(moves, request);
      const name = recordNameOf(dedupFor(request, clientContext(1).principal.id)(increment(moves)).name);
      const body = encodeCommand({
        type: 'sweep',
        expire: [],
        forget: [{ name, at: client.node.recordTime(p1, name)! }],
      });
      const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 } as const;
      await client.done(client.node.execute({ type: 'write', partition: p1, body }, options));
      await world.split();
      await world.increment(moves, request);
      return client.values([moves]);
    },
    without: ['1'],
    planted: ['2'],
  },
  {
    bug: 'split-home-by-id',
    title: 'a transaction is retried after the key of its home has moved',
    async run() {
      const world = await SplitWorld.start({ partitions: 2 });
      const { client } = world;
      const keys = [keyInQuarter(1), keyInQuarter(2)];
      const send = () => client.done(client.txn({ then: keys.map((key) => increment(key)) }, 'request'));
      await send();
      await world.split();
      await send();
      return client.values(keys);
    },
    without: ['1', '1'],
    planted: ['2', '2'],
  },
  {
    bug: 'split-past-intent',
    title: 'a transaction has locked a key that is to move',
    run() {
      const parent = new SplitPartition();
      const attempt = parent.begin();
      const share = { type: 'transaction', compare: [], then: [put(moves, 'v')], otherwise: [] } as const;
      const limits = { timeoutMs: 1000, readBytesMax: 0, waits: true, failsEarly: false };
      parent.apply({
        type: 'two_phase',
        step: 'prepare',
        id: { home: 3, revision: 1 },
        request: undefined,
        share,
        ...limits,
      });
      return parent.step(parent.narrowing(attempt));
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-lease-stays-home',
    title: 'a lease is revoked after one of its keys has moved',
    async run() {
      const world = await SplitWorld.start();
      const { client } = world;
      const lease = await client.done(client.kv.leases.grant({ ttlMs: 60_000, near: Buffer.from(stays) }, context));
      if (lease.type !== 'lease') return lease.detail;
      await world.write(put(moves, 'v', { lease: lease.id }));
      await world.split();
      await client.done(client.kv.leases.revoke(lease.id, context));
      return client.values([moves]);
    },
    without: [undefined],
    planted: ['v'],
  },
  {
    bug: 'split-misses-changes',
    title: 'a key is written throughout the copy',
    async run() {
      const world = await SplitWorld.start({ settings: { snapshots: { chunkBytes: 512 } } });
      await world.fill(numbered('z', 100));
      await world.begin();
      let count = 0;
      for (; world.nodes.world.splits!.count === 0; count += 1) await world.increment(moves);
      return (await world.client.values([moves]))[0] === String(count);
    },
    without: true,
    planted: violation('opens with'),
  },
  {
    bug: 'split-misses-attachments',
    title: 'keys join a lease throughout the copy',
    async run() {
      const world = await SplitWorld.start();
      const { client } = world;
      const lease = await client.done(client.kv.leases.grant({ ttlMs: 60_000, near: Buffer.from(stays) }, context));
      if (lease.type !== 'lease') return lease.detail;
      await world.begin();
      for (let count = 0; world.nodes.world.splits!.count === 0; count += 1) {
        await world.write(put(`{${moves}}/${count}`, 'v', { lease: lease.id }));
      }
      await world.untilDone();
      await client.done(client.kv.leases.revoke(lease.id, context));
      return world.scan();
    },
    without: [],
    planted: violation('opens without the lease'),
  },
  {
    bug: 'split-narrows-late',
    title: 'a write gets ahead of the entry that narrows the parent',
    run() {
      const parent = new SplitPartition();
      const narrowing = parent.narrowing(parent.begin());
      parent.apply(put(moves, 'not in the child'));
      return parent.step(narrowing);
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-narrows-abandoned',
    title: 'a cancel is applied during the last load',
    run() {
      const parent = new SplitPartition();
      const attempt = parent.begin();
      parent.step({ step: 'abandon', range: whole, ...cancelled });
      return parent.step(parent.narrowing(attempt));
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-abandons-narrowed',
    title: 'a cancel follows the entry that narrows the parent',
    run() {
      const parent = new SplitPartition();
      parent.step(parent.narrowing(parent.begin()));
      return parent.step({ step: 'abandon', range: whole, ...cancelled });
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-cancel-undecided',
    title: 'a split is cancelled before the controller has learned that the parent has narrowed',
    async run() {
      const world = await copying();
      await world.nodes.untilEvent(() => world.nodes.world.splits!.count > 0, 60_000);
      return [await cancel(world), (await world.count()).count];
    },
    without: ['refused', 100],
    planted: violation("its parent's log has not abandoned it"),
  },
  {
    bug: 'split-keeps-abandoned',
    title: 'a split is cancelled during its copy',
    async run() {
      const world = await copying();
      await cancel(world);
      await world.nodes.run(2000);
      return world.stored(2).length;
    },
    without: 0,
    planted: 3,
  },
  {
    bug: 'split-ignores-disk',
    title: "a follower's disk fills up to its reserve during the copy",
    async run() {
      const { nodes } = await copying();
      const { splits, config } = nodes.world;
      nodes.all.at(-1)!.disk.setFreeBytes(config.storage.diskFreeBytesMin);
      await nodes.untilEvent(() => splits!.copying.length === 0, 60_000);
      return splits!.abandonedFor('disk');
    },
    without: 1,
    planted: 0,
  },
  {
    bug: 'split-never-slows',
    title: 'each commit overwrites more than a round of the copy can send',
    async run() {
      const splitting = await SplitWorld.start({
        nodes: 1,
        settings: { transport: { frameBytesMax: heavyFrameBytes } },
      });
      const { nodes } = splitting;
      const { world } = nodes;
      nodes.usualDisk = { ...goodDisk, fsyncMsMin: 40, fsyncMsMax: 40 };
      await splitting.begin();
      const writers = new HeavyWriters({ world, random: new Random(1), nodes: nodes.all, writers: 48, imports: false });
      writers.start(world.splits!.copying[0]!, () => false);
      return nodes.untilEvent(() => world.splits!.count > 0, 4000);
    },
    without: true,
    planted: false,
  },
  {
    bug: 'split-opens-incomplete',
    title: "a forced recovery has taken the child's last load",
    run() {
      const child = SplitPartition.child();
      child.step({ step: 'reset', attempt: 1, range: upper });
      child.step({ step: 'load', attempt: 1, loads: 1, rows: [valueRow(moves, 'v')] });
      return child.step({ step: 'open', attempt: 1, loads: 2, revisionBase: 9 });
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-prunes-early',
    title: "one of the child's nodes is down throughout the split",
    async run() {
      const world = await withBothKeys();
      await world.splitWithoutPruning();
      return world.stored(1);
    },
    without: [2, 2],
    planted: [1, 1],
  },
  {
    bug: 'split-watch-stays',
    title: 'a moved key is written after a split',
    async run() {
      const world = await SplitWorld.start();
      const { events } = await world.watch(allKeys);
      await world.split();
      await world.write(put(moves, 'v'));
      await world.nodes.run(1000);
      return events;
    },
    without: [`put ${moves}=v`],
    planted: [],
  },
  {
    bug: 'split-cursor-by-position',
    title: 'a count has finished the first partition, which is then split',
    async run() {
      const world = await SplitWorld.start({ partitions: 2 });
      await world.fill([0, 1, 2, 3].map(keyInQuarter));
      await world.split();
      return (await world.count('1')).count;
    },
    without: 2,
    planted: 3,
  },
  {
    bug: 'split-mark-by-position',
    title: 'a key is added to a marked range of one tag, which then moves',
    async run() {
      const world = await SplitWorld.start();
      const folder = `{${keyThat('moves', 'tag')}}/`;
      const { mark } = await scan(world.client, folder);
      await world.write(put(`${folder}new`, 'v'));
      await world.split();
      return commit(world.client, [mark]);
    },
    without: false,
    planted: true,
  },
  {
    bug: 'split-recovery-omits-child',
    title: 'the majority is lost long after a split',
    run: () => actionsFor({ phase: 'done', rows: 'released', child: 'open' }),
    without: ['narrows', 'opens'],
    planted: ['narrows'],
  },
  {
    bug: 'split-recovery-keeps-range',
    title: "the survivor has the child's opening, but not the parent's narrowing",
    run: () => actionsFor({ phase: 'copy', child: 'open' })[0],
    without: 'narrows',
    planted: 'continues',
  },
  {
    bug: 'split-recovery-narrows-abandoned',
    title: 'the survivor is a deposed leader, whose last entry would have narrowed the parent',
    run() {
      const parent = new SplitPartition();
      parent.step(parent.narrowing(parent.begin()));
      parent.step({ step: 'recover', range: whole, opens: true, children: [], abandoned: [cancelled] });
      return parent.apply(put(moves, 'v')).result.type;
    },
    without: 'put',
    planted: 'wrong_epoch',
  },
  {
    bug: 'split-recovery-hides-loss',
    title: "the survivor's replica of the child is incomplete, and the parent has deleted the rows",
    run: () => actionsFor({ phase: 'done', rows: 'released', child: 'filling' })[1],
    without: 'opens without its keys',
    planted: 'opens',
  },
];
