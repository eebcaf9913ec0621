/** Snapshots on whole nodes in virtual time. `test/seeded/snapshots.ts` has the schedules that seeded bugs get wrong. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { snapshotLimits } from '../../../src/api/limits.ts';
import { WriteHold } from '../../../src/cluster/replica/write/write-hold.ts';
import type { BackupCoordinator } from '../../../src/server/service/backup/coordinator.ts';
import type { Cut } from '../../../src/server/service/backup/cut.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import type { ScanEvent } from '../../../src/server/service/scan/delivery.ts';
import { prefixQuery, sleep } from '../../tools/simulator/workload/client.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { get, put } from '../../core/kv/partition.ts';
import { keyIn, lettersOf, n, startBackup, twoLeaders, untilAsked } from './backup-world.ts';
import { fill, holdAll, startCommit } from './range-world.ts';
import {
  closeViews,
  joinCut,
  list,
  openViews,
  partsOf,
  reasonOf,
  snapshotOf,
  startListing,
  startSnapshot,
  valuesOf,
} from './snapshot-world.ts';
import { numbered, SplitWorld } from './split-world.ts';
import { Client, start } from './transaction-world.ts';
import { Nodes, p1 } from './world.ts';

const context = clientContext(5000);

const begin = Reflect.get(WriteHold.prototype, 'begin');

afterEach(() => vi.restoreAllMocks());

/** Repeats each task until `forMs` have passed. */
async function repeat(nodes: Nodes, forMs: number, tasks: readonly (() => Promise<unknown>)[]): Promise<void> {
  const endsAt = nodes.now() + forMs;
  const loop = async (task: () => Promise<unknown>): Promise<void> => {
    while (nodes.now() < endsAt) await task();
  };
  await nodes.done(Promise.all(tasks.map(loop)), forMs + 10_000);
}

/** Sums up how long each replica's writes are held from now on. */
function measurePauses(nodes: Nodes): Map<WriteHold, number> {
  const pausedMs = new Map<WriteHold, number>();
  vi.spyOn(WriteHold.prototype, 'begin').mockImplementation(function (this: WriteHold, ...hold) {
    const resume = begin.apply(this, hold);
    let since: number | undefined = nodes.now();
    const measured = (): void => {
      if (since !== undefined) pausedMs.set(this, (pausedMs.get(this) ?? 0) + nodes.now() - since);
      since = undefined;
      resume?.();
    };
    return resume && measured;
  });
  return pausedMs;
}

describe('many readers of keys that keep changing', () => {
  async function readBesideWrites(partitions: number, forMs: number): Promise<{ pausedMs: number[]; reads: number }> {
    const nodes = await Nodes.start({ partitions, distanceMs: () => 5 });
    const clients = nodes.all.map(({ nodeId }) => new Client(nodes, nodeId));
    const pauses = measurePauses(nodes);
    const writers = clients.map((client, at) => () => client.write(put(keyIn(nodes, 1 + (at % partitions), 'k'), 'v')));
    let reads = 0;
    const reader = (client: Client) => async (): Promise<void> => {
      client.kv.releaseSnapshot(await startSnapshot(client, 'k'), context);
      reads += 1;
    };
    await repeat(nodes, forMs, [...writers, ...[...clients, ...clients, ...clients].map(reader)]);
    return { pausedMs: [...pauses.values()], reads };
  }

  test('pause writes for at most a twentieth of the time, and are all served', async () => {
    const forMs = 3000;
    const { pausedMs, reads } = await readBesideWrites(3, forMs);
    expect(pausedMs).toHaveLength(3);
    expect(Math.min(...pausedMs)).toBeGreaterThan(forMs / 100);
    // A second of the time before counts too, and the last readers are served after the end.
    expect(Math.max(...pausedMs)).toBeLessThan((forMs + 2000) / 20);
    expect(reads).toBeGreaterThan(30);
  });

  test('never pause the only partition', async () => {
    const { pausedMs, reads } = await readBesideWrites(1, 500);
    expect(pausedMs).toEqual([]);
    expect(reads).toBeGreaterThan(50);
  });
});

