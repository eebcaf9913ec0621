/** Stories for the seeded bugs in retries, expiry, conditions, scans and digests. */
import type { ReplicaOutcome } from '../../src/cluster/replica/outcomes.ts';
import { sessionName, sessionRequestName } from '../../src/core/kv/sessions.ts';
import { unconditional } from '../../src/core/kv/types.ts';
import type { Replica } from '../../src/cluster/replica/replica.ts';
import { DigestJobs } from '../../src/cluster/scrub/digest-jobs.ts';
import { defaults } from '../../src/config/config.ts';
import type { LogIndex } from '../../src/core/raft/types.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { openMemoryStorage, type MemoryStorage } from '../tools/simulator/memory-storage.ts';
import { named, Partition, put } from '../core/kv/partition.ts';
import { World, type Asked } from '../cluster/replica/world.ts';
import { VirtualClock } from '../cluster/virtual-clock.ts';
import { serveNow } from '../network/rpc/serve.ts';
import {
  append,
  del,
  entries,
  hardState,
  installOf,
  logWrite,
  machineState,
  p1,
  put as putValue,
  settled,
  stage,
  stateOf,
  transferFrom,
  value,
} from '../storage/building.ts';
import type { Story } from './story.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const dedup = named('increment');

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(undefined, limits);
  await world.elect('n1');
  return world;
}

function outcomeOf({ outcomes }: Asked): ReplicaOutcome {
  const [outcome] = outcomes;
  if (outcome === undefined) throw new Error('nothing was answered yet');
  return outcome;
}

function wordOf(asked: Asked): string {
  const outcome = outcomeOf(asked);
  if (outcome.type !== 'done') return outcome.type;
  return outcome.replayed ? `${outcome.result.type} again` : outcome.result.type;
}

async function valueOf(world: World, leader: string, key: string): Promise<string | undefined> {
  const asked = world.get(leader, key);
  await world.settle();
  const outcome = outcomeOf(asked);
  if (outcome.type !== 'value') return outcome.type;
  return outcome.record && Buffer.from(outcome.record.value).toString();
}

async function eitherLeads(world: World, names: readonly NodeId[]): Promise<NodeId> {
  for (let ticks = 0; ticks < 100; ticks += 1) {
    const leader = names.find((name) => world.leaders.get(name)?.nodeId === name);
    if (leader !== undefined) return leader;
    await world.ticks(1);
  }
  throw new Error('nobody was elected');
}

async function sumOf(storage: MemoryStorage): Promise<string> {
  const reading = await storage.openBarrier(p1, 1 as LogIndex)?.reached;
  while ((await reading?.read(1000))?.done === false) continue;
  return Buffer.from(reading?.digest().sum ?? []).toString('hex');
}

