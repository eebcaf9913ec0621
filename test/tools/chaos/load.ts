/** Sends writes and reads through any running node (`paths.ts`), and records them for `versions.ts` to check. */
import { performance } from 'node:perf_hooks';
import type { TestCluster, TestNode } from '../../../src/testing/cluster.ts';
import { HttpClient, type Response } from '../../../src/testing/http.ts';
import type { History, Read, Write, WriteOutcome } from './versions.ts';
import { Paths, type Route } from './paths.ts';

export interface LoadOptions {
  readonly cluster: TestCluster;
  /** Each writer has its own key, and always writes to the same partition. */
  readonly writersPerPartition: number;
  /** The pace of a closed loop: a write starts only if a writer is idle. A very high rate removes all pauses. */
  readonly writesPerSecond: number;
  readonly readsPerSecond: number;
  readonly readsInFlightMax?: number;
  /**
   * The longest request timeout. Each request uses 50 to 100% of it, so that deadlines fall in every phase of an
   * election. The client gives up one second after the deadline.
   */
  readonly timeoutMs: number;
  /** Idle connections to keep per node. */
  readonly idleConnectionsMax?: number;
  /** In [0, 1). Default: `Math.random`. */
  readonly random?: () => number;
}

export interface RecordedWrite extends Write {
  readonly partition: number;
}

interface Writer {
  /** The hash tag, which keeps all keys of a writer in one partition. */
  readonly tag: string;
  readonly partition: number;
  /** A new key after each unknown outcome (see `versions.ts`). */
  generation: number;
  version: number;
}

const pumpIntervalMs = 5;
const defaultReadsInFlightMax = 400;
/**
 * With TLS, requests begin once per turn of the event loop, and those overdue by more than this are dropped. After a
 * stall they would all need new connections, and the handshakes would stall this process again, including the proxies
 * that carry the nodes' traffic.
 */
const secureOverdueSecondsMax = 0.02;

export class Load {
  readonly writes: RecordedWrite[] = [];
  readonly reads: Read[] = [];
  /** Describes the responses that no correct node can give. */
  readonly unexpected: string[] = [];
  readonly #options: LoadOptions;
  readonly #client: HttpClient;
  readonly #isSecure: boolean;
  readonly #idle: Writer[];
  readonly #keys: string[];
  readonly #random: () => number;
  readonly #paths: Paths;
  readonly #startedAt = performance.now();
  readonly #inFlight = new Set<Promise<void>>();
  /** All requests scheduled up to this many seconds after the start have begun or were dropped. */
  #begunUntil = 0;
  #writesInFlight = 0;
  #readsInFlight = 0;
  #pump: NodeJS.Timeout | undefined;
  /** `reached` is called once this many writes are in flight. */
  #awaited: { readonly writes: number; readonly reached: () => void } | undefined;

  constructor(options: LoadOptions, writers: readonly Writer[]) {
    this.#options = options;
    this.#random = options.random ?? Math.random;
    this.#paths = new Paths(this.#random);
    const { ca, token } = options.cluster;
    this.#client = new HttpClient({ ca, token, idleConnectionsMax: options.idleConnectionsMax });
    this.#isSecure = ca !== undefined;
    this.#idle = [...writers];
    this.#keys = writers.map(keyOf);
    this.#pump = setInterval(() => this.#begin(), pumpIntervalMs);
  }

