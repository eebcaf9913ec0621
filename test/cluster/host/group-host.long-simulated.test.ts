/** Replicas are added to and removed from a node: which may be created, and that removed ones never return. */
import { describe, expect, test, vi } from 'vitest';
import { defaults, type Config } from '../../../src/config/config.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { SplitPhase } from '../../../src/cluster/map/split-records.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { Quotas } from '../../../src/cluster/scheduler/quotas.ts';
import { GroupHost } from '../../../src/cluster/host/group-host.ts';
import { partitionLimits } from '../../../src/cluster/host/partition-limits.ts';
import { WriteAdmission } from '../../../src/cluster/scheduler/write-admission.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import { EntryKind, type LogIndex, type Message, type ReplicaId, type Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { StorageCorruption } from '../../../src/storage/corruption.ts';
import { openMemoryStorage, type MemoryStorage } from '../../tools/simulator/memory-storage.ts';
import { SimQuarantineStore } from '../../tools/simulator/world/disk-quarantine.ts';
import { partitionRecord } from '../metadata/samples.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { upper } from '../../core/kv/split-partition.ts';
import { appendEntries, heartbeat, noop } from '../../core/raft/member.ts';
import { append, entries, hardState, logWrite } from '../../storage/building.ts';

const names = ['n1', 'n2', 'n3'];
const [n1, n2] = names as NodeId[] as [NodeId, NodeId];
const bootstrap = {
  partitions: 1,
  replicationFactor: 3,
  nodes: names.map((nodeId, index) => ({
    nodeId,
    http: `http://${nodeId}:${index + 1}`,
    peer: `${nodeId}:${index + 1}`,
  })),
};
const map = buildPartitionMap(bootstrap);
const partition = map.partitions[0]!;
const p = partition.id;
const founder = partition.replicas.find(({ nodeId }) => nodeId === n1)!.replicaId;
const leader = partition.replicas.find(({ nodeId }) => nodeId === n2)!.replicaId;
/** A committed configuration that has removed this node's initial replica, and replica 5. */
const without = {
  voters: [leader, 6 as ReplicaId],
  votersOutgoing: [],
  learners: [],
  replicaIdMax: 6 as ReplicaId,
  startCount: 1,
  hosts: new Map([
    [leader, n2],
    [6 as ReplicaId, 'n3'],
  ]),
};

class World {
  readonly clock = new VirtualClock();
  readonly map: LiveMap;
  connected = true;
  readonly sent: { readonly to: NodeId; readonly message: Message }[] = [];
  storage!: MemoryStorage;
  quarantineStore!: SimQuarantineStore;
  host!: GroupHost;

  constructor(founding: typeof bootstrap) {
    this.map = new LiveMap(buildPartitionMap(founding));
  }

  static async start(
    storage?: MemoryStorage,
    founding = bootstrap,
    quarantineStore = new SimQuarantineStore(),
  ): Promise<World> {
    const world = new World(founding);
    world.quarantineStore = quarantineStore;
    world.storage = storage ?? (await openMemoryStorage({ automatic: true }));
    const config = { ...defaults, dataDir: '/none', nodeId: n1, bootstrap: founding } as unknown as Config;
    world.host = new GroupHost({
      config,
      replicaLimits: partitionLimits({ config, isAuto: false, map: world.map, activeLevel: 6 }),
      map: world.map,
      nodeId: n1,
      startCount: 1,
      storage: world.storage,
      transport: {
        // Ignores the messages of the metadata group, which is hosted here too.
        send: (to: NodeId, id: PartitionId, message: Message) => {
          if (id === p) world.sent.push({ to, message });
        },
        flush: () => undefined,
        request: () => Promise.reject(new Error('nobody is there')),
        connected: () => world.connected,
        linked: () => world.connected,
        roundTripMs: () => 0,
      },
      clock: world.clock,
      random: () => 0.5,
      schedule: (turn) => void setImmediate(turn),
      logger: silentLogger,
      quotas: new Quotas(() => false),
      onTransactionOverdue: () => Promise.resolve(),
      onLeasesDue: () => Promise.resolve(),
      onFailure: (error) => {
        throw error;
      },
      disks: { low: new Map(), refusal: () => undefined, tookPartInCopy: () => undefined, freeBytes: undefined },
      threads: 8,
      admission: new WriteAdmission({ limits: defaults.limits, now: () => 0 }),
      quarantineStore,
      metadata: { applied: () => undefined, replaced: () => undefined, dropped: () => undefined },
    });
    world.host.start();
    return world;
  }

