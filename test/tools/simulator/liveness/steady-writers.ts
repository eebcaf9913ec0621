/**
 * Clients that write from the start of a run until the lasting fault ends. They give some partitions enough data and
 * writes to outrun a transfer, and leave the others idle enough to quiesce. Their keys are in no history.
 */
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import { Random } from '../random.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { LivenessPlan } from '../swarm-parameters.ts';
import { pickReady, putBytes, sleep } from '../workload/client.ts';

const writers = 4;

export class SteadyWriters {
  readonly #simulation: Simulation;
  readonly #plan: LivenessPlan;
  readonly #random: Random;
  readonly #keys: Buffer[] = [];
  #writes = 0;
  #isStopped = false;

  constructor(simulation: Simulation, plan: LivenessPlan) {
    const { seed, map } = simulation.world;
    this.#simulation = simulation;
    this.#plan = plan;
    this.#random = new Random(seed, 'steady writers');
    const busy = this.#random.shuffle(map.partitions).slice(0, Math.ceil(map.partitions.length / 2));
    for (let number = 0; this.#keys.length < plan.keys; number += 1) {
      const key = Buffer.from(`~steady/${number}`);
      if (busy.includes(map.partitionOf(keyHash(key)))) this.#keys.push(key);
    }
  }

  start(): void {
    for (let writer = 0; writer < writers; writer += 1) this.#write().catch(this.#simulation.world.violated);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #write(): Promise<void> {
    const { world, nodes } = this.#simulation;
    const random = this.#random;
    while (!this.#isStopped) {
      const key = this.#keys[this.#writes % this.#keys.length] as Buffer;
      this.#writes += 1;
      await putBytes({ ...world, random }, pickReady(random, nodes), key, this.#plan.valueBytes);
      await sleep(world.scheduler, random.exponential(this.#plan.pauseMs));
    }
  }
}
