/**
 * Finds out whether one tag fills nearly all of a partition, in which case no split can make it much smaller. Sizes
 * alone cannot tell one large tag from several that happen to share a half, so the partition's leader reads its keys,
 * a page for each call of the controller.
 */
import * as v from 'valibot';
import { successor } from '../../../base/bytes.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import { keyHash } from '../../../core/kv/key-hash.ts';
import type { Config } from '../../../config/config.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import * as field from '../../../network/rpc/fields.ts';
import type { Infer } from '../../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import type { PartitionDescriptor } from '../../map/descriptors.ts';
import { isUnanswered, type LeaderCall, type LeaderCalls, type Unanswered } from '../../routing/leader-calls.ts';
import { SplitLeaderships, type SplitLeadership, type LeadershipPorts } from '../../split/leadership.ts';

export interface LargeTagsPorts extends LeadershipPorts {
  readonly calls: LeaderCalls;
  readonly clock: Clock;
  readonly config: Pick<Config, 'placement'>;
}

const pageSizesSchema = v.object({
  bytes: field.count,
  /** The hashes that have the most bytes in the page. */
  largest: v.array(v.object({ hash: field.count, bytes: field.count })),
  /** Where the next page begins, if there is one. */
  next: v.nullable(field.bytes),
});
type PageSizes = Infer<typeof pageSizesSchema>;

/** A result, with the end of the range and the size for which it holds. */
interface TagVerdict {
  readonly to: number;
  readonly bytes: number;
  readonly isDivisible: boolean;
}

/** A partition is worth splitting if at least this share of its bytes lies outside its largest tag. */
const restShareMin = 1 / 8;
const pageKeys = 2000;
const pageBytes = 1024 * 1024;
/** A hash that is left out has at most a ninth of its page, so a tag that fills a partition loses little. */
const hashesPerPage = 8;

export class LargeTags {
  readonly #ports: LargeTagsPorts;
  readonly #leaderships: SplitLeaderships;
  readonly #call: LeaderCall<{ readonly from: Uint8Array }, PageSizes>;
  readonly #verdicts = new Map<PartitionId, TagVerdict>();
  #isReading = false;
  #isStopped = false;

  constructor(ports: LargeTagsPorts) {
    this.#ports = ports;
    this.#leaderships = new SplitLeaderships(ports);
    this.#call = {
      kind: 'split.sizes',
      payload: v.object({ from: field.bytes }),
      result: pageSizesSchema,
      handle: (partition, { from }) => this.#leaderships.run(partition, (leadership) => readPage(leadership, from)),
    };
  }

  register(server: RpcRegistry): void {
    this.#ports.calls.register(server, this.#call);
  }

  stop(): void {
    this.#isStopped = true;
    this.#leaderships.stop();
  }

  /** Undefined until it is known. The partition is read in the background, and again once its size has changed. */
  isDivisible(partition: PartitionDescriptor, bytes: number): boolean | undefined {
    const known = this.#verdicts.get(partition.id);
    if (known?.to === partition.to) {
      // Growth does not outdate a positive result, or a partition that grows fast would never be split.
      const changedBytes = known.isDivisible ? known.bytes - bytes : Math.abs(known.bytes - bytes);
      if (changedBytes <= restShareMin * known.bytes) return known.isDivisible;
    }
    if (!this.#isReading) this.#judge(partition, bytes).catch(this.#ports.onFailure);
    return undefined;
  }

  async #judge({ id, to }: PartitionDescriptor, bytes: number): Promise<void> {
    this.#isReading = true;
    const isDivisible = await this.#read(id, bytes);
    this.#isReading = false;
    if (isDivisible !== undefined) this.#verdicts.set(id, { to, bytes, isDivisible });
  }

  /** Reads only until the answer is yes. Undefined if no leader responds. */
  async #read(partition: PartitionId, partitionBytes: number): Promise<boolean | undefined> {
    const { calls, clock, config } = this.#ports;
    const { stepTimeoutMs, moveBytesPerSecondMax } = config.placement;
    const byHash = new Map<number, number>();
    let totalBytes = 0;
    let largestBytes = 0;
    for (let from: Uint8Array | null = Buffer.alloc(0); from !== null;) {
      if (this.#isStopped) return undefined;
      const deadlineAt = clock.monotonicMs() + stepTimeoutMs;
      const page: PageSizes | Unanswered = await calls.ask(this.#call, { partition, payload: { from }, deadlineAt });
      if (isUnanswered(page)) return undefined;
      for (const { hash, bytes } of page.largest) {
        const sum = (byHash.get(hash) ?? 0) + bytes;
        byHash.set(hash, sum);
        largestBytes = Math.max(largestBytes, sum);
      }
      totalBytes += page.bytes;
      if (totalBytes - largestBytes > restShareMin * Math.max(partitionBytes, totalBytes)) return true;
      from = page.next;
      await sleep(clock, Math.ceil((1000 * page.bytes) / moveBytesPerSecondMax));
    }
    return totalBytes - largestBytes > restShareMin * totalBytes;
  }
}

async function readPage({ partition, storage, check }: SplitLeadership, from: Uint8Array): Promise<PageSizes> {
  const range = { from, to: undefined, reverse: false, keysOnly: false, expiredBy: 0, expiredMax: 1, isBulk: true };
  const { values, moreAfter } = await storage.values(partition, { ...range, limit: pageKeys, bytesMax: pageBytes });
  check();
  const byHash = new Map<number, number>();
  for (const { key, record } of values) {
    const hash = keyHash(key);
    byHash.set(hash, (byHash.get(hash) ?? 0) + key.length + record.value.length);
  }
  const sizes = [...byHash].map(([hash, bytes]) => ({ hash, bytes })).sort((one, other) => other.bytes - one.bytes);
  return {
    bytes: sizes.reduce((sum, { bytes }) => sum + bytes, 0),
    largest: sizes.slice(0, hashesPerPage),
    next: moreAfter === undefined ? null : successor(moreAfter),
  };
}