  receive(
    type: 'Heartbeat' | 'ReplicaRemoved' | 'PreVoteRequest' | 'VoteRequest',
    to: number,
    from: number = leader,
    quiesce = false,
    sender: string = n2,
  ): void {
    const envelope = { from: from as ReplicaId, to: to as ReplicaId, term: 3 as Term };
    const question = { lastLogIndex: 0 as LogIndex, lastLogTerm: 0 as Term };
    const messages = {
      Heartbeat: {
        ...envelope,
        type: 'Heartbeat',
        leaderCommit: 0 as LogIndex,
        readRound: 0,
        logTime: 0,
        freshIndex: 0 as LogIndex,
        freshTime: 0,
        quiesce,
      },
      ReplicaRemoved: { ...envelope, type: 'ReplicaRemoved' },
      PreVoteRequest: { ...envelope, ...question, type: 'PreVoteRequest' },
      VoteRequest: { ...envelope, ...question, type: 'VoteRequest', transfer: false },
    } satisfies Record<typeof type, Message>;
    this.host.receive(sender as NodeId, p, messages[type]);
  }

  /** The process ends and another one begins, on the same disk. */
  async restart(): Promise<World> {
    await this.host.stop();
    return World.start(await this.storage.crash(), bootstrap, this.quarantineStore);
  }

  living(): ReplicaId | undefined {
    return this.host.replicas.replica(p)?.replicaId;
  }
}

async function rest(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await new Promise((resolve) => setImmediate(resolve));
}

async function untilGone({ storage }: World): Promise<void> {
  while (storage.dead(p).through === 0 || storage.dead(p).remains) await rest();
  await rest();
}

async function removedWorld(): Promise<World> {
  const world = await World.start();
  await append(world.storage, logWrite(p, { hardState: hardState(2), entries: [] }));
  world.receive('ReplicaRemoved', founder);
  await untilGone(world);
  return world;
}

test('a removed initial replica stops, its data is deleted, and nothing waits for it', async () => {
  const world = await removedWorld();
  expect(world.living()).toBeUndefined();
  const statuses = world.host.statuses().filter(({ partition: id }) => id === p);
  expect([world.host.replicas.hosts(p), statuses, world.host.replicas.leader(p)]).toEqual([false, [], undefined]);
  expect(world.host.readiness.check()).toEqual({ ready: true, reasons: [] });
  await world.host.readiness.firstReady;
  const outcome = await world.host.replicas.execute(p, { type: 'read', key: Buffer.from('a') }, 1e9);
  expect(outcome).toMatchObject({ type: 'not_leader' });
  expect(world.storage.group(p).hardState).toEqual(hardState(0, 0));
});

test('a quiesced replica checks its membership once the map no longer places it here', async () => {
  const world = await World.start();
  world.receive('Heartbeat', founder, leader, true);
  await world.clock.advance(10_000);
  const asked = (): number => world.sent.filter(({ message }) => message.type === 'PreVoteRequest').length;
  world.host.lifecycle.checkUnplaced();
  await world.clock.advance(10_000);
  expect(asked()).toBe(0);
  world.map.merge({ nodes: [], partitions: [{ record: partitionRecord(p, 2, ['n2', 'n3']), revision: 1 }] });
  world.host.lifecycle.checkUnplaced();
  await world.clock.advance(10_000);
  // Any member that it asks would tell it that it was removed.
  expect(asked()).toBeGreaterThan(0);
});

