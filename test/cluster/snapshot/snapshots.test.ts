/** A follower that needs compacted entries gets a snapshot, and continues as if it had never been away. */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { decodeChunk } from '../../../src/storage/snapshot/snapshot-chunk.ts';
import { leaseTable } from '../../../src/storage/system-tables/leases.ts';
import { p1 } from '../../storage/building.ts';
import { World } from '../replica/world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const tiny = { logKeepEntries: 10, compactEntriesMin: 3 };
/** Long enough that a leader considers a follower unresponsive, and no longer retains its log for it. */
const forgotten = 26;
const aWhile = 6;

async function putMany(world: World, name: string, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) world.put(name, `k${i}`, `v${i}`, 60_000);
  await world.settle();
}

/** n3 was isolated while n1 and n2 compacted the entries that it needs. */
async function worldWithLaggard(snapshots: Parameters<typeof World.start>[2] = {}): Promise<World> {
  const world = await World.start(undefined, tiny, snapshots, () => ({ snapshotResumeMs: 30_000 }));
  await world.elect('n1');
  await putMany(world, 'n1', 3);
  await world.ticks(aWhile);
  world.cut.add(n3);
  await putMany(world, 'n1', 50);
  await world.ticks(forgotten);
  expect(world.node('n1').status().firstIndex).toBeGreaterThan(world.node('n3').status().lastIndex + 1);
  return world;
}

function requestsOf(world: World): string[] {
  const kinds: string[] = [];
  world.onRequest = (kind) => void kinds.push(kind.slice('snapshot.'.length));
  return kinds;
}

