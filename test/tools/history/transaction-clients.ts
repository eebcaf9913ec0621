/**
 * The transactional workload of the simulator and of `npm run chaos`, which each supply a `TransactionStore`.
 *
 * Lists: the store has no append operation, so a client reads lists, compares their ETags and puts longer ones. A
 * comparison that holds is recorded as a read. Bank: accounts start absent, which counts as 0, so their total is always
 * 0.
 */
import { findAnomaly, type ListStep, type ListTransaction } from './list-append.ts';

export type StoreOperation =
  | { readonly op: 'get'; readonly key: string }
  | { readonly op: 'put'; readonly key: string; readonly value: string }
  | { readonly op: 'increment'; readonly key: string; readonly by: number };

/** The state of a key. Both fields are undefined if it is absent. */
export interface StoreEntry {
  readonly key: string;
  readonly value: string | undefined;
  readonly etag: string | undefined;
}

export type StoreRequest =
  | { readonly type: 'get'; readonly key: string }
  /** A single-key put on the condition that the key is unchanged. */
  | { readonly type: 'put'; readonly unchanged: StoreEntry; readonly value: string }
  | {
      readonly type: 'txn';
      readonly unchanged: readonly StoreEntry[];
      readonly then: readonly StoreOperation[];
      readonly otherwise: readonly StoreOperation[];
    };

export type StoreReply =
  /** `entries` are the results of the gets that ran. */
  | { readonly outcome: 'ok'; readonly succeeded: boolean; readonly entries: readonly StoreEntry[] }
  | { readonly outcome: 'failed' | 'unknown' };

export interface TransactionStore {
  /** With an idempotency key, it retries after an unknown outcome. */
  readonly send: (request: StoreRequest, idempotencyKey: string | undefined) => Promise<StoreReply>;
  readonly sleep: (ms: number) => Promise<void>;
  readonly now: () => number;
}

export interface TransactionClientsOptions {
  readonly store: TransactionStore;
  /** In [0, 1). */
  readonly random: () => number;
  readonly clients: number;
  /** The mean pause of a client between rounds. */
  readonly pauseMs: number;
}

const listCount = 6;
/** A list of this length is replaced by a new key. */
const listLengthMax = 12;
const accounts = ['account-a', 'account-b', 'account-c', 'account-d', 'account-e'];

export class TransactionClients {
  readonly history: ListTransaction[] = [];
  /** Acknowledged transactions on several keys, and the reads among them that checked the bank's total. */
  readonly counts = { transactions: 0, audits: 0 };
  readonly #options: TransactionClientsOptions;
  readonly #lists = Array.from({ length: listCount }, (_, at) => `list-${at}`);
  /** The lists that still need their final read. */
  readonly #unread = new Set(this.#lists);
  #imbalance: string | undefined;
  #sequence = listCount;
  #stopped = false;

  constructor(options: TransactionClientsOptions) {
    this.#options = options;
  }