export const stories: readonly Story[] = [
  {
    bug: 'dedup-by-node',
    title: 'a retry through the next leader is applied a second time',
    run: async () => {
      const world = await ledByN1();
      world.propose('n1', put('a', 'one'), { dedup });
      await world.settle();
      world.cut.add(n1);
      const repeat = world.propose(await eitherLeads(world, [n2, n3]), put('a', 'one'), { dedup });
      await world.settle();
      return wordOf(repeat);
    },
    without: 'put again',
    planted: 'put',
  },
  {
    bug: 'snapshot-resumed-uncompared',
    title: "a restarted follower mixes the start of one leader's snapshot with the rest of the next one's",
    run: async () => {
      const limits = { logKeepEntries: 10, compactEntriesMin: 3 };
      const slow = { chunkBytes: 200, bytesPerSecondMax: 2000 };
      const world = await World.start(undefined, limits, slow, () => ({ snapshotResumeMs: 30_000 }));
      await world.elect('n1');
      world.cut.add(n3);
      for (let i = 0; i < 50; i += 1) world.put('n1', `k${i}`, 'old', 60_000);
      await world.settle();
      await world.ticks(26);
      world.cut.delete(n3);
      await world.ticks(4);
      await world.kill('n3');
      world.put('n1', 'k0', 'new');
      await world.ticks(6);
      world.node('n1').leadership.transfer(n2);
      await world.elect('n2');
      world.host(n3);
      await world.ticks(60);
      return value(world.storage('n3'), p1, 'k0');
    },
    without: 'new',
    planted: 'old',
  },
  {
    bug: 'dedup-not-in-snapshot',
    title: 'a leader that caught up by snapshot applies a retry again',
    run: async () => {
      const world = await ledByN1({ logKeepEntries: 10, compactEntriesMin: 3 });
      world.cut.add(n3);
      world.propose('n1', put('a', 'one'), { dedup, timeoutMs: 60_000 });
      for (let i = 0; i < 50; i += 1) world.put('n1', `k${i}`, 'v', 60_000);
      await world.settle();
      await world.ticks(26);
      world.cut.delete(n3);
      await world.ticks(10);
      world.cut.add(n1);
      world.isLost = ({ from, message }) => from === n2 && message.type.endsWith('VoteRequest');
      await world.elect('n3');
      world.isLost = () => false;
      const repeat = world.propose('n3', put('a', 'one'), { dedup });
      await world.settle();
      return wordOf(repeat);
    },
    without: 'put again',
    planted: 'put',
  },
  {
    bug: 'ttl-reset-at-leader-change',
    title: 'a key outlives its TTL by the time that passed before the leader change',
    run: async () => {
      const world = await ledByN1({ quiesceTicks: 0 });
      world.propose('n1', put('a', 'one', { ttlMs: 20_000 }));
      await world.ticks(300);
      world.cut.add(n1);
      const leader = await eitherLeads(world, [n2, n3]);
      await world.ticks(100 + 20);
      return valueOf(world, leader, 'a');
    },
    without: undefined,
    planted: 'one',
  },
  {
    bug: 'expiry-by-local-clock',
    title: 'a leader whose wall clock jumps expires a key an hour early',
    run: async () => {
      const world = await ledByN1();
      world.propose('n1', put('a', 'one', { ttlMs: 3_600_000 }));
      await world.ticks(2);
      const wallMs = world.clock.wallMs();
      Object.assign(world.clock, { wallMs: () => wallMs + 4_000_000 });
      await world.ticks(10);
      return valueOf(world, 'n1', 'a');
    },
    without: 'one',
    planted: undefined,
  },
  {
    bug: 'late-expiry-deletes-renewed',
    title: 'a sweep that found the old version deletes the renewed key',
    run: async () => {
      const world = await ledByN1();
      world.propose('n1', put('a', 'one', { ttlMs: 1000 }));
      await world.settle();
      world.stalled.add(n1).add(n2).add(n3);
      await world.advance(1000);
      // This put enters the log before the sweep, which lists the old version.
      world.propose('n1', put('a', 'renewed', { ttlMs: 10_000 }), { timeoutMs: 5000 });
      await world.ticks(3);
      world.stalled.clear();
      await world.ticks(10);
      return valueOf(world, 'n1', 'a');
    },
    without: 'renewed',
    planted: undefined,
  },
  {
    bug: 'condition-before-log',
    title: 'two concurrent creates of the same key both succeed',
    run: async () => {
      const world = await ledByN1();
      const conditions = { ...unconditional, noneMatch: 'any' } as const;
      const both = ['mine', 'yours'].map((value) => world.propose('n1', put('a', value, { conditions })));
      await world.settle();
      return both.map(wordOf);
    },
    without: ['put', 'condition_failed'],
    planted: ['put', 'put'],
  },
  {
    bug: 'scan-skips-at-border',
    title: 'the first key that does not fit in a page is skipped',
    run: async () => {
      const world = await ledByN1();
      for (const key of ['a', 'b', 'c', 'd']) world.put('n1', key, 'v');
      await world.settle();
      const found: string[] = [];
      let after: Uint8Array | undefined;
      do {
        const from = after === undefined ? Buffer.alloc(0) : Buffer.from([...after, 0]);
        const asked = world.range('n1', { from, limit: 2 });
        for (let turns = 0; turns < 20 && asked.outcomes.length === 0; turns += 1) await world.settle();
        const outcome = outcomeOf(asked);
        if (outcome.type !== 'values') throw new Error(outcome.type);
        found.push(...outcome.page.values.map(({ key }) => Buffer.from(key).toString()));
        after = outcome.page.moreAfter;
      } while (after !== undefined);
      return found.join('');
    },
    without: 'abcd',
    planted: 'abd',
  },
  {
    bug: 'index-misses-writes',
    title: 'a range that was listed before does not show a new key',
    run: async () => {
      const world = await ledByN1();
      let found = '';
      for (const key of ['a', 'b', 'c']) {
        world.put('n1', key, 'v');
        await world.settle();
        const asked = world.range('n1', { from: Buffer.alloc(0), limit: 10 });
        for (let turns = 0; turns < 20 && asked.outcomes.length === 0; turns += 1) await world.settle();
        const outcome = outcomeOf(asked);
        if (outcome.type !== 'values') throw new Error(outcome.type);
        found = outcome.page.values.map((value) => Buffer.from(value.key).toString()).join('');
      }
      return found;
    },
    without: 'abc',
    planted: 'ab',
  },
  {
    bug: 'lease-marks-read-later',
    title: 'a key is renamed while a page with lease marks is read',
    run: async () => {
      const storage = (await ledByN1()).storage('n1');
      storage.stageState(p1, [putValue('old', 'v', 8), { type: 'lease_count', count: 1 }], machineState(8));
      const range = { from: Buffer.alloc(0), to: undefined, reverse: false, keysOnly: false, limit: 9, bytesMax: 99 };
      const page = storage.values(p1, { ...range, dueBy: 0, dueMax: 9, markLeased: true });
      storage.stageState(p1, [del('old'), putValue('new', 'v', 9)], machineState(9));
      return (await page).values.map(({ key }) => Buffer.from(key).toString());
    },
    without: ['old'],
    planted: [],
  },
  {
    bug: 'digest-of-places',
    title: 'a replica that installed a snapshot has a different digest than its sender',
    run: async () => {
      const source = await openMemoryStorage({ automatic: true });
      await append(source, logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }));
      source.stageState(p1, [putValue('a', 'one')], stateOf({ a: 'one' }, 1));
      await settled(source);
      const target = await openMemoryStorage({ automatic: true });
      const transfer = await transferFrom(source, p1);
      await stage(target, p1, transfer);
      await append(target, installOf(p1, transfer));
      await settled(target);
      const [one, other] = [await sumOf(source), await sumOf(target)];
      return one === other;
    },
    without: true,
    planted: false,
  },
  {
    bug: 'slices-confused',
    title: "a late request for an earlier slice of an idle partition gets that slice's digest taken for the next one",
    run: async () => {
      const storage = await openMemoryStorage({ automatic: true });
      await append(storage, logWrite(p1, { hardState: hardState(1), entries: entries(1, 1, 1) }));
      storage.stageState(p1, [putValue('a', 'one')], stateOf({ a: 'one' }, 1));
      await settled(storage);
      const replica = {
        partition: p1,
        replicaId: 2,
        hostOf: () => n1,
        status: () => ({ term: 1 }),
        machineState: () => ({ appliedIndex: 1 }),
      } as unknown as Replica;
      const clock = new VirtualClock();
      const ignore = (): void => undefined;
      const events = { onRoundEnded: ignore, onDiffers: ignore, onFailure: ignore };
      const jobs = new DigestJobs({ clock, limits: defaults.scrub, storage, replica: () => replica, ...events });
      const ask = (kind: string, from: string): unknown => {
        const slice = { from: Buffer.from(from), bytesMax: 1 };
        return serveNow(jobs, kind, { partition: p1, from: 1, to: 2, term: 1, index: 1, slice }, n1);
      };
      ask('digest.begin', '');
      await clock.advance(1000);
      return (ask('digest.result', 'z') as { readonly type: string }).type;
    },
    without: 'refused',
    planted: 'taken',
  },
  {
    bug: 'session-recreated',
    title: "a request is repeated after its session's record was removed",
    run() {
      const partition = new Partition();
      const name = sessionName(1, Buffer.from('session'));
      const request = { dedup: { ...dedup, name: sessionRequestName(name, 1, 0) } };
      partition.apply(put('k', 'v'), request);
      const forget = [...partition.remembered.values()].map(({ at }) => ({ name, at }));
      partition.apply({ type: 'sweep', expire: [], forget });
      return partition.apply(put('k', 'v'), request).result.type;
    },
    without: 'session_expired',
    planted: 'put',
  },
];