test('a replica whose known voters were all removed learns of its removal from the members in the map', async () => {
  const world = await World.start();
  world.map.merge({
    nodes: [],
    partitions: [
      {
        record: partitionRecord(p, 2, [
          [7, 'n4'],
          [8, 'n5'],
          [9, 'n6'],
        ]),
        revision: 1,
      },
    ],
  });
  // A replica that knows a leader does not ask.
  world.receive('Heartbeat', founder, leader);
  await world.clock.advance(0);
  const asked = (): unknown[] =>
    world.sent.flatMap(({ to, message }) =>
      message.type === 'PreVoteRequest' && message.to > 3 ? [[to, message.to]] : [],
    );
  world.host.lifecycle.checkUnplaced();
  await world.clock.advance(100);
  expect(asked()).toEqual([]);

  await world.clock.advance(10_000);
  world.host.lifecycle.checkUnplaced();
  await world.clock.advance(100);
  expect(asked()).toEqual([
    ['n4', 7],
    ['n5', 8],
    ['n6', 9],
  ]);
  world.receive('ReplicaRemoved', founder, 8, false, 'n5');
  await untilGone(world);
  expect(world.living()).toBeUndefined();
});

test('a removed initial replica is never started again, although the map still places it here', async () => {
  let world = await removedWorld();
  for (let start = 0; start < 3; start += 1) {
    world = await world.restart();
    expect(world.living()).toBeUndefined();
    expect([world.host.replicas.hosts(p), world.host.readiness.check().ready]).toEqual([false, true]);
    await world.host.readiness.firstReady;
    for (const type of ['Heartbeat', 'PreVoteRequest', 'VoteRequest'] as const) world.receive(type, founder);
    await world.clock.advance(5000);
    expect([world.living(), world.sent]).toEqual([undefined, []]);
  }
});

test('a successor is created only with an id above all removed ones, and survives a restart', async () => {
  const world = await removedWorld();
  world.receive('PreVoteRequest', 7);
  world.receive('Heartbeat', founder);
  await rest();
  expect(world.living()).toBeUndefined();
  world.receive('Heartbeat', 7);
  await rest();
  expect(world.living()).toBe(7);
  expect(world.host.readiness.check().ready).toBe(true);
  const restarted = await world.restart();
  expect(restarted.living()).toBe(7);

  restarted.receive('ReplicaRemoved', 7);
  while (restarted.storage.dead(p).through < 7 || restarted.storage.dead(p).remains) await rest();
  for (const id of [5, 6, 7]) restarted.receive('Heartbeat', id);
  await rest();
  expect(restarted.living()).toBeUndefined();
  restarted.receive('Heartbeat', 8);
  expect(restarted.living()).toBe(8);
});

test('a quarantined successor is started neither at a restart nor by its leader', async () => {
  let world = await removedWorld();
  world.receive('Heartbeat', 7);
  await rest();
  expect(world.living()).toBe(7);
  world.quarantineStore.put({ partition: p, replicaId: 7 as ReplicaId, reason: 'corrupt', isGone: false });
  world = await world.restart();
  expect(world.storage.group(p).replicaId).toBe(7);
  world.receive('Heartbeat', 7);
  expect(world.living()).toBeUndefined();
});

test('none of several quarantined replicas is started', async () => {
  const quarantineStore = new SimQuarantineStore();
  const partitions = [p, 2 as PartitionId];
  for (const id of partitions)
    quarantineStore.put({ partition: id, replicaId: founder, reason: 'corrupt', isGone: false });
  const { host } = await World.start(undefined, { ...bootstrap, partitions: 2 }, quarantineStore);
  expect(partitions.filter((id) => host.replicas.hosts(id))).toEqual([]);
});

test('every replica learns that a peer has restarted', async () => {
  const { host } = await World.start(undefined, { ...bootstrap, partitions: 2 });
  const told = [...host.replicas.all()].map((replica) => vi.spyOn(replica, 'peerRestarted'));
  host.peerRestarted(n2);
  expect(told.map(({ mock }) => mock.calls.flat())).toEqual([[n2], [n2], [n2]]);
});

