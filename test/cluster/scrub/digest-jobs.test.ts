/** Digest jobs for a remote leader: who may start one, when it fails, and when a replica accepts that it differs. */
import { beforeEach, expect, test, vi } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { DigestJobs } from '../../../src/cluster/scrub/digest-jobs.ts';
import type { Configuration, LogIndex, ReplicaId, Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { StateReading } from '../../../src/core/ports/storage.ts';
import type { Replica } from '../../../src/cluster/replica/replica.ts';
import { openMemoryStorage, type MemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { append, entries, hardState, logWrite, p1, p2, put, settled, stateOf } from '../../storage/building.ts';
import { serveNow } from '../../network/rpc/serve.ts';

const [n1, n2] = ['n1', 'n2'] as NodeId[] as [NodeId, NodeId];
const [leader, here, third] = [1, 2, 3] as ReplicaId[] as [ReplicaId, ReplicaId, ReplicaId];
const limits = { ...defaults.scrub, bytesPerSecondMax: 1000, pieceBytes: 100, trapTimeoutMs: 500, silenceMs: 2000 };
const begun = { type: 'begun' };
const otherSum = Buffer.alloc(32, 1);

class World {
  readonly clock = new VirtualClock();
  readonly told: string[] = [];
  readonly compared: PartitionId[] = [];
  readonly failures: unknown[] = [];
  term = 5;
  applied = 10;
  voters = [leader, here, third];
  votersOutgoing: ReplicaId[] = [];
  storage!: MemoryStorage;
  takings!: DigestJobs;

  /** Partition 1 has applied ten entries and a kilobyte, which takes a second to read; partition 2 one. */
  static async start(): Promise<World> {
    const world = new World();
    world.storage = await openMemoryStorage({ automatic: true, config: { ...defaults.storage, stateFlushDelayMs: 0 } });
    for (const partition of [p1, p2]) {
      await append(world.storage, logWrite(partition, { hardState: hardState(1), entries: entries(1, 20, 1) }));
    }
    const values = Object.fromEntries(Array.from({ length: 10 }, (_, key) => [`key ${key}`, 'v'.repeat(60)]));
    const writes = Object.entries(values).map(([key, value]) => put(key, value));
    world.storage.stageState(p1, writes, stateOf(values, 10));
    world.storage.stageState(p2, [put('a', 'one')], stateOf({ a: 'one' }, 1));
    await settled(world.storage);
    world.takings = new DigestJobs({
      clock: world.clock,
      limits,
      storage: world.storage,
      replica: (partition) => (partition === p1 || partition === p2 ? world.#replica(partition) : undefined),
      onRoundEnded: (partition, { reached }) => reached === 'ended' && world.compared.push(partition),
      onDiffers: (partition, reason) => world.told.push(`${partition}: ${reason}`),
      onFailure: (error) => world.failures.push(error),
    });
    return world;
  }

  #replica(partition: PartitionId): Replica {
    const configuration = { voters: this.voters, votersOutgoing: this.votersOutgoing } as unknown as Configuration;
    return {
      partition,
      replicaId: here,
      machineState: () => ({ appliedIndex: this.applied }),
      removed: false,
      hostOf: (id: ReplicaId) => (id === leader ? n1 : undefined),
      status: () => ({ term: this.term }),
      committedConfiguration: () => configuration,
    } as unknown as Replica;
  }

  ask(
    kind: string,
    more: object = {},
    from = n1,
  ): { readonly type: string; readonly reason?: string; readonly sum?: Buffer } {
    const id = { partition: p1, from: leader, to: here, term: 5 as Term, index: 10 as LogIndex };
    return serveNow(this.takings, `digest.${kind}`, { ...id, ...more }, from) as ReturnType<World['ask']>;
  }

  /** Polls for the result, for at most `withinMs`. */
  async taken(more: object = {}, withinMs = 3000): Promise<ReturnType<World['ask']>> {
    for (let waitedMs = 0; ; waitedMs += 100) {
      const answer = this.ask('result', more);
      if (answer.type !== 'reading' || waitedMs > withinMs) return answer;
      await this.clock.advance(100);
    }
  }
}

let world: World;
beforeEach(async () => {
  world = await World.start();
});

test('a digest is computed at the limited rate, and can be fetched repeatedly', async () => {
  expect(world.ask('begin')).toEqual(begun);
  await world.clock.advance(500);
  expect(world.ask('result')).toEqual({ type: 'reading' });
  const taken = await world.taken();
  expect(taken).toMatchObject({ type: 'taken', term: 5, version: 1, records: 10, miscounted: null });
  expect(taken.sum).toHaveLength(32);
  expect(world.ask('result')).toEqual(taken);
  expect(world.ask('end', { compared: true })).toEqual({ type: 'ended' });
  expect(world.compared).toEqual([p1]);
});

test('no partition waits for the job of another, and a repeated request is harmless', async () => {
  expect(world.ask('begin')).toEqual(begun);
  await world.clock.advance(500);
  expect(world.ask('begin')).toEqual(begun);
  expect(world.ask('begin', { partition: p2, index: 1 })).toEqual(begun);
  expect((await world.taken({ partition: p2, index: 1 })).type).toBe('taken');
  expect(world.ask('result').type).toBe('reading');
  expect((await world.taken({}, 500)).type).toBe('taken');
});

test('the digest of one slice is not returned for another at the same index', async () => {
  const first = { slice: { from: Buffer.alloc(0), bytesMax: 100 } };
  const second = { slice: { from: Buffer.from('key 5'), bytesMax: 100 } };
  world.ask('begin', first);
  expect((await world.taken(first)).type).toBe('taken');
  expect([world.ask('result', second).type, world.ask('result').type]).toEqual(['refused', 'refused']);
  expect(world.ask('result', { slice: { ...first.slice, bytesMax: 50 } }).type).toBe('refused');
});

test('a passed index is reported, and one that is not reached in time is given up', async () => {
  expect(world.ask('begin', { index: 9 })).toEqual({ type: 'passed' });
  expect(world.ask('begin', { index: 11 })).toEqual(begun);
  expect(await world.taken({ index: 11 })).toEqual({
    type: 'refused',
    reason: 'the state at index 11 was not captured in time',
  });
  expect(world.ask('begin')).toEqual(begun);
});

test('a job ends when its leader ends it or stops polling', async () => {
  world.ask('begin');
  world.ask('end', { compared: false });
  expect(world.ask('result').reason).toBe('cancelled');
  world.ask('begin', { index: 11 });
  world.storage.stageState(p1, [put('big', 'v'.repeat(50_000)), put('z', 'v')], stateOf({}, 11));
  await settled(world.storage);
  for (let asked = 0; asked < 8; asked += 1) {
    await world.clock.advance(limits.silenceMs - 100);
    expect(world.ask('result', { index: 11 }).type).toBe('reading');
  }
  await world.clock.advance(limits.silenceMs + 1);
  expect(world.ask('result', { index: 11 }).reason).toBe('cancelled');
  expect(world.compared).toEqual([]);
});

test('a replica gets time to reach the index for as long as it applies entries', async () => {
  world.ask('begin', { index: 15 });
  for (world.applied = 11; world.applied < 14; world.applied += 1) await world.clock.advance(limits.trapTimeoutMs);
  expect(world.ask('result', { index: 15 }).type).toBe('reading');
});

test('a job whose read hangs reports that, and holds up no other partition', async () => {
  const reading = { read: () => new Promise(() => undefined) } as unknown as StateReading;
  vi.spyOn(world.storage, 'openBarrier').mockReturnValueOnce({ reached: Promise.resolve(reading), cancel: vi.fn() });
  world.ask('begin');
  expect((await world.taken({}, 10_000)).reason).toBe('its disk made no progress for 8000 ms');
  world.ask('begin', { partition: p2, index: 1 });
  expect((await world.taken({ partition: p2, index: 1 })).type).toBe('taken');
});

test.each<[string, object, NodeId, string]>([
  ['of a replica that is not on this node', { to: third }, n1, 'replica 3 is not on this node'],
  ['of a partition that is not here', { partition: 7 }, n1, 'replica 2 is not on this node'],
  ['on behalf of a replica that is hosted elsewhere', {}, n2, 'replica 1 is not hosted on n2'],
  ['by a leader of an earlier term', { term: 4 }, n1, 'term 4 is stale: the current term is 5'],
  ['that is malformed', { index: -1 }, n1, 'malformed request'],
])('no job starts for a request %s', (_what, more, from, reason) => {
  const rest = { compared: true, version: 1, sum: otherSum, holders: [leader, third] };
  for (const kind of ['begin', 'result', 'end', 'differs']) {
    expect(world.ask(kind, { ...rest, ...more }, from)).toEqual({ type: 'refused', reason });
  }
  expect([world.told, world.compared]).toEqual([[], []]);
});

test('a replica accepts that it differs from a majority', async () => {
  world.ask('begin');
  await world.taken();
  const differs = { version: 1, sum: otherSum, holders: [leader, third] };
  expect(world.ask('differs', differs)).toEqual({ type: 'believed' });
  expect(world.told).toEqual(['1: its state at index 10 differs from that of replicas 1, 3, which agree']);
});

test('a replica rejects a claim about a digest that it has not computed, that equals its own, or from a minority', async () => {
  const differs = { version: 1, sum: otherSum, holders: [leader, third] };
  const refusedAs = (change: object): string | undefined => world.ask('differs', { ...differs, ...change }).reason;
  expect(refusedAs({})).toBe('this replica has no digest of index 10');
  world.ask('begin');
  expect(refusedAs({})).toBe('this replica has no digest of index 10');
  const { sum } = await world.taken();
  expect(refusedAs({ index: 11 })).toBe('this replica has no digest of index 11');
  expect(refusedAs({ sum })).toBe('this replica has the same digest');
  expect(refusedAs({ version: 2 })).toBe('this node uses digest version 1');
  expect(refusedAs({ holders: [leader] })).toContain('are not a majority');
  expect(refusedAs({ holders: [leader, here] })).toContain('are not a majority');
  expect(refusedAs({ holders: [leader, 9, 10] })).toContain('are not a majority');
  expect(refusedAs({ holders: [leader, leader] })).toContain('are not a majority');
  world.voters = [leader, here, third, 4 as ReplicaId];
  expect(refusedAs({})).toContain('are not a majority');
  expect(world.told).toEqual([]);
});

test('a replica rejects every claim while the voters change, because the holders may be a minority of the others', async () => {
  world.ask('begin');
  await world.taken();
  world.votersOutgoing = [here, 4, 5] as ReplicaId[];
  const differs = { version: 1, sum: otherSum, holders: [leader, third] };
  expect(world.ask('differs', differs).reason).toContain('are not a majority');
});

test('a corrupt record is a failure of the node', async () => {
  const [key, value] = [...world.storage.records.state].find(([stored]) => stored.endsWith('key 3')) ?? [
    '',
    Buffer.alloc(0),
  ];
  const turned = Buffer.from(value);
  turned.writeUInt8(turned.readUInt8(2) ^ 1, 2);
  world.storage.records.state.set(key, turned);
  world.ask('begin');
  expect((await world.taken()).reason).toContain('value of key "key 3" is corrupt');
  expect(world.failures).toMatchObject([{ name: 'StorageCorruption', partition: 1 }]);
});

test('a stopping node starts no job, and ends the running one', async () => {
  world.ask('begin');
  await world.takings.stop();
  expect(world.ask('begin')).toEqual({ type: 'refused', reason: 'the node is shutting down' });
  await world.storage.close();
  expect(world.failures).toEqual([]);
});

test('a replica that has ended gets no requests', async () => {
  world.ask('begin');
  world.takings.end(p1);
  await world.clock.advance(1);
  expect(world.ask('result').reason).toBe('no digest job for index 10 on this node');
  expect(world.ask('begin', { partition: p2, index: 1 })).toEqual(begun);
});
