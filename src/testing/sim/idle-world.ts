/**
 * Measures the traffic of an idle cluster once all groups have quiesced, which must not grow with the number of
 * partitions. It runs on virtual time without faults. It has no checkers and keeps no history, so that a hundred nodes
 * with thousands of partitions fit in one process.
 */
import { encodeBootstrapList } from '../../cluster/bootstrap/bootstrap-list.ts';
import {
  encodeRecord,
  keyOfRecord,
  metadataPartition,
  type MetadataRecord,
  type PartitionRecord,
} from '../../cluster/map/records.ts';
import { buildPartitionMap, type PartitionMap } from '../../cluster/map/partition-map.ts';
import { defaults, type BootstrapConfig } from '../../config/config.ts';
import { encodeCommand } from '../../core/kv/command.ts';
import { unconditional } from '../../core/kv/types.ts';
import { silentLogger } from '../../base/logger.ts';
import { composeNode, type ComposedNode } from '../../server/node/composition.ts';
import { WriteAdmission } from '../../server/node/admission/write-admission.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { openMemoryStorage } from './memory-storage.ts';
import { SimQuarantineStore } from './world/disk-quarantine.ts';
import { newIdentity, SimIdentity } from './world/disk-identity.ts';
import { raftKind, totalOf, TrafficMeter, type Load } from './idle-traffic.ts';
import { Network } from './world/network.ts';
import { Random } from './random.ts';
import { Scheduler } from './world/scheduler.ts';
import { SimClock } from './world/sim-clock.ts';
import { Trace } from './trace.ts';
import { supportedLevel } from '../../base/feature-levels.ts';

export interface IdleOptions {
  readonly nodes: number;
  readonly partitions: number;
  /** The simulated duration of the measurement, which starts when all groups have quiesced. */
  readonly seconds: number;
}

/** Per second of simulated time. */
export interface IdleFigures {
  /** The simulated time from the start until the last Raft message. */
  readonly silentAfterMs: number;
  readonly mean: Load;
  /** The highest rates of any node. */
  readonly most: Load;
  /** Mean messages of each kind. */
  readonly kinds: Readonly<Record<string, number>>;
}

const seed = 1;
const goodQuality = {
  delayMsMin: 0.1,
  delayMsMax: 0.5,
  stragglerChance: 0,
  stragglerMs: 0,
  lossChance: 0,
  duplicateChance: 0,
};
const turnMs = 0.05;
const clusterId = '1'.repeat(32);
/** The cluster is quiesced after this long without a Raft message, many times the interval of an active group. */
const quiescedAfterMs = 3000;
const giveUpAfterMs = 120_000;
const recordsAtOnce = 512;

/** Throws when the cluster does not come up, or a node fails. */
export async function measureIdle({ nodes, partitions, seconds }: IdleOptions): Promise<IdleFigures> {
  const world = new IdleWorld(nodes, partitions);
  await world.start();
  await world.recordAll();
  const silentAfterMs = await world.awaitQuiescence();
  return world.measure(seconds, silentAfterMs);
}

class IdleWorld {
  readonly #scheduler = new Scheduler();
  readonly #meter = new TrafficMeter();
  readonly #network: Network;
  readonly #bootstrap: BootstrapConfig;
  readonly #map: PartitionMap;
  readonly #nodes = new Map<NodeId, ComposedNode>();
  #failure: unknown;

