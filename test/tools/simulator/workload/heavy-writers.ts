/**
 * Clients that write to a splitting partition without pausing, and commit many loads' worth of rows in each round trip.
 * Their keys are in no history. The split checker compares them when the child opens.
 */
import type { SplitRecord } from '../../../../src/cluster/map/split-records.ts';
import { containsKey, type HashRange } from '../../../../src/core/kv/range-record.ts';
import type { Random } from '../random.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';
import { pickReady, putBytes, sleep } from './client.ts';

export interface HeavyWritersOptions {
  readonly world: World;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
  readonly writers: number;
  /** Whether each write adds a key after all others, in either half. Otherwise each writer overwrites one moving key. */
  readonly imports: boolean;
}

/** A load takes a quarter of a frame. Small frames let small values fill it, which keeps a run cheap. */
export const heavyFrameBytes = 16 * 1024;
const overwrittenBytes = 3000;
/** Smaller, because the parent reads all that was imported during the copy when it deletes the moved rows. */
const importedBytes = 500;

const retryMs = 20;

export class HeavyWriters {
  acknowledged = 0;
  readonly #options: HeavyWritersOptions;
  #imported = 0;

  constructor(options: HeavyWritersOptions) {
    this.#options = options;
  }

  /** Each writer goes on until `isOver`, which is given the number of its attempts. */
  start(split: SplitRecord, isOver: (attempts: number) => boolean): void {
    const { world, writers, imports } = this.#options;
    const parent = { from: world.map.partition(split.parent)?.from ?? 0, to: split.to };
    const write = async (writer: number): Promise<void> => {
      const own = keyIn(split, `heavy/${writer}`);
      for (let attempts = 0; !isOver(attempts); attempts += 1) {
        if (await this.#put(imports ? this.#nextKey(parent) : own)) this.acknowledged += 1;
        else await sleep(world.scheduler, retryMs);
      }
    };
    for (let writer = 0; writer < writers; writer += 1) write(writer).catch(world.violated);
  }

  #nextKey(range: HashRange): Buffer {
    this.#imported += 1;
    return keyIn(range, `~import/${String(this.#imported).padStart(8, '0')}`);
  }

  #put(key: Buffer): Promise<boolean> {
    const { world, random, nodes, imports } = this.#options;
    return putBytes({ ...world, random }, pickReady(random, nodes), key, imports ? importedBytes : overwrittenBytes);
  }
}

function keyIn(range: HashRange, prefix: string): Buffer {
  for (let number = 0; ; number += 1) {
    const key = Buffer.from(`${prefix}/${number}`);
    if (containsKey(range, key)) return key;
  }
}
