/** Starts a split just before each fault of a chaos run, so that the fault meets one of its steps, and cancels some. */
import { setTimeout as delay } from 'node:timers/promises';
import type { TestCluster } from '../../../src/testing/cluster.ts';
import type { Random } from '../simulator/random.ts';

/** About as long as the split of a small partition takes. */
const headStartMsMax = 400;
const finishesWithinMs = 60_000;
const pollMs = 100;

export class ChaosSplits {
  /** The children whose cancel was acknowledged. */
  readonly cancelled = new Set<number>();
  readonly #cluster: TestCluster;
  readonly #random: Random;
  readonly #cancels: Promise<void>[] = [];
  #started = 0;

  constructor(cluster: TestCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  /** Splits the partition of one of the keys. A refusal is no error: an earlier fault may still delay a split or a move. */
  async start(keys: readonly string[]): Promise<void> {
    const random = this.#random;
    const located = await this.#cluster.request('GET', `/v1/locate/${encodeURIComponent(random.pick(keys))}`);
    const { partition } = located.json() as { readonly partition: number };
    const { status } = await this.#cluster.request('POST', `/v1/cluster/partitions/${partition}/split`);
    if (status !== 202) return;
    this.#started += 1;
    // One cancel comes at once, so that the fault meets the child's removal. The next races with the split and the fault.
    if (this.#started % 4 === 2) await this.#cancel(partition, 0);
    if (this.#started % 4 === 0) this.#cancels.push(this.#cancel(partition, random.magnitude(5, headStartMsMax)));
    await delay(random.magnitude(1, headStartMsMax));
  }

  /** Resolves with the number of partitions. Rejects if a split does not end, or if a cancelled one has taken effect. */
  async finish(): Promise<number> {
    await Promise.all(this.#cancels);
    const count = await awaitSplits(this.#cluster);
    const response = await this.#cluster.request('GET', '/v1/cluster/partitions');
    const opened = (response.json() as readonly { readonly id: number }[]).find(({ id }) => this.cancelled.has(id));
    if (opened !== undefined) throw new Error(`partition ${opened.id} exists although its split was cancelled`);
    return count;
  }

  /** It may come too late, and the fault may take its response. */
  async #cancel(partition: number, afterMs: number): Promise<void> {
    await delay(afterMs);
    const path = `/v1/cluster/splits/cancel?partition=${partition}`;
    const response = await this.#cluster.request('POST', path).catch(() => undefined);
    if (response?.status !== 202) return;
    const { plan } = response.json() as { plan: { splits: readonly { child: number }[] } };
    for (const { child } of plan.splits) this.cancelled.add(child);
  }
}

/** Resolves with the number of partitions once no split is left. Rejects if one does not finish. */
async function awaitSplits(cluster: TestCluster): Promise<number> {
  const endsAt = performance.now() + finishesWithinMs;
  for (; ; await delay(pollMs)) {
    const response = await cluster.request('GET', '/v1/cluster/operations');
    const { partitioning } = response.json() as { partitioning?: { count: number; splits: readonly unknown[] } };
    if (partitioning?.splits.length === 0) return partitioning.count;
    if (performance.now() > endsAt) throw new Error(`a split does not finish with no fault active: ${response.text()}`);
  }
}
