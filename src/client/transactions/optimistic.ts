/**
 * Optimistic transactions: a function reads keys and buffers writes, and one `txn` then compares everything that was
 * read and applies the writes.
 *
 * Safety: the function runs again only if the commit certainly was not applied. Its reads are not a snapshot, so
 * whatever it returns or throws counts only if they were all current at one moment.
 */
import { operationsMax } from '../../api/limits.ts';
import { optionCheckers } from '../arguments/arguments.ts';
import type { CallLimits } from '../calls/caller.ts';
import { ConflictRetries } from './conflict-retries.ts';
import type { Connection } from '../connection.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import { keyList } from '../keys/get-many.ts';
import { putOf } from '../keys/key-operation.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { KeyTurns } from './key-turns.ts';
import type { Operations } from '../keys/operations.ts';
import type {
  BatchOperation,
  CallOptions,
  Entry,
  Key,
  Transaction,
  TransactionFunction,
  Tx,
  TxnResult,
  TxSetOptions,
  Value,
} from '../options.ts';
import { bytesOf, keyBytes } from '../calls/request-parts.ts';
import { contentOf, jsonText } from '../keys/values.ts';

export interface OptimisticSource {
  readonly connection: Connection;
  readonly keys: KeySpace;
  readonly commit: (transaction: Transaction, options: CallOptions) => Promise<TxnResult>;
}

export async function runOptimistic<Result>(
  source: OptimisticSource,
  run: TransactionFunction<Result>,
  options: CallOptions,
): Promise<Result> {
  optionCheckers.transaction.check(options);
  if (typeof run !== 'function') {
    throw invalidArgument(
      'transaction takes a function, as in transaction(async (tx) => { … }). For a list of operations, call txn.',
    );
  }
  const { timeoutMs } = options;
  const turns = KeyTurns.of(source.connection.operations);
  const retries = new ConflictRetries({
    call: 'transaction',
    timeoutMs,
    limits: source.connection.limits(options),
    turns,
  });
  let succeeded = false;
  try {
    const result = await attemptUntilDone(source, run, retries);
    succeeded = true;
    return result;
  } finally {
    retries.end(succeeded);
  }
}

async function attemptUntilDone<Result>(
  { connection, keys, commit }: OptimisticSource,
  run: TransactionFunction<Result>,
  retries: ConflictRetries,
): Promise<Result> {
  let earlier: Versions = new Map();
  for (;;) {
    const attempt = new Attempt(keys, connection.operations, retries);
    const [ran] = await Promise.allSettled([retries.run(() => run(attempt))]);
    const { versions, writes } = await attempt.end();
    const then = ran.status === 'fulfilled' ? writes : [];
    const compare = [...versions].map(([name, etag]) => ({ key: bytesNamed(name), etag }));
    const rewritten = then.map(({ key }) => nameOf(key)).filter((name) => versions.has(name));
    const stored = (name: string): string => storedName(keys, name);
    let verdict: Verdict = { isValid: true };
    // A single read is a snapshot by itself.
    if (then.length > 0 || compare.length > 1) {
      // A commit may queue behind others, and giving up on it would leave its outcome unknown.
      const limits = retries.maybeWrite(rewritten.map(stored), Infinity);
      verdict = limits === undefined ? { isValid: false } : await tryCommit(commit, { compare, then }, limits, retries);
    }
    if (verdict.isValid && ran.status === 'fulfilled') return ran.value;
    if (verdict.isValid && ran.status === 'rejected') throw ran.reason;
    // A failed commit does not say which comparison failed, but the reads of two attempts show it.
    const read = [...versions.keys()];
    const changed = read.filter((name) => earlier.has(name) && earlier.get(name) !== versions.get(name));
    earlier = versions;
    const suspects = changed.length > 0 ? changed : read;
    await retries.retry({ read: read.map(stored), suspects: suspects.map(stored), cause: verdict.cause });
  }
}

async function tryCommit(
  commit: OptimisticSource['commit'],
  transaction: Required<Pick<Transaction, 'compare' | 'then'>>,
  { timeoutMs, signal }: CallLimits,
  retries: ConflictRetries,
): Promise<Verdict> {
  try {
    return {
      isValid: (await commit(transaction, signal === undefined ? { timeoutMs } : { timeoutMs, signal })).succeeded,
    };
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    if (error.outcome === 'unknown' && transaction.then.length > 0) throw retries.undecided(error);
    if (error.code === 'txn_conflict') return { isValid: false, cause: error };
    throw retries.explained(error);
  }
}