  constructor(nodes: number, partitions: number) {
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
      trace: new Trace(() => this.#scheduler.now()),
      config: defaults.transport,
      quality: goodQuality,
      encoded: false,
    });
  }

  /** Resolves once every partition has a leader that its replicas know. */
  async start(): Promise<void> {
    for (const [number, { nodeId }] of this.#map.nodes.entries()) {
      this.#nodes.set(nodeId, await this.#compose(nodeId, number));
    }
    await this.#until(() => [...this.#nodes.values()].every(({ admin }) => admin.readiness().ready));
  }

  /** Writes a directory record for every partition, as if each had moved once, so that there is a map to send. */
  async recordAll(): Promise<void> {
    const records = this.#map.partitions.map(({ id, replicas, preferredLeader }): MetadataRecord => {
      const record: PartitionRecord = { id, epoch: 2, incarnation: 1, replicas, preferredLeader };
      return { type: 'partition', record };
    });
    for (let at = 0; at < records.length; at += recordsAtOnce) await this.#write(records.slice(at, at + recordsAtOnce));
  }

  /** Waits until all groups have quiesced, and returns the time at which they did. */
  async awaitQuiescence(): Promise<number> {
    let lastMessageAt = this.#scheduler.now();
    await this.#until(() => {
      if (this.#sent().some((kinds) => kinds.has(raftKind))) lastMessageAt = this.#scheduler.now();
      this.#meter.reset();
      return this.#scheduler.now() - lastMessageAt >= quiescedAfterMs;
    });
    return lastMessageAt;
  }

  async measure(seconds: number, silentAfterMs: number): Promise<IdleFigures> {
    this.#meter.reset();
    await this.#run(seconds * 1000);
    const totals = this.#sent().map(totalOf);
    const mean = (pick: (load: Load) => number): number =>
      totals.reduce((sum, load) => sum + pick(load), 0) / totals.length / seconds;
    const most = (pick: (load: Load) => number): number => Math.max(...totals.map(pick)) / seconds;
    const kinds = new Map<string, number>();
    for (const sent of this.#sent()) {
      for (const [kind, { messages }] of sent) {
        kinds.set(kind, (kinds.get(kind) ?? 0) + messages / totals.length / seconds);
      }
    }
    return {
      silentAfterMs,
      mean: { messages: mean(({ messages }) => messages), bytes: mean(({ bytes }) => bytes) },
      most: { messages: most(({ messages }) => messages), bytes: most(({ bytes }) => bytes) },
      kinds: Object.fromEntries(kinds),
    };
  }

  #sent(): ReturnType<TrafficMeter['sent']>[] {
    return [...this.#nodes.keys()].map((nodeId) => this.#meter.sent(nodeId));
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
    replica.propose(body, this.#scheduler.now() + giveUpAfterMs, ({ type }) => (outcome = type));
    await this.#until(() => outcome !== undefined);
    if (outcome !== 'result') throw new Error(`the records were not written: ${outcome}`);
  }

  async #compose(nodeId: NodeId, number: number): Promise<ComposedNode> {
    const random = new Random(seed, `node ${nodeId}`);
    const clock = new SimClock(this.#scheduler, { rate: 1, wallOffsetMs: 0 }, (event) => event());
    const onFailure = (error: unknown): void => void (this.#failure ??= error);
    const founding = encodeBootstrapList(this.#bootstrap);
    const identity = new SimIdentity({
      self: { nodeId, clusterName: defaults.clusterName, nonce: random.hex(32) },
      // Skip the bootstrap, which is not being measured.
      stored: { ...newIdentity, formation: { phase: 'formed', clusterId, founding } },
      save: () => undefined,
    });
    const after = clock.after.bind(clock);
    const storage = await openMemoryStorage({ automatic: true, after, onFailure });
    const listener = { host: '127.0.0.1', port: 1, advertise: '127.0.0.1:1' };
    return composeNode({
      supportedLevel,
      config: { ...defaults, nodeId, dataDir: '/none', http: listener, peer: listener, bootstrap: this.#bootstrap },
      logger: silentLogger,
      clock,
      random: random.next,
      schedule: (turn) => this.#soon(turnMs, turn),
      identity,
      storage,
      admission: new WriteAdmission({ limits: defaults.limits, now: () => clock.monotonicMs() }),
      disk: { measure: (then) => then(undefined) },
      quarantineStore: new SimQuarantineStore(),
      startTransport: (given) => {
        const binding = this.#meter.countResponses(nodeId, given);
        const deliver = (event: () => void): void => {
          this.#scheduler.maySettlePromises();
          event();
        };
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
      if (this.#scheduler.now() - from >= giveUpAfterMs) throw new Error('the idle cluster does not settle');
      await this.#run(100);
    }
  }
}
