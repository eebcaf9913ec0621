/** Starts a split just before each fault of a chaos run, so that the fault meets one of its steps. */
import { setTimeout as delay } from 'node:timers/promises';
import type { TestCluster } from '../cluster.ts';
import type { Random } from '../sim/random.ts';

/** About as long as the split of a small partition takes. */
const headStartMsMax = 400;
const finishesWithinMs = 60_000;
const pollMs = 100;

/** Splits the partition of one of the keys. A refusal is no error: an earlier fault may still delay a split or a move. */
export async function startSplit(cluster: TestCluster, keys: readonly string[], random: Random): Promise<void> {
  const located = await cluster.request('GET', `/v1/locate/${encodeURIComponent(random.pick(keys))}`);
  const { partition } = located.json() as { readonly partition: number };
  await cluster.request('POST', `/v1/cluster/partitions/${partition}/split`);
  await delay(random.magnitude(1, headStartMsMax));
}

/** Resolves with the number of partitions once no split is left. Rejects if one does not finish. */
export async function awaitSplits(cluster: TestCluster): Promise<number> {
  const endsAt = performance.now() + finishesWithinMs;
  for (; ; await delay(pollMs)) {
    const response = await cluster.request('GET', '/v1/cluster/operations');
    const { partitioning } = response.json() as { partitioning?: { count: number; splits: readonly unknown[] } };
    if (partitioning?.splits.length === 0) return partitioning.count;
    if (performance.now() > endsAt) throw new Error(`a split does not finish with no fault active: ${response.text()}`);
  }
}
