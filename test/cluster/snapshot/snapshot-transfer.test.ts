/** A leader sends its state to a replica that needs compacted entries, over an unreliable network. */
import { describe, expect, it } from 'vitest';
import { decodeConfiguration } from '../../../src/core/raft/configuration.ts';
import { machineState, stateOf } from './snapshot-fakes.ts';
import { founding, limits, p1, target, World, type Fate } from './snapshot-world.ts';

const installed = { type: 'installed', index: 100 };

describe('a snapshot transfer', () => {
  it('carries the whole state, its machine state and its configuration', async () => {
    const world = new World();
    world.source();
    expect(world.send()).toBe(true);
    await world.clock.advance(500);
    expect(world.outcomes).toEqual([installed]);
    const [received] = world.node().installed;
    expect(received).toEqual({
      partition: p1,
      state: stateOf(40),
      machineState: machineState(100, stateOf(40)),
      request: {
        type: 'InstallSnapshot',
        from: 1,
        to: 2,
        term: 5,
        index: 100,
        snapshotTerm: 2,
        configuration: { index: 0, configuration: decodeConfiguration(founding) },
      },
    });
    expect(world.kinds()).toEqual(['begin', ...Array<string>(5).fill('chunk'), 'end']);
    expect(world.chunksUnderWayMax).toBe(5);
    expect(world.openSnapshots()).toBe(0);
    expect(world.sender.status().transfers).toEqual([]);
    expect(world.node().receiver.status()).toEqual([]);
    expect(world.clock.pendingTimers()).toBeLessThanOrEqual(world.sent.length); // of the requests alone
  });

  it('pauses between chunks, in proportion to the time of the busier node', async () => {
    const spacingAt = async (readMs: number, stagingMs: number): Promise<number> => {
      const world = new World({ pauseFactor: 2, bytesPerSecondMax: 1e9 });
      world.source(p1, 400).readMs = readMs;
      world.node().staging.delayMs = stagingMs;
      world.send();
      await world.clock.advance(3000);
      const [before, last] = world.sent.slice(-3, -1);
      return last!.at - before!.at;
    };
    expect([await spacingAt(1, 10), await spacingAt(10, 1), await spacingAt(2, 2)]).toEqual([30, 30, 6]);
  });

  it('stages chunks in their order if they overtake each other', async () => {
    const world = new World();
    world.source();
    world.fate = ({ payload }) => ({ lateMs: 60 - 10 * Number(payload['sequence'] ?? 5) });
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes).toEqual([installed]);
    expect([...world.node().installed[0]!.state]).toEqual([...stateOf(40)]);
  });

  it('carries an empty state', async () => {
    const world = new World();
    world.source(p1, 0);
    world.send();
    await world.clock.advance(100);
    expect(world.outcomes).toEqual([installed]);
    expect(world.node().installed[0]?.state.size).toBe(0);
    expect(world.kinds()).toEqual(['begin', 'end']);
  });

  it('brings the configuration in force at the snapshot', async () => {
    const world = new World();
    world.source().configuration = { index: 60 as never, body: founding };
    world.send();
    await world.clock.advance(500);
    expect(world.node().installed[0]?.request.configuration.index).toBe(60);
    expect(world.node().staging.completed.get(p1)?.configuration).toEqual({
      index: 60,
      body: new Uint8Array(founding),
    });
  });

  it('is not needed when the replica has applied as much', async () => {
    const world = new World();
    world.source();
    world.node().appliedIndex.set(p1, 100);
    world.send();
    await world.clock.advance(10);
    expect(world.outcomes).toEqual([{ type: 'not_needed' }]);
    expect(world.kinds()).toEqual(['begin']);
    expect(world.openSnapshots()).toBe(0);
  });

  it('ends without an install if the replica no longer needs it, and drops the staged data', async () => {
    const world = new World();
    world.source();
    world.node().installs = 'not_needed';
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes).toEqual([{ type: 'not_needed' }]);
    expect(world.node().staging.staged.get(p1)?.size).toBe(0);
  });

  it('reports a failure after a delay, and ignores new requests until then', async () => {
    const world = new World();
    world.source();
    world.node().wanted = { type: 'refused', reason: 'no such replica' };
    world.send();
    await world.clock.advance(limits.retryDelayMs);
    expect(world.send()).toBe(false);
    expect(world.outcomes).toEqual([]);
    await world.clock.advance(10);
    expect(world.outcomes).toEqual([{ type: 'refused', reason: 'no such replica' }]);
    expect(world.openSnapshots()).toBe(0);
    expect(world.send()).toBe(true);
  });
});

