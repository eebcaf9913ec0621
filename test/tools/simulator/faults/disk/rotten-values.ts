/**
 * Makes a value vanish from a running node's disk, or revert to its previous version. Only scrubbing can detect that.
 * It affects one value per partition, on one node, under a key that no client uses: a read of it would return a wrong
 * result until the scrub, which the guarantees do not rule out.
 */
import { defaults } from '../../../../../src/config/config.ts';
import { containsKey } from '../../../../../src/core/kv/range-record.ts';
import { unconditional } from '../../../../../src/core/kv/types.ts';
import type { PartitionDescriptor } from '../../../../../src/cluster/map/descriptors.ts';
import type { SimNode } from '../../world/sim-node.ts';
import { narrowestShare } from '../cluster/partition-splits.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';
import { outcomeOf } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';

interface Victim {
  readonly partition: PartitionDescriptor;
  readonly node: SimNode;
  readonly key: Buffer;
  readonly vanishes: boolean;
}

const stepMs = 200;
const writeTimeoutMs = 1000;
const rotsAfterMsMax = 20_000;
/** With one more, the node would quarantine its whole directory. The `damage` fault covers that case. */
const victimsOfNodeMax = defaults.storage.replicasInDoubtMax;

const keyPrefix = 'rot-';

/** Whether a read of the key may return a wrong result. */
export function mayRot(key: string): boolean {
  return key.startsWith(keyPrefix);
}

export const rottenValues: Fault = { background: true, create: (context) => new RottenValues(context) };

class RottenValues implements FaultHooks {
  readonly #context: FaultContext;

  constructor(context: FaultContext) {
    this.#context = context;
  }

  start(): void {
    const { world, swarm, random, nodes } = this.#context;
    if (!swarm.rot) return;
    const victims = new Map<SimNode, number>();
    for (const partition of world.map.partitions) {
      const hosts = nodes.filter(({ nodeId }) => partition.replicas.some((replica) => replica.nodeId === nodeId));
      const possible = hosts.filter((node) => (victims.get(node) ?? 0) < victimsOfNodeMax);
      if (possible.length === 0) continue;
      const node = random.pick(possible);
      victims.set(node, (victims.get(node) ?? 0) + 1);
      const victim = { partition, node, key: this.#keyOf(partition), vanishes: random.chance(0.5) };
      this.#write(victim, 'first', () => {
        this.#rotLater(victim);
      });
    }
  }

  /** Waits until a second version has replaced the first on disk, and later removes or reverts it. */
  #rotLater(victim: Victim): void {
    const { world, random } = this.#context;
    const { node, partition, key, vanishes } = victim;
    const stored = (): Buffer | undefined => node.disk.storedValue(partition.id, key);
    this.#when(
      () => stored() !== undefined,
      () => {
        const older = stored();
        this.#write(victim, 'second', () => {
          this.#when(
            () => stored()?.equals(older ?? noBytes) === false,
            () => {
              world.scheduler.after(random.between(0, rotsAfterMsMax), () => {
                // Succeeds only once the value has reached a table file. No scrub reads what a removed replica has left.
                this.#when(
                  () =>
                    node.stores(partition.id) && node.disk.rot(partition.id, key, () => (vanishes ? undefined : older)),
                  () => {
                    world.digests.corrupted(node.nodeId, partition.id);
                  },
                );
              });
            },
          );
        });
      },
    );
  }

  /** Runs `then` as soon as the condition holds, unless the faults end first. */
  #when(condition: () => boolean, then: () => void): void {
    const poll = (): void => {
      if (this.#context.isHealed()) return;
      if (condition()) then();
      else this.#context.world.scheduler.after(stepMs, poll);
    };
    poll();
  }

  /** Retries through random nodes until the write is acknowledged. */
  #write(victim: Victim, value: string, then: () => void): void {
    const { world, random, nodes } = this.#context;
    if (this.#context.isHealed()) return;
    const retry = (): void => void world.scheduler.after(stepMs, () => this.#write(victim, value, then));
    const up = nodes.filter((node) => node.admin() !== undefined);
    if (up.length === 0) return retry();
    this.#put(random.pick(up), victim.key, value).then((done) => (done ? then() : retry()), world.violated);
  }

  #put(node: SimNode, key: Buffer, value: string): Promise<boolean> {
    const operation = { type: 'put', key, value: Buffer.from(value), contentType: '', ttlMs: 0 } as const;
    const kv = node.kv();
    if (kv === undefined) return Promise.resolve(false);
    return new Promise((resolve, reject) => {
      const forget = node.onEnd(() => {
        this.#context.world.scheduler.maySettlePromises();
        resolve(false);
      });
      node.run(() => {
        const written = outcomeOf((caller) =>
          kv.write({ ...operation, conditions: unconditional }, clientContext(writeTimeoutMs), caller),
        );
        node.counted(written).then((outcome) => {
          forget();
          resolve(outcome.type === 'done');
        }, reject);
      });
    });
  }

  /** A split would copy the corrupt value to its child, so the key is one that none moves. */
  #keyOf({ from, to }: PartitionDescriptor): Buffer {
    const range = { from, to: this.#context.swarm.splits ? from + Math.floor((to - from) * narrowestShare) - 1 : to };
    for (let number = 0; ; number += 1) {
      const key = Buffer.from(`${keyPrefix}${number}`);
      if (containsKey(range, key)) return key;
    }
  }
}

const noBytes = Buffer.alloc(0);
