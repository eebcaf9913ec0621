/**
 * A recorded load of `POST /v1/batch` requests: 1,000 puts and 1,000 gets a second. An operation in a batch costs a
 * fraction of a request of its own, so a slow machine sustains this rate too.
 */
import { performance } from 'node:perf_hooks';
import type { Read, Write, WriteOutcome } from '../../tools/chaos/versions.ts';
import type { TestCluster } from '../../../src/testing/cluster.ts';
import { isNodeStarting } from './load-pause.ts';

const intervalMs = 100;
const keysPerWriter = 100;
/** Also the maximum number of requests in flight. */
const writerCount = 10;
const timeoutMs = 3000;

/** Writes successive versions to its keys, and takes new keys after an unknown outcome, as `violations` requires. */
interface Writer {
  keys: readonly string[];
  version: number;
}

interface Result {
  readonly status: number;
  readonly value?: string;
  readonly error?: { readonly outcome?: string };
}

const refused: Result = { status: 503, error: { outcome: 'not_applied' } };
const lost: Result = { status: 504, error: { outcome: 'unknown' } };

export class BatchLoad {
  readonly writes: Write[] = [];
  readonly reads: Read[] = [];
  /** Results that break the API's contract. */
  readonly unexpected: string[] = [];
  readonly #cluster: TestCluster;
  readonly #keySets: (readonly string[])[] = [];
  readonly #idle = Array.from({ length: writerCount }, (): Writer => ({ keys: this.#newKeys(), version: 0 }));
  readonly #inFlight = new Set<Promise<void>>();
  readonly #timer = setInterval(() => this.#sendNext(), intervalMs).unref();

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
  }

  /** Adds a read of every key to the history. */
  async readBack(): Promise<void> {
    for (let keys of this.#keySets) while (keys.length > 0) keys = await this.#exchange({ keys: [], version: 0 }, keys);
  }

  #newKeys(): readonly string[] {
    const keys = Array.from({ length: keysPerWriter }, (_, index) => `batch/${this.#keySets.length}/${index}`);
    this.#keySets.push(keys);
    return keys;
  }

  #sendNext(): void {
    if (isNodeStarting()) return;
    const writer = this.#idle.shift();
    if (writer === undefined) return;
    const request = this.#exchange(writer, anyOf(this.#keySets)).then(() => {
      this.#idle.push(writer);
      this.#inFlight.delete(request);
    });
    this.#inFlight.add(request);
  }

  /** Writes the writer's next version and reads `keys` in one request. Returns the keys whose reads failed. */
  async #exchange(writer: Writer, keys: readonly string[]): Promise<string[]> {
    const version = ++writer.version;
    const puts = writer.keys.map((key) => ({ op: 'put', key, value: String(version) }));
    const startedAt = performance.now();
    const results = await this.#post([...puts, ...keys.map((key) => ({ op: 'get', key }))]);
    const times = { startedAt, endedAt: performance.now() };

    const writes = puts.map(({ key }, index) => ({ key, version, ...times, outcome: this.#outcome(results[index]!) }));
    this.writes.push(...writes);
    if (writes.some(({ outcome }) => outcome === 'unknown'))
      Object.assign(writer, { keys: this.#newKeys(), version: 0 });

    const failed: string[] = [];
    for (const [index, key] of keys.entries()) {
      const result = results[puts.length + index]!;
      if (result.status === 200) this.reads.push({ key, version: Number(result.value), ...times });
      else if (result.status === 404) this.reads.push({ key, version: 0, ...times });
      else if ([429, 503, 504].includes(result.status)) failed.push(key);
      else this.unexpected.push(`a get of ${key} returned ${JSON.stringify(result)}`);
    }
    return failed;
  }

  /** Returns a result for each operation. The failure of a whole request is the result of each of its operations. */
  async #post(ops: readonly object[]): Promise<readonly Result[]> {
    const node = anyOf(this.#cluster.nodes.filter(({ state }) => state === 'running'));
    try {
      const response = await this.#cluster.request('POST', '/v1/batch', {
        node,
        headers: { 'Content-Type': 'application/json', 'Flotilla-Timeout-Ms': String(timeoutMs) },
        body: JSON.stringify({ ops }),
        timeoutMs: timeoutMs + 1000,
      });
      const body = response.json() as { results: Result[]; outcome?: string };
      return response.status === 200 ? body.results : ops.map(() => ({ status: response.status, error: body }));
    } catch (error) {
      return ops.map(() => ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED' ? refused : lost));
    }
  }

  #outcome(result: Result): WriteOutcome {
    if (result.status === 200 || result.status === 201) return 'acknowledged';
    const outcome = result.status === 504 ? 'unknown' : 'not_applied';
    if (![429, 503, 504].includes(result.status) || result.error?.outcome !== outcome)
      this.unexpected.push(`a put returned ${JSON.stringify(result)}`);
    return outcome;
  }
}

function anyOf<T>(items: readonly T[]): T {
  return items[Math.floor(Math.random() * items.length)]!;
}
