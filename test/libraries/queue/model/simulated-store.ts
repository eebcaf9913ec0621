/**
 * The calls of a store that a queue uses, in memory. Every request, response and watch event takes a seeded time on the
 * fake clock, so calls interleave, a seed repeats exactly, and the test sees each commit at the moment when it applies.
 */
import { EventEmitter, on } from 'node:events';
import type { Store } from '../../../../src/client/connect.ts';
import type { QueueKeyRange, StoredEntry } from '../../../../src/libraries/queue/jobs/port.ts';
import type { Random } from '../../../tools/simulator/random.ts';

export interface Commit {
  /** Undefined deletes the key. */
  readonly writes: ReadonlyMap<string, string | undefined>;
  /** When the function of its transaction last started. */
  readonly startedAtMs: number;
}

interface Row extends StoredEntry {
  readonly revision: number;
}

interface Listing extends QueueKeyRange {
  readonly after?: string;
  readonly limit?: number;
}

interface PlainTransaction {
  readonly compare: readonly { key: string; etag?: string; exists?: boolean }[];
  readonly then: readonly { key: string; value?: string }[];
}

type OnCommit = (commit: Commit) => void;

export const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

export class SimulatedStore {
  readonly rows = new Map<string, Row>();
  readonly #random: Random;
  readonly #changes = new EventEmitter();
  #revision = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** `onCommit` is called when a transaction of this client is decided, even if it writes nothing. */
  client(onCommit: OnCommit): Store {
    const page = (range: Listing) => this.#request(() => ({ entries: select(this.rows, range) }));
    const calls = {
      get: (key: string) => this.#request(() => this.rows.get(key)),
      has: (key: string) => this.#request(() => this.rows.has(key)),
      getMany: (keys: string[]) => this.#request(() => keys.map((key) => this.rows.get(key))),
      count: (range: Listing) => this.#request(() => select(this.rows, range).length),
      page,
      async *scan(range: Listing) {
        yield* (await page(range)).entries;
      },
      setJson: (key: string, value: unknown) =>
        this.#request(() => this.#apply(new Map([[key, JSON.stringify(value)]]))),
      txn: (transaction: PlainTransaction) => this.#request(() => this.#txn(transaction, onCommit)),
      transaction: (run: (tx: object) => unknown) => this.#transaction(run, onCommit),
      outsideTransaction: (start: () => unknown) => start(),
      // The worker scans after the first bookmark, so the watch need not replay what precedes that.
      watchCursor: () => this.#request(() => 'cursor'),
      watch: (prefix: string, { signal }: { signal: AbortSignal }) => this.#watch(prefix, signal),
      lease: () => this.#request(() => this.#lease()),
    };
    return calls as unknown as Store;
  }

  async #request<Result>(serve: () => Result): Promise<Result> {
    await this.#travel();
    const result = serve();
    await this.#travel();
    return result;
  }

  #travel(): Promise<unknown> {
    return sleep(this.#random.whole(1, this.#random.chance(0.02) ? 60 : 3));
  }

  #txn({ compare, then }: PlainTransaction, onCommit: OnCommit) {
    const succeeded = compare.every(({ key, etag, exists }) =>
      exists === undefined ? this.rows.get(key)?.etag === etag : this.rows.has(key) === exists,
    );
    const writes = new Map(succeeded ? then.map(({ key, value }) => [key, value]) : []);
    this.#apply(writes);
    onCommit({ writes, startedAtMs: Date.now() });
    return { succeeded, results: then.map(({ key }) => this.rows.get(key)) };
  }

  /** Like the console's transaction, it compares the keys that were read, but not the ranges. */
  async #transaction(run: (tx: object) => unknown, onCommit: OnCommit): Promise<unknown> {
    const startedAtMs = Date.now();
    const { tx, reads, writes } = this.#begin();
    const [ran] = await Promise.allSettled([run(tx)]);
    const seen = await Promise.all([...reads].map(async ([key, read]) => ({ key, row: await read })));
    const isValid = await this.#request(() => {
      if (seen.some(({ key, row }) => this.rows.get(key) !== row)) return false;
      if (ran.status === 'rejected') return true;
      this.#apply(writes);
      onCommit({ writes, startedAtMs });
      return true;
    });
    if (!isValid) return this.#transaction(run, onCommit);
    if (ran.status === 'rejected') throw ran.reason;
    return ran.value;
  }

  #begin() {
    const reads = new Map<string, Promise<Row | undefined>>();
    const writes = new Map<string, string | undefined>();
    const get = async (key: string) => {
      if (writes.has(key)) return withWrites(new Map(), writes, 0).get(key);
      const read = reads.get(key) ?? this.#request(() => this.rows.get(key));
      reads.set(key, read);
      return read;
    };
    const page = (range: Listing) => this.#request(() => select(withWrites(new Map(this.rows), writes, 0), range));
    const tx = {
      get,
      has: async (key: string) => (await get(key)) !== undefined,
      getMany: (keys: string[]) => Promise.all(keys.map(get)),
      async *scan(range: Listing) {
        yield* await page(range);
      },
      set: (key: string, value: string) => writes.set(key, value),
      delete: (key: string) => writes.set(key, undefined),
    };
    return { tx, reads, writes };
  }

  #apply(writes: Commit['writes']): void {
    this.#revision += 1;
    withWrites(this.rows, writes, this.#revision);
    for (const keyText of writes.keys()) {
      const row = this.rows.get(keyText);
      this.#changes.emit('change', { keyText, ...row, type: row === undefined ? 'delete' : 'put' });
    }
  }

  async *#watch(prefix: string, signal: AbortSignal) {
    const changes = on(this.#changes, 'change', { signal }) as AsyncIterable<[{ keyText: string }]>;
    yield { type: 'bookmark' };
    for await (const [change] of changes) {
      if (!change.keyText.startsWith(prefix)) continue;
      await this.#travel();
      yield change;
    }
  }

  /** It never expires, and leaves its keys. Lost leases are tested with real processes. */
  #lease() {
    const controller = new AbortController();
    return { id: this.#random.hex(8), signal: controller.signal, revoke: async () => controller.abort() };
  }
}

function withWrites(rows: Map<string, Row>, writes: Commit['writes'], revision: number): Map<string, Row> {
  for (const [keyText, value] of writes) {
    if (value === undefined) rows.delete(keyText);
    else rows.set(keyText, { keyText, revision, etag: String(revision), text: () => value });
  }
  return rows;
}

function select(rows: Map<string, Row>, { prefix, start = '', after = '', end = '\uffff', limit }: Listing): Row[] {
  const keys = [...rows.keys()].filter((key) => key.startsWith(prefix) && key >= start && key > after && key < end);
  return keys
    .sort()
    .slice(0, limit)
    .map((key) => rows.get(key)!);
}