interface Verdict {
  readonly isValid: boolean;
  readonly cause?: FlotillaError;
}

/** The ETag of each key that was read, or null if it was absent. */
type Versions = ReadonlyMap<string, string | null>;

type Write = Extract<BatchOperation, { op: 'put' | 'delete' }>;

/** One run of the function. Keys are named by their bytes in Latin-1, so that a string and its UTF-8 are one key. */
class Attempt implements Tx {
  readonly #keys: KeySpace;
  readonly #operations: Operations;
  readonly #retries: ConflictRetries;
  readonly #reads = new Map<string, Promise<Entry | undefined>>();
  readonly #writes = new Map<string, Write>();
  #ended = false;

  constructor(keys: KeySpace, operations: Operations, retries: ConflictRetries) {
    this.#keys = keys;
    this.#operations = operations;
    this.#retries = retries;
  }

  async get(key: Key): Promise<Entry | undefined> {
    const name = this.#nameOf(key);
    const write = this.#writes.get(name);
    if (write !== undefined) return write.op === 'put' ? uncommitted(write) : undefined;
    if (!this.#reads.has(name)) this.#add(this.#reads, name, () => this.#read(name));
    return this.#reads.get(name);
  }

  async getMany(keys: Iterable<Key> & object): Promise<(Entry | undefined)[]> {
    const list = keyList(keys);
    const unseen = list
      .map((key) => this.#nameOf(key))
      .filter((name) => !this.#writes.has(name) && !this.#reads.has(name));
    this.#retries.willRead(unseen.map((name) => storedName(this.#keys, name)));
    return Promise.all(list.map((key) => this.get(key)));
  }

  set(key: Key, value: Value, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    const name = this.#nameOf(key);
    // Copies, because the caller may reuse its buffers before the commit.
    const put = putOf(bytesNamed(name), Buffer.from(bytesOf(value, 'value')), options);
    this.#add(this.#writes, name, () => put as Write);
  }

  setJson(key: Key, value: unknown, options: TxSetOptions = {}): void {
    optionCheckers.txSet.check(options);
    this.set(key, jsonText(value), { ...options, contentType: options.contentType ?? 'application/json' });
  }

  delete(key: Key): void {
    const name = this.#nameOf(key);
    this.#add(this.#writes, name, () => ({ op: 'delete', key: bytesNamed(name) }) as const);
  }

  /** Rejects if a read failed, even one that the function caught: it would have acted on a key that it did not see. */
  async end(): Promise<{ readonly versions: Versions; readonly writes: Write[] }> {
    this.#ended = true;
    const versions = await Promise.all(
      [...this.#reads].map(async ([name, read]) => [name, (await read)?.etag ?? null] as const),
    );
    return { versions: new Map(versions), writes: [...this.#writes.values()] };
  }

  #read(name: string): Promise<Entry | undefined> {
    const stored = storedName(this.#keys, name);
    return this.#retries.read(stored, (limits) => this.#operations.get(bytesNamed(stored), {}, limits));
  }

  #nameOf(key: Key): string {
    if (this.#ended) throw invalidArgument('This transaction has ended. Use tx only until its function returns.');
    keyBytes(this.#keys.key(key));
    return nameOf(key);
  }

  #add<Item>(items: Map<string, Item>, name: string, create: () => Item): void {
    if (items.size >= operationsMax && !items.has(name)) {
      throw invalidArgument(`A transaction may read ${operationsMax} keys and write ${operationsMax}. Split the work.`);
    }
    items.set(name, create());
  }
}

function nameOf(key: Key): string {
  return bytesOf(key, 'key').toString('latin1');
}

function bytesNamed(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}

/** With the prefix of the namespace. */
function storedName(keys: KeySpace, name: string): string {
  return nameOf(keys.key(bytesNamed(name)));
}

function uncommitted({ value, contentType = 'application/octet-stream' }: Extract<Write, { op: 'put' }>): Entry {
  const content = contentOf(Buffer.from(bytesOf(value, 'value')));
  return { ...content, revision: 0, etag: '', contentType, expiresAt: undefined, stalenessMs: undefined };
}