describe("a readers' cut gives way", () => {
  test('to a backup, which succeeds at its first attempt', async () => {
    const nodes = await twoLeaders();
    const client = new Client(nodes);
    await fill(client, [keyIn(nodes, 1, 'x'), keyIn(nodes, 2, 'y')]);
    const joining = joinCut(client, '');
    await untilAsked(nodes, 'view.hold');
    // Both partitions stay held while the response of n2 is on its way.
    nodes.network.clog(n(2), n(1), 150);
    await nodes.run(10);
    expect(await lettersOf(nodes, startBackup(nodes, 'n3'))).toBe('xy');
    expect(nodes.asked.filter((line) => line.endsWith('backup.hold'))).toHaveLength(2);
    expect(await list(client, '', { snapshot: await client.done(joining) })).toBe('v v');
  });

  test('to a split, which hands over at its first attempt', async () => {
    const world = await SplitWorld.start();
    const { client } = world;
    await world.fill(numbered('k', 10));
    const cut = (await client.done((client.node.backups() as BackupCoordinator).planCut(Infinity))) as Cut;
    const holds: string[] = [];
    vi.spyOn(WriteHold.prototype, 'begin').mockImplementation(function (this: WriteHold, onHeld, giveWay) {
      const reader = { id: '1'.repeat(32), owner: '', from: Buffer.from('k'), to: null };
      // The readers are first by a moment.
      if (giveWay === undefined && holds.length === 0) void cut.take(200, [reader]).then(() => cut.release());
      const resume = begin.call(this, onHeld, giveWay);
      holds.push(`${giveWay === undefined ? 'split' : 'readers'} ${resume === undefined ? 'refused' : 'held'}`);
      return resume;
    });
    await world.split();
    expect(holds).toEqual(['readers held', 'split held']);
    expect(openViews(world.nodes)).toBe(0);
  });
});

test('a stalled lock in a tagged range fails only the page that reaches it', async () => {
  const { nodes, client, other, keys } = await start();
  const prefix = `{${keys[2]}}/`;
  for (const name of 'abcdef') await fill(client, [prefix + name], name);
  holdAll(client, 'decide');
  void startCommit(client, [], { then: [put(keys[0], 'v'), put(`${prefix}e`, 'never')] });
  await nodes.run(700);
  const page = (from: string, snapshot?: string) =>
    other.done(
      startListing(other, prefix, {
        from: Buffer.from(prefix + from),
        limit: 2,
        hold: 'always',
        snapshot,
        timeoutMs: 300,
      }),
    );
  const first = await page('a');
  const second = await page('c', first.snapshot);
  const third = await page('e', second.snapshot);
  expect([first.text, second.text, third.text]).toEqual(['a b', 'c d', 'conflict']);
  // The partitions abort the transaction.
  await nodes.run(5000);
  expect((await page('e', second.snapshot)).text).toBe('e f');
});

describe.each(['before', 'after'] as const)('a snapshot whose keys are overwritten %s', (when) => {
  const keys = numbered('k', 8);
  const old = keys.map(() => 'old').join(' ');

  /** Returns what a scan and a count of the snapshot show at a node that does not hold it. */
  async function readAfter(world: SplitWorld, event: () => Promise<unknown>): Promise<[string, unknown]> {
    const reader = new Client(world.nodes, world.nodes.members[1]);
    await fill(reader, keys, 'old');
    const snapshot = await snapshotOf(reader, 'k');
    const overwrite = (): Promise<void> => fill(reader, [...keys, 'k-added'], 'new');
    if (when === 'before') await overwrite();
    await event();
    if (when === 'after') await overwrite();
    // The holder may be a follower by now, which applies the writes later.
    await world.nodes.run(500);
    const request = { range: prefixQuery(Buffer.from('k')), snapshot, cursor: undefined, mayBeAbandoned: () => false };
    const counted = await reader.done(reader.kv.count(request, context));
    return [await list(reader, 'k', { snapshot }), counted.type === 'counted' ? counted.count : counted];
  }

  test('a change of leader shows the old values', async () => {
    const world = await SplitWorld.start();
    expect(await readAfter(world, () => world.nodes.lead(world.nodes.members[2]!))).toEqual([old, keys.length]);
  });

  test('its replica moves away shows the old values', async () => {
    const world = await SplitWorld.start({ nodes: 4, replicationFactor: 3 });
    const { nodes, client } = world;
    const move = async (): Promise<void> => {
      const admin = client.node.admin()!;
      const options = { dryRun: false, deadlineAt: admin.nowMs() + 5000 };
      await client.done(admin.changeCluster({ type: 'remove_node', nodeId: client.node.nodeId }, options));
      await nodes.until(() => !client.node.stores(p1), 60_000);
      // The node would stop once it has been removed.
      const change = { type: 'cancel_drain', nodeId: client.node.nodeId } as const;
      await client.done(admin.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + 5000 }));
      await nodes.run(1000);
    };
    expect(await readAfter(world, move)).toEqual([old, keys.length]);
  });

  test('a split shows the old values', async () => {
    const world = await SplitWorld.start();
    expect(await readAfter(world, () => world.split())).toEqual([old, keys.length]);
  });
});