describe('an interrupted transfer', () => {
  /** The connection is lost at the third chunk, once. */
  async function broken(fate: Fate = 'cut'): Promise<World> {
    const world = new World();
    world.source();
    let chunks = 0;
    world.fate = ({ kind }) => (kind === 'snapshot.chunk' && ++chunks === 3 ? fate : 'arrives');
    world.send();
    await world.clock.advance(limits.chunkTimeoutMs + limits.retryDelayMs + 20);
    expect(world.outcomes).toMatchObject([{ type: 'failed' }]);
    return world;
  }

  it.each<Fate>(['cut', 'lost', 'answer_lost'])('goes on where it was: %s', async (fate) => {
    const world = await broken(fate);
    expect(world.openSnapshots()).toBe(1);
    expect(world.sender.pinnedIndex(p1)).toBe(100);
    expect(world.sender.progress(p1, target().to.replicaId)).toMatchObject({
      index: 100,
      sentBytes: world.sender.status().bytesSent,
    });
    world.source().index = 105; // a new snapshot would show it
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual(installed);
    expect(world.node().installed[0]?.state).toEqual(stateOf(40));
    expect(world.node().staging.chunks).toBe(5);
    expect(world.kinds().filter((kind) => kind === 'chunk')).toHaveLength(fate === 'answer_lost' ? 5 : 8);
    expect(world.node().staging.begun).toBe(1);
    expect(world.openSnapshots()).toBe(0);
    expect(world.sender.pinnedIndex(p1)).toBeUndefined();
  });

  it('does not reuse the buffer of an unacknowledged chunk, which may still be queued', async () => {
    const world = await broken('lost');
    const records = () => world.sent.flatMap(({ payload }) => (payload['records'] as Uint8Array | undefined) ?? []);
    const unanswered = records()[2] as Uint8Array;
    const before = Buffer.from(unanswered);
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual(installed);
    expect(before.equals(unanswered)).toBe(true);
    const memory = records().map(({ buffer }) => buffer);
    expect(memory.filter((buffer) => buffer === unanswered.buffer)).toHaveLength(1);
  });

  it('reuses the buffers of acknowledged chunks', async () => {
    const world = new World({ bytesPerSecondMax: 200_000 });
    world.source(p1, 400);
    world.send();
    await world.clock.advance(500);
    expect(world.node().installed[0]?.state).toEqual(stateOf(400));
    const memory = world.sent.flatMap(({ payload }) => (payload['records'] as Uint8Array | undefined)?.buffer ?? []);
    expect(new Set(memory).size).toBeLessThan(8);
  });

  it('starts over from a new snapshot if it is not resumed in time', async () => {
    const world = await broken();
    await world.clock.advance(limits.resumeMs);
    expect(world.openSnapshots()).toBe(0);
    expect(world.node().receiver.status()).toEqual([]);
    expect(world.node().staging.staged.get(p1)?.size).toBe(0);
    world.source().index = 105;
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual({ type: 'installed', index: 105 });
  });

  it('starts over in a new term', async () => {
    const world = await broken();
    world.source().index = 105;
    world.send({ term: 6 });
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual({ type: 'installed', index: 105 });
    expect(world.node().staging.begun).toBe(2);
    expect(world.openSnapshots()).toBe(0);
  });

  it.each([0, 150])('goes on after a restart of the receiver, if a record takes %i ms to compare', async (scanMs) => {
    const world = await broken();
    world.node().restart();
    world.source().scanMs = scanMs;
    world.node().staging.scanMs = Math.min(scanMs, 50);
    world.send();
    await world.clock.advance(5000);
    expect(world.outcomes[1]).toEqual(installed);
    expect([world.node().staging.chunks, world.node().staging.begun, world.source().opened]).toEqual([5, 1, 1]);
    expect(world.node().installed[0]?.state).toEqual(stateOf(40));
  });

  it.each<[string, (world: World) => unknown]>([
    ['has lost a record', (world) => world.node().staging.staged.get(p1)!.delete('key-000003')],
    ['has another value', (world) => world.node().staging.staged.get(p1)!.set('key-000003', 'w'.repeat(100))],
  ])('starts over if the receiver has restarted and %s', async (_, change) => {
    const world = await broken();
    world.node().restart();
    change(world);
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual(installed);
    expect(world.node().staging.chunks).toBe(2 + 5);
    expect(world.node().installed[0]?.state).toEqual(stateOf(40));
  });

  it('waits while the receiver clears a large earlier transfer', async () => {
    const world = await broken();
    world.node().staging.scanMs = 50;
    world.send({ term: 6 });
    await world.clock.advance(2000);
    expect(world.outcomes[1]).toEqual(installed);
  });

  it('times out if that makes no progress', async () => {
    const world = await broken();
    world.node().staging.scanMs = 10_000;
    world.send({ term: 6 });
    await world.clock.advance(2000);
    expect(world.outcomes[1]).toMatchObject({ type: 'failed' });
  });

  it('does not continue in a receiver that restarted midway', async () => {
    const world = new World();
    world.source();
    let chunks = 0;
    world.fate = ({ kind }) => {
      if (kind === 'snapshot.chunk' && ++chunks === 3) world.node().restart();
      return 'arrives';
    };
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes).toMatchObject([{ type: 'refused' }]);
    expect(world.node().installed).toEqual([]);
  });

  it('learns at once that it is not needed if only the response to the end was lost', async () => {
    const world = new World();
    world.source();
    world.fate = ({ kind }) => (kind === 'snapshot.end' ? 'answer_lost' : 'arrives');
    world.send();
    await world.clock.advance(500);
    world.send();
    await world.clock.advance(100);
    expect(world.outcomes).toMatchObject([{ type: 'failed' }, { type: 'not_needed' }]);
    expect(world.node().installed).toHaveLength(1);
    expect(world.openSnapshots()).toBe(0);
  });

  it('starts over when staging has failed', async () => {
    const world = new World();
    world.source();
    world.node().staging.failsAtChunk = 3;
    world.send();
    await world.clock.advance(200);
    expect(world.outcomes).toMatchObject([{ type: 'refused', reason: 'staging failed: a record does not verify' }]);
    world.send();
    await world.clock.advance(500);
    expect(world.outcomes[1]).toEqual(installed);
    expect(world.node().staging.begun).toBe(2);
    expect(world.node().installed[0]?.state).toEqual(stateOf(40));
  });

  it('reports that local storage is unreadable', async () => {
    const world = new World();
    world.source().fails = true;
    world.send();
    expect(world.outcomes).toEqual([]);
    await world.clock.advance(limits.retryDelayMs);
    expect(world.outcomes).toMatchObject([{ type: 'unreadable', error: new Error('the disk is gone') }]);
  });
});
