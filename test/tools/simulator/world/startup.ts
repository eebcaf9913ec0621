/** Builds the production node for one start of a simulated machine, from ports that the checkers observe. */
import type { Logger } from '../../../../src/base/logger.ts';
import type { PartitionDescriptor } from '../../../../src/cluster/map/descriptors.ts';
import type { Replica } from '../../../../src/cluster/replica/replica.ts';
import { WriteAdmission } from '../../../../src/cluster/scheduler/write-admission.ts';
import { composeNode, type ComposedNode } from '../../../../src/server/node/composition.ts';
import type { NodeParts, NodeTransport } from '../../../../src/server/node/parts.ts';
import { awaitJoinApproval, type JoinPhaseOptions } from '../../../../src/server/node/lifecycle/join-phase.ts';
import { addressesOfOthers } from '../../../../src/server/node/quarantine/quarantined-directory.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import type { Storage } from '../../../../src/core/ports/storage.ts';
import type { TransportHandlers } from '../../../../src/core/ports/transport.ts';
import { openNodeStorage } from '../../../../src/storage/node-storage.ts';
import { writeHolder, type Place } from './holds.ts';
import { instantMachine, type Machine } from './machine/machine.ts';
import { poolThreads } from './machine/processor.ts';
import { timedMachine } from './machine/timed-machine.ts';
import { observedStorage, replicaKeys } from './observed-storage.ts';
import { observedTransport } from './observed-transport.ts';
import { disturbedHandlers, type StepRunner } from './steps.ts';
import type { World } from './world.ts';
import { counted, type LifeCycle, type Start, type SimNodeOptions } from './life-cycle.ts';

/** Lets a protocol take part in each start of a node. */
export interface StartHooks {
  /** Returns the ports and settings to replace. */
  parts?(parts: NodeParts): Partial<NodeParts>;
  /** Called before the node takes its first request. */
  composed?(node: ComposedNode): void;
}

export interface Startup extends SimNodeOptions {
  readonly simNode: StepRunner & {
    readonly supportedLevel: number;
    readonly startHooks: readonly StartHooks[];
    replica(partition: PartitionId): Replica | undefined;
  };
  readonly life: LifeCycle;
  readonly start: Start;
}

/** Opens the disk, waits to be admitted if the node joins, and composes the node. Stops early if the process ends. */
export async function startUp(startup: Startup): Promise<void> {
  const { world, nodeId, disk, random, joins, simNode, life, start } = startup;
  const { scheduler, config } = world;
  const deliver = (event: () => void): void => life.guarded(start, event);
  const createMachine = world.isTimed === true ? timedMachine : instantMachine;
  const machine = createMachine({ scheduler, setting: startup.clock, deliver });
  const { clock, schedule, input } = machine;
  start.machine = machine;
  const ended = (): boolean => start.over;
  const onFailure = (error: unknown): void => {
    if (!start.over) life.failed(start, error);
  };
  const { databases, highWater, identity } = disk.open(input);
  const level = simNode.supportedLevel;
  const heldMs = (place: Place): number => world.holds?.leftMs(nodeId, place) ?? 0;
  const admission = new WriteAdmission({ limits: config.limits, now: () => clock.monotonicMs() });
  const storage = await openNodeStorage({
    databases: { log: machine.database(databases.log), state: machine.database(databases.state) },
    highWater,
    config: config.storage,
    startCount: identity.identity().startCount,
    after: (delayMs, callback) => clock.after(delayMs, callback),
    afterTurn: schedule,
    snapshotResumeMs: config.snapshots.resumeMs,
    prefetch: world.prefetch?.(clock, () => heldMs('reads')),
    onFailure,
    meter: {
      batchBegun: (database) => (database === 'log' ? admission.flushBegun() : (): void => undefined),
    },
  });
  if (ended()) return;
  const isMember = (): boolean => identity.identity().formation.phase === 'formed';
  life.keys = new Map();
  const logger = world.trace.logger(nodeId);
  const startTransport = transportStarter(startup, machine, logger);
  const common = { supportedLevel: level, identity, disk: disk.space, startTransport, clock, logger };
  if (joins && !isMember()) {
    await waitToJoin(startup, { ...common, config, storage });
    if (ended()) return;
  }
  // A wiped initial member hosts nothing until it has rejoined, and thereby learns that its replicas are dead.
  if (!life.wiped || isMember()) reportReplicas(startup, storage);
  const parts: NodeParts = {
    ...common,
    config: { ...config, nodeId },
    random: random.next,
    threads: poolThreads,
    ...(world.announces === true && { advertised: { http: `http://${nodeId}:1`, peer: `${nodeId}:1` } }),
    keepsBootstrapPlacement: world.keepsBootstrapPlacement,
    drawClusterId: () => random.hex(32),
    quarantineStore: disk.quarantine,
    onReplicaQuarantined: (partition, reason) => reportQuarantine(startup, partition, reason),
    schedule,
    storage: machine.storage(observedStorage(storage, world, { nodeId, disk }, life.keys)),
    admission,
    holdWrite: world.holds && writeHolder(clock, heldMs),
    onFailure,
  };
  const node = await composeNode(simNode.startHooks.reduce((all, hooks) => ({ ...all, ...hooks.parts?.(all) }), parts));
  if (ended()) return;
  for (const hooks of simNode.startHooks) hooks.composed?.(node);
  start.node = node;
  start.storage = storage;
  start.identity = identity;
  void node.ready.then(() => {
    start.settled = true;
  });
  life.state = 'up';
  life.note('is up');
}

