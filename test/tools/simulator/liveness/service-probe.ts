/** Writes to every partition again and again, and fails the run if one accepts no write for too long. */
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { leaderStatus } from '../checkers/settled-check.ts';
import { availableWithinMs } from '../recovery-bounds.ts';
import type { Simulation } from '../simulation-parts.ts';
import { Violation } from '../violation.ts';
import { putBytes, putTimeoutMs, sleep } from '../workload/client.ts';
import { coreOf, transferMs, type Trouble } from './trouble.ts';

/** Long enough for a group to quiesce between two writes. */
const pauseMs = 2000;
const retryMs = 100;

export class ServiceProbe {
  /** Completes the sentence "the partition took no write". */
  situation = 'after the random faults';
  /** Whether a partition gets extra time while a voter in the core needs a snapshot. */
  allowsSnapshots = true;
  readonly #trouble: Trouble;
  readonly #probed = new Set<PartitionId>();
  /** When the latest acknowledged write of each partition was sent. */
  readonly #servedAt = new Map<PartitionId, number>();
  #isStopped = false;

  constructor(trouble: Trouble) {
    this.#trouble = trouble;
  }

  start(): void {
    const { map, scheduler, violated } = this.#trouble.simulation.world;
    if (this.#isStopped) return;
    for (const { id } of map.partitions) {
      if (!this.#probed.has(id)) this.#probe(id).catch(violated);
      this.#probed.add(id);
    }
    // Splits add partitions.
    scheduler.after(pauseMs, () => this.start());
  }

  stop(): void {
    this.#isStopped = true;
  }

  haveAllServedSince(sinceMs: number): boolean {
    return [...this.#probed].every((id) => (this.#servedAt.get(id) ?? -1) > sinceMs);
  }

  async #probe(partition: PartitionId): Promise<void> {
    const { scheduler } = this.#trouble.simulation.world;
    while (!this.#isStopped) {
      await this.#write(partition);
      await sleep(scheduler, pauseMs);
    }
  }

  async #write(partition: PartitionId): Promise<void> {
    const { simulation, random } = this.#trouble;
    const { world, nodes } = simulation;
    const startedAt = world.scheduler.now();
    let transfersUntil = startedAt;
    while (!this.#isStopped) {
      const sentAt = world.scheduler.now();
      const core = coreOf(this.#trouble);
      const node = random.pick(core.length > 0 ? core : nodes);
      if (await putBytes({ ...world, random }, node, keyIn(simulation, partition, '~probe'), 10)) {
        this.#servedAt.set(partition, sentAt);
        return;
      }
      const now = world.scheduler.now();
      if (this.#awaitsSnapshot(partition) && now - startedAt < 4 * transferMs(this.#trouble)) transfersUntil = now;
      if (now - transfersUntil > servesWithinMs(simulation)) {
        const what = `partition ${partition} took no write for ${Math.round(now - startedAt)} ms ${this.situation}`;
        throw new Violation('liveness', what, partition);
      }
      await sleep(world.scheduler, retryMs);
    }
  }

  /** Whether the core has a quorum only with a voter that lags behind the leader's compacted log. */
  #awaitsSnapshot(partition: PartitionId): boolean {
    const status = leaderStatus(this.#trouble.simulation.nodes, partition);
    if (status === undefined || !this.allowsSnapshots) return false;
    const { voters, votersOutgoing, hosts } = status.configuration;
    const core = coreOf(this.#trouble).map(({ nodeId }): string => nodeId);
    const lagging = status.progress.filter(({ matchIndex }) => matchIndex < status.firstIndex - 1);
    const inCore = [...voters, ...votersOutgoing].filter((voter) => core.includes(hosts.get(voter) ?? ''));
    return lagging.some(({ replicaId }) => inCore.includes(replicaId));
  }
}

/** The transport notices the fault, the group elects a leader, and two attempts may time out meanwhile. */
function servesWithinMs(simulation: Simulation): number {
  return simulation.world.config.transport.silenceTimeoutMs + availableWithinMs(simulation) + 2 * putTimeoutMs;
}

export function keyIn({ world }: Simulation, partition: PartitionId, prefix: string): Buffer {
  for (let number = 0; ; number += 1) {
    const key = Buffer.from(`${prefix}/${number}`);
    if (world.map.partitionOf(keyHash(key)).id === partition) return key;
  }
}
