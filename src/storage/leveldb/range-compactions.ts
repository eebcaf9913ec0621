/**
 * Makes the compaction of a key range end under steady writes.
 *
 * LevelDB repeats its work on level 0 for as long as a table there reaches the last key of the previous inputs, and
 * runs no other compaction meanwhile. Every flushed table does, because they all end with the node's own records. So
 * while a range is being compacted, each batch also deletes a key beyond all records, and each a lower one than the
 * batch before. A later table then ends before every earlier one, and LevelDB repeats its work once at most.
 */
import { writeU64 } from '../../base/bytes.ts';
import type { DatabaseBatch } from '../database.ts';
import { afterAllKeys } from '../format/keys.ts';

export class RangeCompactions {
  #running = 0;
  #countdown = Number.MAX_SAFE_INTEGER;

  async during(compaction: Promise<void>): Promise<void> {
    this.#running += 1;
    await compaction.finally(() => (this.#running -= 1));
  }

  /** Must see every new batch. */
  marked(batch: DatabaseBatch): DatabaseBatch {
    if (this.#running === 0) return batch;
    this.#countdown -= 1;
    const key = Buffer.concat([afterAllKeys, Buffer.alloc(8)]);
    writeU64(key, this.#countdown, afterAllKeys.length);
    batch.delete(key);
    return batch;
  }
}