function transportStarter(startup: Startup, machine: Machine, logger: Logger): NodeParts['startTransport'] {
  const { world, nodeId, number, simNode, life, start } = startup;
  const { clock, input } = machine;
  return (given) => {
    const handlers = disturbedHandlers(simNode, countedHandlers(start, machine.handlers(given.handlers)));
    const endpoint = { nodeId, number, clock, deliver: input, binding: { ...given, handlers } };
    const wrap = (transport: NodeTransport): NodeTransport =>
      observedTransport(machine.transport(transport), {
        nodeId,
        raftChecker: world.raftChecker,
        keyOf: (partition) => life.keys.get(partition),
        replica: (partition) => simNode.replica(partition),
      });
    if (world.sockets === undefined) return Promise.resolve(wrap(world.network.attach(endpoint)));
    return world.sockets.attach(endpoint, logger).then(wrap);
  };
}

function countedHandlers(start: Start, handlers: TransportHandlers): TransportHandlers {
  return {
    ...handlers,
    onRequest: (from, kind, payload, lane) => {
      // Polls outlive the call that opens them.
      if (kind === 'watch.poll') start.requests += 1;
      return counted(start, handlers.onRequest(from, kind, payload, lane));
    },
  };
}

function waitToJoin(startup: Startup, parts: Omit<JoinPhaseOptions, 'onListening' | 'onAnnounced'>): Promise<void> {
  const { world, nodeId, life, start } = startup;
  const { identity } = parts;
  const configured = addressesOfOthers({ config: { ...world.config, nodeId }, identity, joinAt: undefined });
  return awaitJoinApproval({
    ...parts,
    onListening: () => {
      start.joinAddresses = configured;
      return Promise.resolve(life.note('waits for its join to be approved'));
    },
    onAnnounced: (announced) => (start.joinAddresses = [...configured, ...announced]),
  });
}

/** Reports the stored replicas to the checker. A new replica that never reached the disk no longer exists. */
function reportReplicas({ world, nodeId, life, corruptionExpected }: Startup, storage: Storage): void {
  life.keys = replicaKeys(nodeId, bootstrapGroups(world.map), storage);
  world.raftChecker.opened(nodeId, life.keys);
  for (const [partition, key] of life.keys) {
    world.raftChecker.started(key, { ...storage.group(partition), log: storage.log(partition) }, corruptionExpected());
  }
}

function reportQuarantine(startup: Startup, partition: PartitionId, reason: string): void {
  const { world, nodeId, corruptionExpected, life, start } = startup;
  // A promise callback can outlive a killed process, and then reads data that is gone.
  if (start.over) return;
  life.note(`in doubt: ${reason}`);
  const key = life.keys.get(partition);
  if (key !== undefined) world.raftChecker.quarantined(key);
  // On a disk that was corrupted on purpose, a failed read may be the cause, and not a digest mismatch.
  if (!corruptionExpected()) world.digests.reported(nodeId, partition, reason);
}

export function bootstrapGroups({ metadata, partitions }: World['map']): readonly PartitionDescriptor[] {
  return [metadata, ...partitions.filter(({ parent }) => parent === undefined)];
}
