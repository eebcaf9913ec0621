/** Waits until every partition of a cluster serves reads. */
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import type { HttpClient } from './http.ts';

const retryDelayMs = 10;
const keysInParallelMax = 32;

export interface WaitOptions {
  readonly client: HttpClient;
  /** A node's URL. */
  readonly url: string;
  readonly timeoutMs: number;
}

/**
 * Reads keys linearizably until every partition has served one, and returns a key of each partition. Rejects after
 * `timeoutMs`. The keys need not exist, because the leader confirms every read with a quorum.
 */
export async function everyPartitionReads({
  client,
  url,
  timeoutMs,
}: WaitOptions): Promise<ReadonlyMap<number, string>> {
  const deadlineAt = performance.now() + timeoutMs;
  const partitions = await partitionCount({ client, url, timeoutMs });
  const served = new Map<number, string>();
  let lastError = 'no response yet';
  // Each parallel read opens a connection. Many TLS handshakes at once would starve a cluster that is still electing.
  for (let next = 0, keysInParallel = 2; served.size < partitions;) {
    if (performance.now() > deadlineAt) {
      throw new Error(
        `after ${timeoutMs} ms, only ${served.size} of ${partitions} partitions serve reads at ${url}; last error: ${lastError}`,
      );
    }
    const keys = Array.from({ length: keysInParallel }, () => `readiness-${next++}`);
    const results = await Promise.all(
      keys.map(async (key) => ({ key, result: await readLinearizably(client, url, key) })),
    );
    const before = served.size;
    for (const { key, result } of results) {
      if (result.type === 'answered') served.set(result.partition, key);
      else lastError = result.detail;
    }
    if (served.size === before) await delay(retryDelayMs);
    else keysInParallel = Math.min(keysInParallelMax, 2 * keysInParallel, partitions);
  }
  return served;
}

/** Resolves with true once a linearizable read of `key` succeeds, or with false after `timeoutMs`. */
export async function keyReads(options: WaitOptions & { readonly key: string }): Promise<boolean> {
  const deadlineAt = performance.now() + options.timeoutMs;
  while (performance.now() < deadlineAt) {
    const result = await readLinearizably(options.client, options.url, options.key);
    if (result.type === 'answered') return true;
    await delay(retryDelayMs);
  }
  return false;
}

type ReadResult =
  | { readonly type: 'answered'; readonly partition: number }
  | { readonly type: 'refused'; readonly detail: string };

async function readLinearizably(client: HttpClient, url: string, key: string): Promise<ReadResult> {
  try {
    const response = await client.request('GET', `${url}/v1/kv/${key}?route=forward`, {
      timeoutMs: 5000,
    });
    const partition = Number(response.headers['flotilla-partition']);
    if ((response.status === 200 || response.status === 404) && partition > 0) return { type: 'answered', partition };
    return { type: 'refused', detail: `${response.status} ${response.text().trim()}` };
  } catch (error) {
    return { type: 'refused', detail: String(error) };
  }
}

/** A node that has just started under load may shed requests for a while. One that resumes closes idle connections. */
async function partitionCount({ client, url, timeoutMs }: WaitOptions): Promise<number> {
  const deadlineAt = performance.now() + timeoutMs;
  const send = (): ReturnType<HttpClient['request']> =>
    client.request('GET', `${url}/v1/cluster`, { timeoutMs }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code === 'ECONNRESET' && performance.now() < deadlineAt) return send();
      throw error;
    });
  let response = await send();
  while (response.status === 429 && performance.now() < deadlineAt) {
    await delay(retryDelayMs);
    response = await send();
  }
  const partitions = (response.json() as { readonly partitions?: unknown }).partitions;
  if (typeof partitions !== 'number')
    throw new Error(`${url}/v1/cluster returned ${response.status}: ${response.text()}`);
  return partitions;
}
