/** Builds the nodes, network, faults, clients and checkers of one simulation. Each gets its own random stream. */
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { buildPartitionMap, type PartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { DigestChecker } from './checkers/digest-checker.ts';
import { LogClockChecker } from './checkers/log-clock-checker.ts';
import { RaftChecker } from './checkers/raft-checker.ts';
import { SplitChecker } from './checkers/split-checker.ts';
import { TransactionChecker } from './checkers/transaction-checker.ts';
import { WatchChecker } from './checkers/watch-checker.ts';
import { drawSwarm } from './draw-swarm.ts';
import { lowestFactor } from './faults/cluster/factor-changes.ts';
import { FaultInjector } from './faults/fault-injector.ts';
import { selectedProtocols } from './protocols/protocols.ts';
import { Random } from './random.ts';
import { simConfig } from './sim-config.ts';
import type { Simulation, ProtocolHooks } from './simulation-parts.ts';
import { smallDiskHooks } from './space/small-disks.ts';
import type { Swarm } from './swarm.ts';
import { SimTrace } from './trace.ts';
import { Violation } from './violation.ts';
import { BackupClients } from './workload/backups.ts';
import { BatonClients } from './workload/baton.ts';
import { GroupClient } from './workload/groups.ts';
import { IncrementClient } from './workload/increments.ts';
import { LeaseClients } from './workload/leases.ts';
import { LockClients } from './workload/locks.ts';
import { MetadataClients, metadataRanges } from './workload/metadata.ts';
import { SessionClient } from './workload/sessions.ts';
import { rangeClients } from './workload/ranges.ts';
import { transactionClients } from './workload/transactions.ts';
import { Watchers } from './workload/watchers.ts';
import { Workload } from './workload/workload.ts';
import { coldReads } from './world/cold-reads.ts';
import { SimDisk } from './world/disk.ts';
import { Holds } from './world/holds.ts';
import { Network } from './world/network.ts';
import { SimScheduler } from './world/scheduler.ts';
import { SimNode } from './world/sim-node.ts';
import { SocketNetwork } from './world/sockets/socket-network.ts';
import type { StepFaults } from './world/steps.ts';
import type { World } from './world/world.ts';
import { distanceMs, longestRoundTripMs } from './zones.ts';

export interface SimulationOptions {
  readonly seed: number;
  /** Overrides the parameters that the seed selects. */
  readonly swarm?: Partial<Swarm>;
  /** Receives a line for each event. */
  readonly print?: (line: string) => void;
}

export function buildWorld({ seed, swarm: overrides = {}, print }: SimulationOptions): Simulation {
  const swarm = drawSwarm(seed, overrides);
  const scheduler = new SimScheduler();
  const trace = new SimTrace(() => scheduler.now(), print);
  const config = simConfig(swarm);
  let violation: Violation | undefined;
  const violated = (error: unknown): void => {
    violation ??= Violation.of(error);
  };
  const ranges = metadataRanges();
  const watches = new WatchChecker();
  const initial = buildPartitionMap(config.bootstrap);
  const splits = swarm.splits ? new SplitChecker(initial, [watches, ranges.tagged, ranges.spread]) : undefined;
  const map = splits?.map ?? initial;
  const isDisturbed = (): boolean => injector.disturbedWithin(0);
  const network: Network = new Network({
    scheduler,
    trace,
    random: (stream) => new Random(seed, stream),
    config: config.transport,
    quality: swarm.quality,
    distanceMs: (from, to) => distanceMs(swarm, from, to),
    busyMs: (from) => (swarm.timed ? (nodes.find(({ nodeId }) => nodeId === from)?.busyMs() ?? 0) : 0),
    encoded: swarm.encoded,
  });
  const protocols: ProtocolHooks[] = [];
  const stepFaults: StepFaults = {
    onStep: (step) => injector.onStep(step),
    losesResponse: () => injector.losesResponse(),
  };
  const world: World = {
    seed,
    config,
    map,
    keepsBootstrapPlacement: swarm.clusterChangeEveryMs === 0,
    scheduler,
    trace,
    network,
    ...(swarm.sockets && { sockets: new SocketNetwork(network), announces: true }),
    isTimed: swarm.timed,
    ...(swarm.aim && { holds: new Holds(scheduler), stepFaults }),
    raftChecker: buildRaftChecker(map, swarm),
    digests: new DigestChecker(violated, () => scheduler.now()),
    watches,
    ...(splits && { splits }),
    ...(swarm.transactional && {
      moments: [ranges.tagged, ranges.spread, ranges.instants],
      rangeReadMs: slowRangeReads(seed),
    }),
    ...(swarm.coldReads && { prefetch: coldReads({ random: new Random(seed, 'prefetches'), scheduler, isDisturbed }) }),
    observers: protocols,
    keyIn: probeKeys(map),
    installing: (nodeId) => injector.installing(nodeId),
    violated,
  };
  const nodes = buildNodes(world, swarm, () => injector);
  const onCutOff = (leader: SimNode): void => {
    workload.focusOn(leader);
    backups.focusOn(leader);
  };
  const injector: FaultInjector = new FaultInjector({ world, swarm, nodes, onCutOff });
  world.raftChecker.onElected = (partition) => injector.elected(partition);
  world.raftChecker.onShrinking = (target) => injector.shrinking(target);
  if (splits !== undefined) splits.onMoment = (split, moment) => injector.splitting(split, moment);

  const watchers = new Watchers({ world, random: new Random(seed, 'watchers'), nodes });
  const leases = new LeaseClients({ scheduler, trace, random: new Random(seed, 'leases'), nodes, swarm, violated });
  const timeoutMs = swarm.requestTimeoutMs;
  const clientOptions = { scheduler, trace, nodes, timeoutMs, violated };
  const listsAndBank = transactionClients({ ...clientOptions, random: new Random(seed, 'transactions') });
  const backups = new BackupClients({
    ...clientOptions,
    network: world.network,
    random: new Random(seed, 'backups'),
    onBackup: (source, entries) => listsAndBank.checkTotal(source, entries),
  });
  const transactions = new TransactionChecker();
  const logClock = buildLogClockChecker(world, swarm, nodes);
  const random = new Random(seed, 'clients');
  const workload = new Workload({ scheduler, trace, random, nodes, map, swarm, transactions, logClock, violated });
  const locks = new LockClients({ ...clientOptions, random: new Random(seed, 'locks') });
  const partitionOf = (key: Uint8Array): PartitionId => map.partitionOf(keyHash(key)).id;
  const { clockDrift } = swarm;
  const groups = new GroupClient({ ...clientOptions, random: new Random(seed, 'groups'), clockDrift, partitionOf });
  const sessions = new SessionClient({ ...clientOptions, random: new Random(seed, 'sessions'), partitionOf });

  const hasFailed = (): boolean => violation !== undefined;
  const run = (ms: number): Promise<void> => scheduler.runUntil(scheduler.now() + ms, hasFailed);
  const simulation: Simulation = {
    world,
    swarm,
    nodes,
    injector,
    workload,
    watchers,
    leases,
    backups,
    increments: new IncrementClient({ ...clientOptions, random: new Random(seed, 'increments') }),
    transactions,
    locks,
    transactionClients: listsAndBank,
    rangeClients: rangeClients({ ...clientOptions, random: new Random(seed, 'ranges') }),
    groups,
    baton: new BatonClients({ ...clientOptions, random: new Random(seed, 'baton') }),
    metadata: new MetadataClients({ ...clientOptions, random: new Random(seed, 'metadata') }, ranges),
    sessions,
    protocols,
    neighbours: { loadMs: 0, succeeded: 0, failed: 0, slowestMs: 0 },
    violation: () => violation,
    hasFailed,
    run,
  };
  if (swarm.space !== undefined) protocols.push(smallDiskHooks(simulation, swarm.space));
  for (const [name, protocol] of selectedProtocols(swarm))
    protocols.push(protocol.create(simulation, new Random(seed, name)));
  return simulation;
}

/** `injector` is a function because the injector is built after the nodes. */
function buildNodes(world: World, swarm: Swarm, injector: () => FaultInjector): SimNode[] {
  const { seed, config, scheduler, trace } = world;
  const clocks = new Random(seed, 'clocks');
  return Array.from({ length: swarm.nodes + swarm.reserve }, (_, index) => {
    const nodeId = `n${index + 1}` as NodeId;
    const disk = new SimDisk({
      nodeId,
      clusterName: config.clusterName,
      random: new Random(seed, `disk ${nodeId}`).next,
      after: (delayMs, run) =>
        scheduler.after(delayMs, () => {
          scheduler.maySettlePromises();
          run();
        }),
      faults: () => injector().diskFaults(nodeId),
      heldMs: (place) => world.holds?.leftMs(nodeId, place) ?? 0,
      compressedShare: swarm.space?.compressedShare ?? 1,
      onEvent: (event) => {
        trace.mix(index);
        if (event.type === 'write') trace.mix(event.checksum);
        else trace.text(event.type);
        trace.note(() => `${nodeId} disk: ${JSON.stringify(event)}`);
      },
    });
    const node: SimNode = new SimNode({
      world,
      nodeId,
      number: index,
      disk,
      random: new Random(seed, `node ${nodeId}`),
      joins: index >= swarm.nodes,
      clock: { rate: 1 + clocks.between(-1, 1) * swarm.clockDrift, wallOffsetMs: 0 },
      corruptionExpected: () => injector().isCorrupted(nodeId),
      onStopped: () => injector().restartLater(node),
    });
    return node;
  });
}

/** Half of the scans take about as long as a commit, so that entries are applied meanwhile. */
function slowRangeReads(seed: number): () => number {
  const random = new Random(seed, 'range reads');
  return () => (random.chance(0.5) ? random.magnitude(0.5, 20) : 0);
}

function buildRaftChecker(map: PartitionMap, swarm: Swarm): RaftChecker {
  return new RaftChecker(
    (partition) => map.partition(partition)?.replicas ?? [],
    swarm.clusterChangeEveryMs > 0 ? lowestFactor(swarm) : 0,
  );
}

function buildLogClockChecker({ network, sockets }: World, swarm: Swarm, nodes: readonly SimNode[]): LogClockChecker {
  const { delayMsMax, stragglerChance, stragglerMs } = swarm.quality;
  const farthestMs = longestRoundTripMs(swarm) / 2;
  const usualMsMax = farthestMs + delayMsMax + (stragglerChance > 0 ? stragglerMs : 0);
  const oneWayMsMax = (): number => usualMsMax + network.longestClogMs + (sockets?.longestAddedMs() ?? 0);
  const restarted = (): boolean => nodes.some(({ starts }) => starts > 1);
  return new LogClockChecker(swarm.clockDrift, oneWayMsMax, restarted);
}

/** For each partition, a key that no client uses. */
function probeKeys(map: PartitionMap): (partition: PartitionId) => string {
  const keys = new Map<PartitionId, string>();
  const ownerOf = (key: string): PartitionId => map.partitionOf(keyHash(Buffer.from(key))).id;
  return (partition) => {
    // A split may have moved the earlier one.
    let key = keys.get(partition) ?? 'probe-0';
    for (let number = 0; ownerOf(key) !== partition; number += 1) key = `probe-${number}`;
    keys.set(partition, key);
    return key;
  };
}