describe('a follower that lacks compacted entries', () => {
  test('refuses a snapshot that has lost its lease records on the way', async () => {
    const world = await worldWithLaggard({ chunkBytes: 1 });
    world.propose('n1', { type: 'lease', step: 'grant', home: 1, ttlMs: 600_000, owner: '' });
    await world.ticks(aWhile);
    const storage = world.storage('n3');
    const stage = storage.stageSnapshotChunk.bind(storage);
    let lost = 0;
    storage.stageSnapshotChunk = async (partition, chunk) => {
      const isLease = decodeChunk(partition, chunk).some(({ name }) => name.subarray(0, 2).equals(leaseTable.prefix));
      if (!isLease || lost++ > 0) await stage(partition, chunk);
    };
    const kinds = requestsOf(world);
    world.cut.delete(n3);
    for (let tick = 0; tick < 200 && world.node('n3').machineState().keys < 50; tick += 1) await world.ticks(1);
    const lease = { home: 1, revision: 55 };
    expect(world.storage('n1').state(p1).lease(lease)).toBeDefined();
    expect(storage.state(p1).lease(lease)).toBeDefined();
    expect(kinds.filter((kind) => kind === 'end')).toHaveLength(2);
  });

  test('gets a snapshot that restores its state, log and clock, and then the later entries', async () => {
    const world = await worldWithLaggard();
    const kinds = requestsOf(world);
    const leader = world.node('n1');
    const follower = world.node('n3');
    const before = follower.machineState();
    world.cut.delete(n3);
    await world.ticks(aWhile);
    expect(world.snapshotsDue).toEqual([{ partition: 1, from: 1, to: { replicaId: 3, nodeId: n3 }, term: 1 }]);
    expect(kinds).toEqual(['begin', 'chunk', 'end']);
    expect(follower.machineState()).toEqual(leader.machineState());
    expect(follower.machineState().logTime).toBeGreaterThan(before.logTime);
    expect(follower.status()).toMatchObject({ firstIndex: 55, lastIndex: 54, commitIndex: 54, appliedIndex: 54 });
    expect(
      Buffer.from(
        world
          .storage('n3')
          .state(1 as never)
          .get(Buffer.from('k49'))?.value ?? [],
      ).toString(),
    ).toBe('v49');

    // It accepts entries again, and counts towards a majority.
    world.cut.add(n2);
    const put = world.put('n1', 'after', 'x');
    await world.settle();
    expect(put.outcomes).toEqual([expect.objectContaining({ type: 'done' })]);
    await world.ticks(aWhile);
    expect(follower.machineState()).toEqual(leader.machineState());
  });

  test('can lead at once, and reads everything', async () => {
    const world = await worldWithLaggard();
    world.cut.delete(n3);
    await world.ticks(aWhile);
    world.node('n1').leadership.transfer(n3);
    await world.elect('n3');
    const get = world.get('n3', 'k42');
    await world.settle();
    const [outcome] = get.outcomes;
    expect(outcome?.type === 'value' && Buffer.from(outcome.record?.value ?? []).toString()).toBe('v42');
  });

  test('continues from the log time of the snapshot, because its own paused while it was down', async () => {
    const world = await worldWithLaggard();
    await world.kill('n3');
    await world.ticks(200);
    await putMany(world, 'n1', 1);
    await world.ticks(aWhile);
    const { logTime } = world.node('n1').machineState();
    // Heartbeats carry log time too, so it is removed from them.
    world.onSent = ({ message }) => {
      if (message.type === 'Heartbeat') Object.assign(message, { logTime: 0 });
    };
    world.host(n3);
    world.cut.delete(n3);
    await world.ticks(aWhile);
    expect(world.snapshotsDue).toHaveLength(1);
    expect(world.node('n1').leadership.transfer(n3)).toEqual({ type: 'started' });
    await world.elect('n3');
    await putMany(world, 'n3', 1);
    expect(world.node('n3').machineState().logTime).toBeGreaterThan(logTime);
  });

  test('keeps the transfer open until the log write that installs the snapshot is durable', async () => {
    const world = await worldWithLaggard();
    const { receiver } = world.snapshots.get(n3)!;
    world.onRequest = (kind) => {
      if (kind === 'snapshot.end') world.stalled.add(n3);
    };
    world.cut.delete(n3);
    await world.ticks(aWhile);
    expect([world.stalled.has(n3), receiver.status().length]).toEqual([true, 1]);
    world.stalled.clear();
    await world.settle();
    expect(receiver.status()).toEqual([]);
  });

  test('keeps the whole snapshot after a crash', async () => {
    const world = await worldWithLaggard();
    world.cut.delete(n3);
    await world.ticks(aWhile);
    await putMany(world, 'n1', 2);
    await world.ticks(aWhile);
    const before = world.node('n3').machineState();
    await world.kill('n3');
    world.host(n3);
    await world.ticks(aWhile);
    expect(world.node('n3').machineState()).toEqual(before);
    expect(world.node('n3').status().commitIndex).toBe(56);
    expect(world.snapshotsDue).toHaveLength(1);
  });

  test('catches up in many chunks while writes continue', async () => {
    const world = await worldWithLaggard({ chunkBytes: 200 });
    const kinds = requestsOf(world);
    world.cut.delete(n3);
    for (let round = 0; round < 10; round += 1) {
      await putMany(world, 'n1', 5);
      await world.ticks(1);
    }
    await world.ticks(aWhile);
    expect(kinds.filter((kind) => kind === 'chunk').length).toBeGreaterThan(5);
    expect(kinds.filter((kind) => kind === 'begin')).toHaveLength(1);
    expect(world.node('n3').machineState()).toEqual(world.node('n1').machineState());
  });

  test('resumes an interrupted transfer', async () => {
    const whole = await worldWithLaggard({ chunkBytes: 200 });
    const wholeKinds = requestsOf(whole);
    whole.cut.delete(n3);
    await whole.ticks(20);

    const world = await worldWithLaggard({ chunkBytes: 200 });
    const kinds = requestsOf(world);
    const note = world.onRequest;
    world.onRequest = (kind) => {
      note(kind);
      if (kinds.filter((each) => each === 'chunk').length === 3) world.cut.add(n3);
    };
    world.cut.delete(n3);
    await world.ticks(3);
    expect(kinds).toEqual(['begin', 'chunk', 'chunk', 'chunk']);
    expect(world.node('n3').status().commitIndex).toBeLessThan(10);
    world.onRequest = note;
    world.cut.delete(n3);
    // The sender reports the failure only after `retryDelayMs`.
    await world.ticks(20);
    expect(world.node('n3').machineState()).toEqual(world.node('n1').machineState());
    expect(world.snapshotsDue).toHaveLength(2);
    expect(kinds.filter((kind) => kind === 'begin')).toHaveLength(2);
    expect(kinds.filter((kind) => kind === 'chunk')).toEqual(wholeKinds.filter((kind) => kind === 'chunk'));
  });

  test('resumes a transfer after a power failure', async () => {
    const world = await worldWithLaggard({ chunkBytes: 200, bytesPerSecondMax: 2000 });
    const kinds = requestsOf(world);
    const chunks = (): number => kinds.splice(0).filter((kind) => kind === 'chunk').length;
    world.cut.delete(n3);
    await world.ticks(14);
    await world.kill('n3');
    const before = chunks();
    await putMany(world, 'n1', 5);
    await world.ticks(aWhile);
    world.host(n3);
    await world.ticks(60);
    expect(world.node('n3').machineState()).toEqual(world.node('n1').machineState());
    expect(chunks()).toBeLessThan(before);
  });

  test('pins the log of the leader at the snapshot index, however long the transfer takes', async () => {
    const world = await worldWithLaggard({ chunkBytes: 200, bytesPerSecondMax: 2000 });
    world.cut.delete(n3);
    await world.ticks(1);
    const { lastIndex } = world.node('n1').status();
    for (let round = 0; round < 10; round += 1) {
      await putMany(world, 'n1', 5);
      await world.ticks(1);
    }
    expect(world.node('n3').status().commitIndex).toBeLessThan(lastIndex);
    expect(world.node('n1').status().firstIndex).toBeLessThanOrEqual(lastIndex + 1);
    expect(world.node('n1').status().lastIndex).toBeGreaterThan(lastIndex + 40);
    await world.ticks(80);
    expect(world.node('n3').machineState()).toEqual(world.node('n1').machineState());
    // One snapshot was enough.
    expect(world.snapshotsDue).toHaveLength(1);
  });

  test('gets no more chunks from a deposed leader', async () => {
    const world = await worldWithLaggard({ chunkBytes: 200, bytesPerSecondMax: 2000 });
    world.cut.delete(n3);
    await world.ticks(2);
    expect(world.snapshots.get(n1)?.sender.status().transfers).toHaveLength(1);
    world.node('n1').leadership.transfer(n2);
    await world.ticks(aWhile);
    expect(world.leaders.get(n1)?.nodeId).toBe(n2);
    expect(world.snapshots.get(n1)?.sender.status().transfers).toEqual([]);
    await world.ticks(100);
    expect(world.node('n3').machineState()).toEqual(world.node('n2').machineState());
  });
});