  /** Resolves one event loop turn after at least this many writes were in flight, a good moment to kill a node. */
  async writesInFlight(writes: number): Promise<void> {
    await new Promise<void>((resolve) => (this.#awaited = { writes, reached: resolve }));
    await new Promise((resolve) => setImmediate(resolve));
  }

  /** Starts no more requests, and waits for those in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#pump);
    this.#pump = undefined;
    await Promise.all(this.#inFlight);
  }

  /**
   * Reads every key through the nodes in turn, retries until it succeeds, and adds the reads to the history. Throws if
   * a node exits meanwhile, because it has detected a problem and would never respond.
   */
  async readBack(): Promise<History> {
    const { nodes } = this.#options.cluster;
    const keys = [...this.#keys];
    const readNext = async (): Promise<void> => {
      for (let key = keys.pop(); key !== undefined; key = keys.pop()) {
        const node = nodes[keys.length % nodes.length];
        while (node !== undefined && !(await this.#read(key, node, 'forward'))) {
          if (node.state !== 'running') throw new Error(`${node.nodeId} exited unexpectedly:\n${node.stderr()}`);
        }
      }
    };
    await Promise.all(Array.from({ length: 16 }, readNext));
    this.#client.close();
    return { writes: this.writes, reads: this.reads };
  }

  #begin(): void {
    if (this.#pump === undefined) return;
    const now = (performance.now() - this.#startedAt) / 1000;
    const before = Math.max(this.#begunUntil, this.#isSecure ? now - secureOverdueSecondsMax : 0);
    this.#begunUntil = now;
    const scheduled = (perSecond: number): number =>
      Math.floor(this.#begunUntil * perSecond) - Math.floor(before * perSecond);
    // Writes that find no idle writer are dropped, because catching up later would cause a burst.
    const writers = this.#idle.splice(0, scheduled(this.#options.writesPerSecond));
    for (const writer of writers) this.#track(this.#writeOnce(writer));
    const { readsPerSecond, readsInFlightMax = defaultReadsInFlightMax } = this.#options;
    const reads = Math.min(scheduled(readsPerSecond), readsInFlightMax - this.#readsInFlight);
    for (let begun = 0; begun < reads; begun += 1) this.#track(this.#readOnce());
    if (this.#awaited === undefined || this.#writesInFlight < this.#awaited.writes) return;
    this.#awaited.reached();
    this.#awaited = undefined;
  }

  #track(operation: Promise<void>): void {
    const tracked = operation.finally(() => {
      this.#inFlight.delete(tracked);
      if (!this.#isSecure) this.#begin();
    });
    this.#inFlight.add(tracked);
  }

  async #writeOnce(writer: Writer): Promise<void> {
    const key = keyOf(writer);
    const version = ++writer.version;
    const startedAt = performance.now();
    this.#writesInFlight += 1;
    const path = this.#paths.take(writer.partition, this.#entryNodes());
    const result = await this.#send('PUT', key, path.node, path.route, valueOf(key, version));
    this.#paths.release(writer.partition, path);
    this.#writesInFlight -= 1;
    const outcome = this.#writeOutcome(result);
    const response = `${describe(result)} through ${path.node.nodeId} by ${path.route}`;
    const times = { startedAt, endedAt: performance.now() };
    this.writes.push({ key, version, ...times, outcome, response, partition: writer.partition });
    if (outcome === 'unknown') {
      writer.generation += 1;
      writer.version = 0;
      this.#keys.push(keyOf(writer));
    }
    this.#idle.push(writer);
  }

  async #readOnce(): Promise<void> {
    this.#readsInFlight += 1;
    // Prefer the newest keys, because older ones are no longer written.
    const recent = Math.min(this.#keys.length, 64);
    const key = this.#keys[this.#keys.length - 1 - Math.floor(this.#random() * recent)];
    if (key !== undefined) await this.#read(key, this.#anyNode(), this.#anyRoute());
    this.#readsInFlight -= 1;
  }

  /** Returns whether the read succeeded. */
  async #read(key: string, node: TestNode, route: Route): Promise<boolean> {
    const startedAt = performance.now();
    const result = await this.#send('GET', key, node, route);
    const version = this.#readVersion(key, result);
    if (version !== undefined) this.reads.push({ key, version, startedAt, endedAt: performance.now() });
    return version !== undefined;
  }

  async #send(method: string, key: string, node: TestNode, route: Route, body?: string): Promise<RequestResult> {
    const timeoutMs = Math.round(this.#options.timeoutMs * (0.5 + this.#random() / 2));
    try {
      return await this.#client.request(method, `${node.url}/v1/kv/${encodeURIComponent(key)}`, {
        headers: { 'Flotilla-Timeout-Ms': String(timeoutMs), 'Flotilla-Route': route },
        timeoutMs: timeoutMs + 1000,
        redirectsMax: 2,
        ...(body === undefined ? {} : { body }),
      });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      return code === 'ECONNREFUSED' ? 'refused' : 'lost';
    }
  }

  #writeOutcome(result: RequestResult): WriteOutcome {
    if (result === 'refused') return 'not_applied';
    if (result === 'lost') return 'unknown';
    if (result.status === 200 || result.status === 201) return 'acknowledged';
    const { outcome } = result.json() as { readonly outcome?: unknown };
    const expected = result.status === 504 ? 'unknown' : 'not_applied';
    if (outcome !== expected) this.unexpected.push(`a write unexpectedly returned ${result.status}: ${result.text()}`);
    return outcome === 'not_applied' ? 'not_applied' : 'unknown';
  }

  #readVersion(key: string, result: RequestResult): number | undefined {
    if (typeof result === 'string') return undefined;
    if (result.status === 404) return 0;
    if (result.status === 307 || result.status === 429 || result.status === 503) return undefined;
    const version = Number(result.text().slice(key.length + 1));
    if (result.status === 200 && result.text() === valueOf(key, version)) return version;
    this.unexpected.push(`a read of ${key} unexpectedly returned ${result.status}: ${result.text()}`);
    return undefined;
  }

  /** Every key that was written to, or will be next. */
  keys(): readonly string[] {
    return this.#keys;
  }

  #anyRoute(): Route {
    return this.#random() < 0.5 ? 'redirect' : 'forward';
  }

  #anyNode(): TestNode {
    const entryNodes = this.#entryNodes();
    const node = entryNodes[Math.floor(this.#random() * entryNodes.length)];
    if (node === undefined) throw new Error('the cluster has no nodes');
    return node;
  }

  /** The nodes that were not stopped on purpose, some of which may be dying. All nodes if there are none. */
  #entryNodes(): readonly TestNode[] {
    const { nodes } = this.#options.cluster;
    const running = nodes.filter(({ state }) => state === 'running');
    return running.length > 0 ? running : nodes;
  }
}

/** Starts at once. */
export async function startLoad(options: LoadOptions): Promise<Load> {
  return new Load(options, await chooseWriters(options));
}

type RequestResult = Response | 'refused' | 'lost';

function describe(result: RequestResult): string {
  return typeof result === 'string' ? result : `${result.status} ${result.status < 300 ? '' : result.text().trim()}`;
}

function keyOf({ tag, generation }: Writer): string {
  return `{${tag}}/${generation}`;
}

function valueOf(key: string, version: number): string {
  return `${key} ${version}`;
}

async function chooseWriters({ cluster, writersPerPartition }: LoadOptions): Promise<Writer[]> {
  const { partitions } = (await cluster.request('GET', '/v1/cluster')).json() as { readonly partitions: number };
  const counts = new Map<number, number>();
  const writers: Writer[] = [];
  for (let candidate = 0; writers.length < partitions * writersPerPartition; candidate += 1) {
    const writer = { tag: `w${candidate}`, partition: 0, generation: 1, version: 0 };
    const located = await cluster.request('GET', `/v1/locate/${encodeURIComponent(keyOf(writer))}`);
    const { partition } = located.json() as { readonly partition: number };
    const count = counts.get(partition) ?? 0;
    if (count === writersPerPartition) continue;
    counts.set(partition, count + 1);
    writers.push({ ...writer, partition });
  }
  return writers;
}