describe("the initial replica of a split's child", () => {
  const child = 2 as PartitionId;

  function learnSplit(world: World, phase: SplitPhase = 'copy', revision = 5): void {
    const { replicas, preferredLeader } = partition;
    const record = { child, parent: p, ...upper, incarnation: 1, replicas, preferredLeader, phase, sinceMs: 0 };
    world.map.merge({ nodes: [], partitions: [], splits: [{ record, revision }] });
  }

  test('runs until the split is abandoned', async () => {
    const world = await World.start();
    learnSplit(world);
    await rest();
    expect(world.host.replicas.hosts(child)).toBe(true);
    learnSplit(world, 'abandoned', 6);
    expect(world.host.replicas.hosts(child)).toBe(false);
  });

  test('is not started if it was quarantined', async () => {
    const world = await World.start();
    world.quarantineStore.put({ partition: child, replicaId: founder, reason: 'corrupt', isGone: false });
    learnSplit(world);
    expect(world.host.replicas.hosts(child)).toBe(false);
  });

  test('is not started if it was removed, although the map still places it here', async () => {
    const world = await World.start();
    await world.storage.destroyGroup(child, { replicaId: founder, configuration: encodeConfiguration(without) });
    learnSplit(world);
    expect(world.host.replicas.hosts(child)).toBe(false);
  });
});

test('a new replica waits while its predecessor is being deleted, also across a restart', async () => {
  const world = await World.start(await openMemoryStorage({ automatic: false }));
  world.storage.appendLog(logWrite(p, { hardState: hardState(2), entries: entries(1, 2, 2) }), () => undefined);
  world.storage.flush();
  await world.storage.completeBatch('log');
  world.receive('ReplicaRemoved', founder);
  await rest();
  world.receive('Heartbeat', 7);
  expect(world.living()).toBeUndefined();
  await world.storage.completeBatch('log');
  const restarted = await world.restart();
  restarted.receive('Heartbeat', 7);
  expect(restarted.living()).toBeUndefined();
  // Completes the deletion of the log entries.
  await restarted.storage.completeBatch('log');
  await rest();
  restarted.receive('Heartbeat', 7);
  expect(restarted.living()).toBe(7);
});

test('a message from a leader to a successor tells the current replica that it was removed', async () => {
  const world = await World.start();
  world.receive('PreVoteRequest', 7);
  await rest();
  expect(world.living()).toBe(founder);
  world.receive('Heartbeat', 7);
  await untilGone(world);
  world.receive('Heartbeat', 7);
  expect(world.living()).toBe(7);
});

test('a removed replica responds only to candidates that its last committed configuration excludes', async () => {
  const storage = await openMemoryStorage({ automatic: true });
  await storage.destroyGroup(p, { replicaId: founder, configuration: encodeConfiguration(without) });
  const world = await World.start(storage);
  for (const asker of [leader, 6, 9]) {
    world.receive('PreVoteRequest', founder, asker);
    world.receive('VoteRequest', founder, asker);
    world.receive('Heartbeat', founder, asker);
  }
  world.receive('Heartbeat', founder, 5);
  expect(world.sent).toEqual([]);
  world.receive('PreVoteRequest', founder, 5);
  expect(world.sent).toEqual([{ to: n2, message: { type: 'ReplicaRemoved', from: founder, to: 5, term: 3 } }]);
});