  /** Resolves after `stop`, when every request has ended. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#options.clients }, (_, at) => this.#runClient(`t${at + 1}`)));
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Reads each list and account a last time, so that a lost write shows. Returns false if it must be called again. */
  async readBack(): Promise<boolean> {
    for (const key of this.#unread) {
      if ((await this.#readLists('last', { type: 'get', key })) === undefined) return false;
      this.#unread.delete(key);
    }
    // Plain gets would do only if no transfer with an unknown outcome could still commit.
    const before = await this.#getAll(accounts);
    const after = await this.#getAll(accounts);
    if (before === undefined || after?.every(({ etag }, at) => etag === before[at]?.etag) !== true) return false;
    this.checkTotal('the final state', after);
    return true;
  }

  /** Checks the accounts among `entries`, which must be from one moment. */
  checkTotal(source: string, entries: readonly Pick<StoreEntry, 'key' | 'value'>[]): void {
    const held = entries.filter(({ key }) => accounts.includes(key));
    const total = held.reduce((sum, { value = '0' }) => sum + Number(value), 0);
    if (total === 0) return;
    const balances = held.map(({ key, value = '0' }) => `${key} ${value}`).join(', ');
    this.#imbalance ??= `the accounts total ${total} instead of 0 in ${source}: ${balances}`;
  }

  anomalies(): string[] {
    return [...(findAnomaly(this.history)?.lines ?? []), ...(this.#imbalance === undefined ? [] : [this.#imbalance])];
  }

  async #runClient(process: string): Promise<void> {
    const { store, random, pauseMs } = this.#options;
    while (!this.#stopped) {
      const draw = random();
      if (draw < 0.5) await this.#append(process);
      else if (draw < 0.6) await this.#appendToOne(process);
      else if (draw < 0.7) await this.#readLists(process, reading(this.#choose(this.#lists, 2, 4)));
      else if (draw < 0.9) await this.#transfer();
      else await this.#audit();
      await store.sleep(2 * pauseMs * random());
    }
  }

  /** Some of the keys are only compared, which invites write skew. */
  async #append(process: string): Promise<void> {
    const keys = this.#choose(this.#lists, 2, 3);
    const unchanged = this.#chance(0.3)
      ? await this.#readLists(process, reading(keys))
      : await this.#getLists(process, keys);
    if (unchanged === undefined) return;
    const element = this.#next();
    const written = unchanged.filter((_, at) => at === 0 || this.#chance(0.7));
    const puts = written.map((entry) => ({ op: 'put', key: entry.key, value: longer(entry, element) }) as const);
    const then = [...puts, ...gets(this.#choose(this.#lists, 0, 1))];
    const otherwise = this.#chance(0.5) ? gets(keys) : [];
    const steps = [...unchanged.map(readStep), ...written.map(({ key }) => ({ op: 'append', key, element }) as const)];
    await this.#record(process, { type: 'txn', unchanged, then, otherwise }, steps);
    // The participants may not have finished yet.
    if (this.#chance(0.5)) await this.#getLists(process, keys);
  }

  async #appendToOne(process: string): Promise<void> {
    const [unchanged] = (await this.#getLists(process, this.#choose(this.#lists, 1, 1))) ?? [];
    if (unchanged === undefined) return;
    const element = this.#next();
    const steps = [readStep(unchanged), { op: 'append', key: unchanged.key, element } as const];
    await this.#record(process, { type: 'put', unchanged, value: longer(unchanged, element) }, steps);
  }

  async #getLists(process: string, keys: readonly string[]): Promise<StoreEntry[] | undefined> {
    return allEntries(await Promise.all(keys.map((key) => this.#readLists(process, { type: 'get', key }))));
  }

  async #readLists(process: string, request: StoreRequest): Promise<readonly StoreEntry[] | undefined> {
    const entries = entriesOf(await this.#record(process, request, []));
    for (const entry of entries ?? []) {
      const at = this.#lists.indexOf(entry.key);
      if (at < 0 || this.#stopped || listOf(entry).length < listLengthMax) continue;
      const key = `list-${this.#next()}`;
      this.#lists[at] = key;
      this.#unread.add(key);
    }
    return entries;
  }

  /** `steps` are what the request does if its conditions hold, before its gets. */
  async #record(process: string, request: StoreRequest, steps: readonly ListStep[]): Promise<StoreReply> {
    const { store } = this.#options;
    const call = store.now();
    const reply = await this.#send(request);
    const head = { process, call, return: store.now() };
    if (reply.outcome !== 'ok') {
      this.history.push({ ...head, outcome: reply.outcome, steps });
      return reply;
    }
    if (!reply.succeeded) this.history.push({ ...head, outcome: 'failed', steps });
    const done = [...(reply.succeeded ? steps : []), ...reply.entries.map(readStep)];
    this.history.push({ ...head, outcome: 'ok', steps: done });
    return reply;
  }

  /** Moves money with increments, or with conditional puts that may fall back to increments. */
  async #transfer(): Promise<void> {
    const keys = this.#choose(accounts, 2, 3);
    const amount = 1 + Math.floor(this.#options.random() * 100);
    const change = (at: number): number => (at === 0 ? -amount * (keys.length - 1) : amount);
    const increments = keys.map((key, at) => ({ op: 'increment', key, by: change(at) }) as const);
    const unchanged = this.#chance(0.5) ? await this.#getAll(keys) : undefined;
    if (unchanged === undefined) {
      await this.#send({ type: 'txn', unchanged: [], then: increments, otherwise: [] });
      return;
    }
    const then = unchanged.map(
      ({ key, value = '0' }, at) => ({ op: 'put', key, value: String(Number(value) + change(at)) }) as const,
    );
    await this.#send({ type: 'txn', unchanged, then, otherwise: this.#chance(0.5) ? increments : [] });
  }

  async #audit(): Promise<void> {
    const entries = entriesOf(await this.#send(reading(accounts)));
    if (entries === undefined) return;
    this.counts.audits += 1;
    this.checkTotal(`an atomic read at ${Math.round(this.#options.store.now())} ms`, entries);
  }

  async #getAll(keys: readonly string[]): Promise<StoreEntry[] | undefined> {
    const replies = await Promise.all(keys.map((key) => this.#send({ type: 'get', key })));
    return allEntries(replies.map(entriesOf));
  }

  async #send(request: StoreRequest): Promise<StoreReply> {
    const idempotencyKey = request.type !== 'get' && this.#chance(0.5) ? `transaction-${this.#next()}` : undefined;
    const reply = await this.#options.store.send(request, idempotencyKey);
    if (request.type === 'txn' && reply.outcome === 'ok') this.counts.transactions += 1;
    return reply;
  }

  /** Between `least` and `most` distinct keys, in random order. */
  #choose(keys: readonly string[], least: number, most: number): string[] {
    const { random } = this.#options;
    const left = [...keys];
    const length = least + Math.floor(random() * (most - least + 1));
    return Array.from({ length }).flatMap(() => left.splice(Math.floor(random() * left.length), 1));
  }

  #chance(probability: number): boolean {
    return this.#options.random() < probability;
  }

  #next(): number {
    return (this.#sequence += 1);
  }
}

function gets(keys: readonly string[]): StoreOperation[] {
  return keys.map((key) => ({ op: 'get', key }));
}

function reading(keys: readonly string[]): StoreRequest {
  return { type: 'txn', unchanged: [], then: gets(keys), otherwise: [] };
}

function entriesOf(reply: StoreReply): readonly StoreEntry[] | undefined {
  return reply.outcome === 'ok' ? reply.entries : undefined;
}

/** Undefined if any read failed. */
function allEntries(reads: readonly (readonly StoreEntry[] | undefined)[]): StoreEntry[] | undefined {
  return reads.includes(undefined) ? undefined : reads.flatMap((entries) => entries ?? []);
}

function listOf({ value }: StoreEntry): number[] {
  return value?.split(' ').map(Number) ?? [];
}

function longer(entry: StoreEntry, element: number): string {
  return [...listOf(entry), element].join(' ');
}

function readStep(entry: StoreEntry): ListStep {
  return { op: 'read', key: entry.key, list: listOf(entry) };
}