test("a slow stream of quiet keys survives its holder's loss, although the log has been compacted since it began", async () => {
  const raft = { logKeepEntries: 40, compactEntriesMin: 5 };
  const nodes = await Nodes.start({ settings: { raft, limits: { scanPageBytesMax: 1, scanPieceKeysMax: 2 } } });
  await nodes.lead('n1');
  const client = new Client(nodes, 'n2');
  const keys = numbered('quiet/', 12);
  for (const key of keys) await fill(client, [key], key);
  const beganAt = nodes.replica('n1').status().lastIndex;
  const request = { query: prefixQuery(Buffer.from('quiet/')), limit: undefined };
  const stream = client.kv.scanStream(request, context, new RequestMemory(client.kv.memory));
  if (stream.type !== 'stream') return expect.unreachable(stream.detail);
  const events = stream.events[Symbol.asyncIterator]();
  const seen: string[] = [];
  const readNext = async (): Promise<boolean> => {
    const { value: event } = (await client.done(events.next())) as IteratorYieldResult<ScanEvent>;
    seen.push(event.type === 'items' ? valuesOf(event.items) : event.type === 'end' ? 'end' : reasonOf(event));
    return event.type === 'items';
  };
  // The log then covers 20 seconds.
  const writeFor = (ms: number): Promise<void> =>
    repeat(nodes, ms, [() => client.write(put('other', 'v')).then(() => sleep(nodes.world.scheduler, 500))]);
  await readNext();
  await writeFor(40_000);
  nodes.node('n1').kill();
  await writeFor(25_000);
  expect(nodes.replica('n2').changes.entryAt(beganAt + 20)).toBeUndefined();
  while (await readNext());
  expect(seen.join(' ')).toBe([...keys, 'end'].join(' '));
});

describe('while the holder of its view is frozen, a snapshot', () => {
  async function freezeHolder(): Promise<{ nodes: Nodes; client: Client; snapshot: string }> {
    const nodes = await Nodes.start();
    await nodes.lead('n1');
    const client = new Client(nodes, 'n2');
    await fill(client, ['k1', 'k2'], 'old');
    const snapshot = await snapshotOf(client, 'k');
    nodes.node('n1').pause();
    return { nodes, client, snapshot };
  }

  test('of unchanged keys continues at the next leader, within the timeout of one request', async () => {
    const { client, snapshot } = await freezeHolder();
    const page = await client.done(startListing(client, 'k', { snapshot, limit: 1, hold: 'always' }));
    expect(page.text).toBe('old');
    expect(partsOf(client, page.snapshot!)[0]?.holder).toMatch(/n[23]/);
  });

  test('of changed keys fails in a way that can be retried, and is whole once the holder runs again', async () => {
    const { nodes, client, snapshot } = await freezeHolder();
    await nodes.until(() => nodes.leaders().length === 2);
    await fill(client, ['k2'], 'new');
    expect(await list(client, 'k', { snapshot, timeoutMs: 1000 })).toBe('overloaded');
    nodes.node('n1').resume();
    expect(await list(client, 'k', { snapshot })).toBe('old old');
  });
});

test('a wiped node that has not learnt its cluster yet does not call an id invalid', async () => {
  const { nodes, client, keys } = await start();
  await fill(client, keys, 'old');
  const snapshot = await snapshotOf(client, 'k');
  const wiped = nodes.node('n3');
  wiped.kill();
  wiped.wipe();
  wiped.start();
  await nodes.untilEvent(() => wiped.state() === 'up', 1000);
  expect(wiped.servicePorts()?.clusterId()).toBeUndefined();
  expect(await list(new Client(nodes, 'n3'), 'k', { snapshot })).toBe('no_leader');
  expect(await list(client, 'k', { snapshot })).toBe('old old old');
});

test('a snapshot is closed a minute after its last read or renewal', async () => {
  const { nodes, client, keys } = await start();
  await fill(client, keys, 'old');
  const [idle, renewed] = [await snapshotOf(client, 'k'), await snapshotOf(client, 'k')];
  await fill(client, keys, 'new');
  await nodes.run(snapshotLimits.idleMsMax - 1000);
  expect(openViews(nodes)).toBe(6);
  await client.done(client.kv.renewSnapshot(renewed, context));
  await nodes.run(2500);
  expect(openViews(nodes)).toBe(3);
  expect(await list(client, 'k', { snapshot: idle })).toBe('snapshot_expired');
  expect(await list(client, 'k', { snapshot: renewed })).toBe('old old old');
  await nodes.run(snapshotLimits.idleMsMax + 1500);
  expect(openViews(nodes)).toBe(0);
});

test('a locked key whose TTL has ended is in a snapshot until its transaction ends without renewing it', async () => {
  const { nodes, client, other, keys } = await start();
  await client.done(client.write(put(keys[2], 'locked', { ttlMs: 300 })));
  const decide = holdAll(client, 'decide');
  const reading = startCommit(client, [], { then: [get(keys[2]), put(client.keys('x')[0], 'v')] });
  await nodes.run(400);
  await fill(other, [client.keys('y')[2]]);
  const snapshot = await snapshotOf(other, 'k');
  await decide();
  expect(await client.done(reading)).toBe(true);
  expect(await list(other, 'k')).toBe('');
  expect(await list(other, 'k', { snapshot })).toBe('locked');
  // No later state can stand in for the view.
  await closeViews(nodes, other, snapshot);
  expect(await list(other, 'k', { snapshot })).toBe('snapshot_expired');
});