test('or that its successor knows to be removed, since an empty new member knows only the initial ones', async () => {
  const world = await removedWorld();
  world.receive('Heartbeat', 7);
  const learners = [7 as ReplicaId];
  const members = { voters: [leader], votersOutgoing: [], learners, replicaIdMax: 9 as ReplicaId, generation: 1 };
  const hosts = new Map([
    [leader, 'n2'],
    [7 as ReplicaId, 'n1'],
  ]);
  const body = encodeConfiguration({ ...members, hosts });
  world.host.receive(n2, p, {
    type: 'AppendEntriesRequest',
    from: leader,
    to: 7 as ReplicaId,
    term: 3 as Term,
    prevLogIndex: 0 as LogIndex,
    prevLogTerm: 0 as Term,
    entries: [{ index: 1 as LogIndex, term: 3 as Term, kind: EntryKind.configuration, body }],
    leaderCommit: 1 as LogIndex,
  });
  await rest();
  world.sent.length = 0;
  world.receive('PreVoteRequest', founder, 10);
  expect(world.sent).toEqual([]);
  world.receive('PreVoteRequest', founder, 9);
  expect(world.sent).toEqual([{ to: n2, message: { type: 'ReplicaRemoved', from: founder, to: 9, term: 3 } }]);
});

test('a replica that meets a corrupt record in a tick ends alone, and all others get their tick', async () => {
  const world = await World.start(undefined, { ...bootstrap, partitions: 2 });
  // In a healthy cluster, corruption would quarantine the whole node.
  world.connected = false;
  const [damaged, other] = [p, 2 as PartitionId].map((id) => world.host.replicas.replica(id)!);
  vi.spyOn(damaged!, 'tick').mockImplementation(() => {
    throw new StorageCorruption(`partition ${p}: log entry 1 is missing`, p);
  });
  const ticked = vi.spyOn(other!, 'tick');
  await world.clock.advance(defaults.raft.tickMs);
  await rest();
  expect(world.living()).toBeUndefined();
  expect(ticked).toHaveBeenCalledTimes(1);
});

test('a halted node acknowledges nothing, not even the log write in flight', async () => {
  const world = await World.start(await openMemoryStorage({ automatic: false }));
  const write = async (): Promise<void> => {
    await rest();
    while (world.storage.hasBatchInFlight('log')) {
      await world.storage.completeBatch('log');
      await rest();
    }
  };
  const term = 3 as Term;
  const receiveEntry = (index: number): void =>
    world.host.receive(n2, p, {
      type: 'AppendEntriesRequest',
      from: leader,
      to: founder,
      term,
      prevLogIndex: (index - 1) as LogIndex,
      prevLogTerm: (index === 1 ? 0 : term) as Term,
      entries: [{ index: index as LogIndex, term, kind: EntryKind.noop, body: Buffer.alloc(0) }],
      leaderCommit: 0 as LogIndex,
    });
  const acknowledged = (): number[] =>
    world.sent.flatMap(({ message }) => (message.type === 'AppendEntriesResponse' ? [message.index] : []));
  for (const index of [1, 2]) {
    receiveEntry(index);
    await write();
  }
  expect(acknowledged()).toEqual([1, 2]);
  receiveEntry(3);
  await rest();
  world.host.halt();
  await write();
  expect(acknowledged()).toEqual([1, 2]);
});

test('a follower is not ready until its committed log has been matched with that of a new leader', async () => {
  const world = await World.start();
  const envelope = { from: leader, to: founder };
  const readinessAfter = async (message: Message) => {
    world.host.receive(n2, p, message);
    await rest();
    return world.host.readiness.check();
  };
  const [first, second] = [noop({ index: 1, term: 1 }), noop({ index: 2, term: 2 })];
  const committed = appendEntries({ ...envelope, term: 1, prev: [0, 0], entries: [first], leaderCommit: 1 });
  expect((await readinessAfter(committed)).ready).toBe(true);

  const unverified = { ready: false, reasons: [`the log is not yet verified against the leader for partitions ${p}`] };
  expect(await readinessAfter(heartbeat({ ...envelope, term: 2 }))).toEqual(unverified);
  expect(await readinessAfter(appendEntries({ ...envelope, term: 2, prev: [9, 2] }))).toEqual(unverified);
  expect((await readinessAfter(appendEntries({ ...envelope, term: 2, prev: [1, 1], entries: [second] }))).ready).toBe(
    true,
  );
  // A leader sends a commit index in a heartbeat only after it has matched the follower's log.
  expect((await readinessAfter(heartbeat({ ...envelope, term: 3, leaderCommit: 1 }))).ready).toBe(true);
});
