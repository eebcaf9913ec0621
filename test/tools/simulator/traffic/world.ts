/**
 * A cluster with default settings whose traffic is counted. It runs on virtual time without faults. It has no checkers
 * and keeps no history, so that a hundred nodes with thousands of partitions fit in one process.
 */
import { encodeBootstrapList } from '../../../../src/cluster/map/bootstrap-list.ts';
import {
  encodeRecord,
  keyOfRecord,
  metadataPartition,
  type MetadataRecord,
  type PartitionRecord,
} from '../../../../src/cluster/map/records.ts';
import { buildPartitionMap, type PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import { defaults, type BootstrapConfig } from '../../../../src/config/config.ts';
import { nodeAccount } from '../../../../src/cluster/scheduler/account.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import { unconditional } from '../../../../src/core/kv/types.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import { composeNode, type ComposedNode } from '../../../../src/server/node/composition.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { openMemoryStorage } from '../memory-storage.ts';
import { SimQuarantineStore } from '../world/disk-quarantine.ts';
import { newIdentity, SimIdentity } from '../world/disk-identity.ts';
import { raftPrefix, TrafficMeter, type LoadByKind } from './meter.ts';
import { Network } from '../world/network.ts';
import { Random } from '../random.ts';
import { SimScheduler } from '../world/scheduler.ts';
import { SimClock } from '../world/sim-clock.ts';
import { SimTrace } from '../trace.ts';
import { supportedLevel } from '../../../../src/core/feature-levels.ts';
import { WriteAdmission } from '../../../../src/cluster/scheduler/write-admission.ts';

const goodQuality = {
  delayMsMin: 0.1,
  delayMsMax: 0.5,
  stragglerChance: 0,
  stragglerMs: 0,
  lossChance: 0,
  duplicateChance: 0,
};
const seed = 1;
const turnMs = 0.05;
const clusterId = '1'.repeat(32);
/** The cluster is quiesced after this long without a Raft message, many times the interval of an active group. */
const quiescedAfterMs = 3000;
const giveUpAfterMs = 600_000;
const recordsAtOnce = 512;
/** Nodes begin an activity at different times within this span, so that their timers do not fire in step. */
const beginWithinMs = 2500;

export interface TrafficWorldOptions {
  readonly nodes: number;
  readonly partitions: number;
  /** The exact round trip between any two nodes. By default, it varies below a millisecond. */
  readonly roundTripMs?: number;
}

/** Its methods throw if the cluster does not settle, or if a node or a client fails. */
export class TrafficWorld {
  /** The events that watches have received since the last measurement began. */
  watchEvents = 0;
  readonly #phases: Random;
  readonly #scheduler = new SimScheduler();
  readonly #meter = new TrafficMeter();
  readonly #network: Network;
  readonly #bootstrap: BootstrapConfig;
  readonly #map: PartitionMap;
  readonly #nodes = new Map<NodeId, ComposedNode>();
  #failure: unknown;

  constructor({ nodes, partitions, roundTripMs }: TrafficWorldOptions) {
    this.#phases = new Random(seed, 'phases');
    this.#bootstrap = {
      partitions,
      replicationFactor: 3,
      nodes: Array.from({ length: nodes }, (_, i) => {
        const nodeId = `n${String(i + 1).padStart(3, '0')}`;
        return { nodeId, http: `http://${nodeId}:1`, peer: `${nodeId}:1` };
      }),
    };
    this.#map = buildPartitionMap(this.#bootstrap);
    this.#network = new Network({
      scheduler: this.#scheduler,
      random: (stream) => new Random(seed, stream),
      trace: new SimTrace(() => this.#scheduler.now()),
      config: defaults.transport,
      quality:
        roundTripMs === undefined
          ? goodQuality
          : { ...goodQuality, delayMsMin: roundTripMs / 2, delayMsMax: roundTripMs / 2 },
      encoded: false,
    });
  }

  /** Resolves once every partition has a leader that its replicas know. */
  async start(): Promise<void> {
    for (const [number, { nodeId }] of this.#map.nodes.entries()) {
      this.#nodes.set(nodeId, await this.#compose(nodeId, number));
    }
    await this.#until(() => this.nodes().every(({ admin }) => admin.readiness().ready));
  }

  /** Writes a directory record for every partition, as if each had moved once, so that there is a map to send. */
  async recordAll(): Promise<void> {
    const records = this.#map.partitions.map(({ id, replicas, preferredLeader }): MetadataRecord => {
      const record: PartitionRecord = { id, epoch: 2, incarnation: 1, replicas, preferredLeader };
      return { type: 'partition', record };
    });
    for (let at = 0; at < records.length; at += recordsAtOnce) await this.#write(records.slice(at, at + recordsAtOnce));
  }

  /** Activates all features, and moves replicas and leaders to where the controller wants them. */
  async settle(): Promise<void> {
    const [{ admin }] = this.nodes() as [ComposedNode];
    await this.awaitQuiescence();
    const options = { dryRun: false, deadlineAt: admin.nowMs() + defaults.limits.requestTimeoutMsDefault };
    await this.complete(admin.finalizeUpgrade(options.deadlineAt));
    const outcome = await this.complete(admin.changeCluster({ type: 'rebalance' }, options));
    if (outcome.type !== 'accepted') throw new Error(`the rebalance failed: ${outcome.detail}`);
    await this.awaitQuiescence();
    const left = await this.complete(admin.operations(admin.nowMs() + defaults.limits.requestTimeoutMsDefault));
    if (left.type !== 'operations' || left.operations.length > 0) {
      throw new Error(`the rebalance has stalled: ${JSON.stringify(left)}`);
    }
  }

  async awaitQuiescence(): Promise<void> {
    let lastMessageAt = this.#scheduler.now();
    await this.#until(() => {
      const kinds = this.#rates(1).flatMap((rates) => Object.keys(rates));
      if (kinds.some((kind) => kind.startsWith(raftPrefix))) lastMessageAt = this.#scheduler.now();
      this.#meter.reset();
      return this.#scheduler.now() - lastMessageAt >= quiescedAfterMs;
    });
  }

  /** Begins one of `activities.ts` on every node. */
  async begin(activity: (world: TrafficWorld, node: ComposedNode) => Promise<void>): Promise<void> {
    const begun = this.nodes().map(async (node) => {
      await this.sleep(this.#phases.between(0, beginWithinMs));
      await activity(this, node);
    });
    await this.complete(Promise.all(begun));
  }

  /** Runs for `seconds`, and returns each node's traffic per second. */
  async measure(seconds: number): Promise<readonly LoadByKind[]> {
    this.#meter.reset();
    this.watchEvents = 0;
    await this.#run(seconds * 1000);
    return this.#rates(seconds);
  }

  /** Repeats a client's call, from a random time within the first interval. */
  every(intervalMs: number, call: (turn: number) => Promise<unknown>): void {
    const repeat = (turn: number): void => {
      call(turn).catch((error: unknown) => this.fail(error));
      this.#soon(intervalMs, () => repeat(turn + 1));
    };
    this.#soon(this.#phases.between(0, intervalMs), () => repeat(0));
  }

  /** Advances time until `work` has settled. */
  async complete<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    work.then(settle, settle);
    await this.#until(() => isSettled);
    return work;
  }

  /** Waits for virtual time, without advancing it. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#soon(ms, resolve));
  }

  now(): number {
    return this.#scheduler.now();
  }

  nodes(): readonly ComposedNode[] {
    return [...this.#nodes.values()];
  }

  leaderOf(key: Uint8Array): ComposedNode {
    const leader = this.nodes().find(({ admin }) => admin.locate(key).leader === admin.nodeId);
    if (leader === undefined) throw new Error('a partition has no leader');
    return leader;
  }

  fail(error: unknown): void {
    this.#failure ??= error;
  }

  #rates(seconds: number): readonly LoadByKind[] {
    return [...this.#nodes.keys()].map((nodeId) => this.#meter.perSecond(nodeId, seconds));
  }

  async #write(records: readonly MetadataRecord[]): Promise<void> {
    const leader = [...this.#nodes].find(
      ([nodeId, node]) => node.replica(metadataPartition)?.leader()?.nodeId === nodeId,
    );
    const replica = leader?.[1].replica(metadataPartition);
    if (replica === undefined) throw new Error('the metadata group has no leader');
    const then = records.map((record) => ({
      type: 'put' as const,
      key: keyOfRecord(record),
      value: encodeRecord(record),
      contentType: '',
      ttlMs: 0,
      conditions: unconditional,
    }));
    let outcome: string | undefined;
    const body = encodeCommand({ type: 'transaction', compare: [], then, otherwise: [] });
    const deadlineAt = this.#scheduler.now() + giveUpAfterMs;
    replica.submit({ body }, { deadlineAt, account: nodeAccount, answer: ({ type }) => (outcome = type) });
    await this.#until(() => outcome !== undefined);
    if (outcome !== 'done') throw new Error(`the records were not written: ${outcome}`);
  }

  async #compose(nodeId: NodeId, number: number): Promise<ComposedNode> {
    const random = new Random(seed, `node ${nodeId}`);
    const onFailure = (error: unknown): void => this.fail(error);
    const founding = encodeBootstrapList(this.#bootstrap);
    const identity = new SimIdentity({
      self: { nodeId, clusterName: defaults.clusterName, nonce: random.hex(32) },
      // Skip the bootstrap, which is not being measured.
      stored: { ...newIdentity, formation: { phase: 'formed', clusterId, founding } },
      save: () => undefined,
    });
    const clock = new SimClock(this.#scheduler, { rate: 1, wallOffsetMs: 0 }, (event) => event());
    const storage = await openMemoryStorage({ automatic: true, after: clock.after.bind(clock), onFailure });
    const deliver = (event: () => void): void => {
      this.#scheduler.maySettlePromises();
      event();
    };
    const listener = { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' };
    return composeNode({
      supportedLevel,
      config: { ...defaults, nodeId, dataDir: '/none', http: listener, peer: listener, bootstrap: this.#bootstrap },
      logger: silentLogger,
      clock,
      schedule: (turn) => this.#soon(turnMs, turn),
      storage,
      threads: 8,
      admission: new WriteAdmission({ limits: defaults.limits, now: () => clock.monotonicMs() }),
      random: random.next,
      identity,
      disk: { measure: (then) => then(undefined) },
      quarantineStore: new SimQuarantineStore(),
      startTransport: (given) => {
        const binding = this.#meter.countResponses(nodeId, given);
        const transport = this.#network.attach({ nodeId, number, binding, clock, deliver });
        return Promise.resolve(this.#meter.countSent(nodeId, transport));
      },
      drawClusterId: () => clusterId,
      onFailure,
    });
  }

  /** Storage creates promises in every turn. */
  #soon(delayMs: number, run: () => void): void {
    this.#scheduler.after(delayMs, () => {
      this.#scheduler.maySettlePromises();
      run();
    });
  }

  async #run(ms: number): Promise<void> {
    await this.#scheduler.runUntil(this.#scheduler.now() + ms, () => this.#failure !== undefined);
    if (this.#failure !== undefined) throw this.#failure instanceof Error ? this.#failure : new Error('a node failed');
  }

  async #until(condition: () => boolean): Promise<void> {
    const from = this.#scheduler.now();
    while (!condition()) {
      if (this.#scheduler.now() - from >= giveUpAfterMs) throw new Error('the cluster does not settle');
      await this.#run(100);
    }
  }
}
