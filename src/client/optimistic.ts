/**
 * Optimistic transactions: a function reads keys and buffers writes, and one `txn` then compares everything that was read
 * and applies the writes.
 *
 * Safety: the function runs again only if the commit certainly was not applied. Its reads are not a snapshot, so whatever
 * it returns or throws counts only if they were all current at one moment.
 */
import { operationsMax } from '../api/limits.ts';
import { optionCheckers } from './arguments.ts';
import { ConflictRetries } from './conflict-retries.ts';
import type { Connection } from './connection.ts';
import { FlotillaError, invalidArgument } from './flotilla-error.ts';
import { keyList } from './get-many.ts';
import { putOf } from './key-operation.ts';
import type { KeySpace } from './key-space.ts';
import type {
  BatchOperation,
  CallOptions,
  Comparison,
  Entry,
  Key,
  Transaction,
  TransactionFunction,
  Tx,
  TxnResult,
  TxSetOptions,
  Value,
} from './options.ts';
import { bytesOf, keyBytes } from './request-parts.ts';
import { contentOf, jsonText } from './values.ts';

export interface OptimisticSource {
  readonly connection: Connection;
  readonly keys: KeySpace;
  readonly commit: (transaction: Transaction, options: CallOptions) => Promise<TxnResult>;
}

export async function runOptimistic<Result>(
  { connection, keys, commit }: OptimisticSource,
  run: TransactionFunction<Result>,
  options: CallOptions,
): Promise<Result> {
  optionCheckers.transaction.check(options);
  if (typeof run !== 'function') {
    throw invalidArgument(
      'transaction takes a function, as in transaction(async (tx) => { … }). For a list of operations, call txn.',
    );
  }
  const retries = new ConflictRetries('transaction', options.timeoutMs, connection.limits(options));
  const read = (key: Key): Promise<Entry | undefined> => connection.operations.get(keys.key(key), {}, retries.limits());
  for (;;) {
    const attempt = new Attempt(keys, read);
    const [ran] = await Promise.allSettled([(async () => run(attempt))()]);
    const { compare, writes } = await attempt.end();
    const then = ran.status === 'fulfilled' ? writes : [];
    // A single read is a snapshot by itself.
    const isValid = (then.length === 0 && compare.length <= 1) || (await tryCommit(commit, { compare, then }, retries));
    if (isValid && ran.status === 'fulfilled') return ran.value;
    if (isValid && ran.status === 'rejected') throw ran.reason;
    await retries.backOff();
  }
}

async function tryCommit(
  commit: OptimisticSource['commit'],
  transaction: Required<Pick<Transaction, 'compare' | 'then'>>,
  retries: ConflictRetries,
): Promise<boolean> {
  // A commit may queue behind others, and giving up on it would leave its outcome unknown.
  const { timeoutMs, signal } = retries.limits(Infinity);
  try {
    return (await commit(transaction, signal === undefined ? { timeoutMs } : { timeoutMs, signal })).succeeded;
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (error.outcome === 'unknown' && transaction.then.length > 0) throw retries.undecided(error);
    if (error.code === 'txn_conflict') return false;
    throw error;
  }
}

type Write = Extract<BatchOperation, { op: 'put' | 'delete' }>;

/** One run of the function. Keys are named by their bytes in Latin-1, so that a string and its UTF-8 are one key. */
class Attempt implements Tx {
  readonly #keys: KeySpace;
  readonly #read: (key: Key) => Promise<Entry | undefined>;
  readonly #reads = new Map<string, Promise<Entry | undefined>>();
  readonly #writes = new Map<string, Write>();
  #ended = false;

  constructor(keys: KeySpace, read: (key: Key) => Promise<Entry | undefined>) {
    this.#keys = keys;
    this.#read = read;
  }

  async get(key: Key): Promise<Entry | undefined> {
    const name = this.#nameOf(key);
    const write = this.#writes.get(name);
    if (write !== undefined) return write.op === 'put' ? uncommitted(write) : undefined;
    if (!this.#reads.has(name)) this.#add(this.#reads, name, () => this.#read(key));
    return this.#reads.get(name);
  }

  async getMany(keys: Iterable<Key> & object): Promise<(Entry | undefined)[]> {
    return Promise.all(keyList(keys).map((key) => this.get(key)));
  }

  set(key: Key, value: Value, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    const name = this.#nameOf(key);
    // Copies, because the caller may reuse its buffers before the commit.
    const put = putOf(Buffer.from(name, 'latin1'), Buffer.from(bytesOf(value, 'value')), options);
    this.#add(this.#writes, name, () => put as Write);
  }

  setJson(key: Key, value: unknown, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    this.set(key, jsonText(value), { ...options, contentType: options.contentType ?? 'application/json' });
  }

  delete(key: Key): void {
    const name = this.#nameOf(key);
    this.#add(this.#writes, name, () => ({ op: 'delete', key: Buffer.from(name, 'latin1') }) as const);
  }

  /** Rejects if a read failed, even one that the function caught: it would have acted on a key that it did not see. */
  async end(): Promise<{ readonly compare: Comparison[]; readonly writes: Write[] }> {
    this.#ended = true;
    const compare = await Promise.all(
      [...this.#reads].map(async ([name, read]) => ({
        key: Buffer.from(name, 'latin1'),
        etag: (await read)?.etag ?? null,
      })),
    );
    return { compare, writes: [...this.#writes.values()] };
  }

  #nameOf(key: Key): string {
    if (this.#ended) throw invalidArgument('This transaction has ended. Use tx only until its function returns.');
    keyBytes(this.#keys.key(key));
    return bytesOf(key, 'key').toString('latin1');
  }

  #add<Item>(items: Map<string, Item>, name: string, create: () => Item): void {
    if (items.size >= operationsMax && !items.has(name)) {
      throw invalidArgument(`A transaction may read ${operationsMax} keys and write ${operationsMax}. Split the work.`);
    }
    items.set(name, create());
  }
}

function uncommitted({ value, contentType = 'application/octet-stream' }: Extract<Write, { op: 'put' }>): Entry {
  const content = contentOf(Buffer.from(bytesOf(value, 'value')));
  return { ...content, revision: 0, etag: '', contentType, expiresAt: undefined, stalenessMs: undefined };
}