describe('a client of a replica that installs a snapshot', () => {
  /** n1 led, was isolated with an unreplicated write, and returns after n2 has compacted its log. */
  async function oldLeaderWithWrite(): Promise<{
    readonly world: World;
    readonly lost: { readonly outcomes: unknown[] };
  }> {
    const world = await World.start(undefined, tiny);
    await world.elect('n1');
    await putMany(world, 'n1', 3);
    world.cut.add(n1);
    const lost = world.put('n1', 'lost', 'x', 600_000);
    await world.settle();
    await world.elect('n2');
    await putMany(world, 'n2', 50);
    await world.ticks(forgotten);
    expect(lost.outcomes).toEqual([]);
    return { world, lost };
  }

  test('gets an unknown outcome for a write that the snapshot covers', async () => {
    const { world, lost } = await oldLeaderWithWrite();
    world.cut.clear();
    await world.ticks(aWhile);
    expect(world.node('n1').machineState()).toEqual(world.node('n2').machineState());
    expect(lost.outcomes).toEqual([expect.objectContaining({ type: 'unknown' })]);
  });

  test('reads and writes there afterwards, when it leads again', async () => {
    const { world } = await oldLeaderWithWrite();
    world.cut.clear();
    await world.ticks(aWhile);
    expect(world.node('n2').leadership.transfer(n1)).toEqual({ type: 'started' });
    await world.elect('n1');
    const get = world.get('n1', 'k49');
    const put = world.put('n1', 'k49', 'new');
    await world.settle();
    expect(get.outcomes).toEqual([expect.objectContaining({ type: 'value' })]);
    expect(put.outcomes).toEqual([expect.objectContaining({ type: 'done' })]);
  });
});

describe('a replica that is offered a snapshot', () => {
  test('wants it only if it is the addressee, the term is not stale, and the index is not applied yet', async () => {
    const world = await worldWithLaggard();
    const follower = world.node('n3');
    const offer = { to: 3 as never, term: 1 as never, index: 40 as never };
    expect(follower.wantsSnapshot(offer)).toEqual({ type: 'yes' });
    expect(follower.wantsSnapshot({ ...offer, to: 2 as never })).toMatchObject({ type: 'refused' });
    expect(follower.wantsSnapshot({ ...offer, term: 0 as never })).toMatchObject({ type: 'refused' });
    const { appliedIndex } = follower.status();
    expect(follower.wantsSnapshot({ ...offer, index: appliedIndex })).toEqual({ type: 'not_needed' });
  });

  test('installs nothing around a stop, and leaves no caller waiting', async () => {
    const world = await worldWithLaggard();
    const machineState = world.node('n1').machineState();
    const staged = { partition: 1 as never, request: {} as never, machineState };
    const before = world.node('n3').install(staged);
    world.node('n3').stop();
    expect(await before).toBe('stopped');
    expect(await world.node('n3').install(staged)).toBe('stopped');
  });
});
