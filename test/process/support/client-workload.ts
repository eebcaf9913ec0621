/**
 * Concurrent callers that share one store, as in an application, and record every call for the linearizability checker.
 *
 * Three kinds of keys expose different bugs:
 *
 * - `register/N` is overwritten and deleted, so a stale read or a late write has no valid order.
 * - `unique/N` is written once and read at the end. A lost write is then absent, a doubled one has `created: false` or a
 *   second revision, and one that was wrongly labelled `not_applied` is present.
 * - `counter/N` is incremented. Its increments must return exactly 1 to n.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { parseSessionKey } from '../../../src/api/session-keys.ts';
import type { BatchOperation, BatchOptions, BatchResult, FlotillaError, Store } from '../../../src/client/connect.ts';
import { checkHistory } from '../../tools/history/check.ts';
import { describeViolation } from '../../tools/history/describe.ts';
import type { Operation } from '../../tools/history/types.ts';
import { seededRandom } from '../../seed.ts';
import { loadResumed } from './load-pause.ts';

const random = seededRandom('client workload');

export interface WorkloadOptions {
  readonly prefix: string;
  readonly callers: number;
  /** Makes the first attempt of every call. `finish` closes it. */
  readonly store: Store;
  /** Stands for another process, which knows nothing about a write but its arguments and idempotency key. */
  readonly otherStore: Store;
}

type Planned = Exclude<BatchOperation, { op: 'touch' }> & { readonly key: string };

/** One call of the application, across its retries: a single operation, or a `batch`. */
interface Call {
  readonly operations: readonly Planned[];
  readonly isBatch: boolean;
  readonly calledAt: number;
}

const [registers, counters] = [32, 4];

/** The only errors that faults, short timeouts and aborts may cause. */
const expectedErrors = new Set([
  ...['unreachable', 'deadline_exceeded', 'aborted'],
  ...['no_leader', 'not_leader', 'outcome_unknown', 'request_in_progress', 'overloaded', 'shutting_down'],
]);

export class ClientWorkload {
  /** What happened to writes, so that a test can check that it covered every path. */
  readonly seen = {
    notApplied: 0,
    aborted: 0,
    retried: 0,
    retriedElsewhere: 0,
    retriedLate: 0,
    abandoned: 0,
    unknownInSharedRequest: 0,
  };
  readonly #options: WorkloadOptions;
  readonly #history: Operation[] = [];
  readonly #counts = new Map<string, number[]>();
  readonly #lastEtags = new Map<string, string>();
  readonly #revisions = new Map<string, number>();
  readonly #postponed: (() => Promise<void>)[] = [];
  readonly #errors: unknown[] = [];
  readonly #running: Promise<unknown>;
  #serial = 0;
  #succeeded = 0;
  #stopped = false;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    const caller = async (): Promise<void> => {
      while (!this.#stopped) {
        await this.#call();
        await loadResumed();
      }
    };
    const callers = Array.from({ length: options.callers }, caller);
    this.#running = Promise.all(callers.map((done) => done.catch((error: unknown) => this.#errors.push(error))));
  }

  /** Waits until this many more operations have succeeded. */
  async progress(operations: number): Promise<void> {
    const goal = this.#succeeded + operations;
    await expect.poll(() => this.#succeeded >= goal || this.#errors.length > 0, { timeout: 120_000 }).toBe(true);
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Closes both stores, which ends the callers of a test that has failed. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all([this.#options.store.close(), this.#options.otherStore.close()]);
    await this.#running;
  }

  /** Ends the callers, resolves the postponed writes, reads every key and checks the whole history. */
  async finish(): Promise<void> {
    this.#stopped = true;
    await this.#running;
    if (this.#errors.length > 0) throw this.#errors[0];
    await this.#options.store.close();
    await Promise.all(this.#postponed.map((retry) => retry()));
    const final = await this.#readAll();

    for (const [key, counts] of this.#counts) {
      expect(
        counts
          .toSorted((a, b) => a - b)
          .filter((count, i) => count !== i + 1)
          .slice(0, 5),
        key,
      ).toEqual([]);
      expect(final.get(key), key).toBe(String(counts.length));
    }
    const result = checkHistory(this.#history, { stepsMax: 20_000_000 });
    if (result.type === 'violation') expect.fail(describeViolation(result).join('\n'));
    expect(result).toMatchObject({ type: 'linearizable' });
  }

  async #call(): Promise<void> {
    const isBatch = random.chance(1 / 8);
    const planned = Array.from({ length: isBatch ? random.whole(1, 5) : 1 }, () => this.#plan());
    // A released node gives two writes of one key in a batch the same revision.
    const operations = [...new Map(planned.map((operation) => [operation.key, operation])).values()];
    const call = { operations, isBatch, calledAt: performance.now() };
    const results = await send(this.#options.store, call, this.#limits());
    const errors = results.flatMap((result, i) =>
      result.type === 'failed' && operations[i]!.op !== 'get' && !isDecided(result) ? [result.error] : [],
    );
    if (errors.some(({ code }) => code === 'aborted')) this.seen.aborted += 1;
    const unknown = errors.find(({ outcome }) => outcome === 'unknown');
    if (unknown === undefined) {
      this.seen.notApplied += errors.length;
      this.#record(call, results);
      // A call can fail without any I/O. Callers that only did so would starve the event loop.
      if (!results.every(isDecided)) await sleep(1);
      return;
    }
    if (parseSessionKey(unknown.idempotencyKey!)?.position !== undefined) this.seen.unknownInSharedRequest += 1;
    const { store, otherStore } = this.#options;
    const retry = (from: Store): Promise<void> => this.#retry(from, call, results, unknown.idempotencyKey!);
    const choice = random.whole(0, 3);
    if (choice === 0 && operations.every(({ op }) => op !== 'increment')) {
      this.seen.abandoned += 1;
      this.#record(call, results);
    } else if (choice === 1 && operations.every(({ key }) => !key.includes('register/'))) {
      // By then the store has made thousands of later writes and is closed, and neither may have released this one.
      this.seen.retriedLate += 1;
      this.#postponed.push(() => retry(otherStore));
    } else if (choice % 2 === 0) {
      this.seen.retried += 1;
      await retry(store);
    } else {
      this.seen.retriedElsewhere += 1;
      await retry(otherStore);
    }
  }

  #plan(): Planned {
    const { prefix } = this.#options;
    const value = `v${(this.#serial += 1)}`;
    const register = `${prefix}register/${random.whole(0, registers - 1)}`;
    const counter = `${prefix}counter/${random.whole(0, counters - 1)}`;
    const etag = this.#lastEtags.get(register);
    const choices: Planned[] = [
      { op: 'get', key: register },
      { op: 'get', key: register },
      { op: 'put', key: register, value },
      { op: 'put', key: register, value, ...(etag === undefined ? { ifNoneMatch: '*' } : { ifMatch: etag }) },
      { op: 'delete', key: register },
      { op: 'put', key: `${prefix}unique/${this.#serial}`, value },
      { op: 'put', key: `${prefix}unique/${this.#serial}`, value },
      { op: 'increment', key: counter },
      { op: 'get', key: counter },
    ];
    return random.pick(choices);
  }

  /** Most calls have the default options. The others end before, while or just after they are sent. */
  #limits(): BatchOptions {
    const choice = random.whole(0, 23);
    if (choice === 0) return { timeoutMs: random.whole(1, 9) };
    if (choice === 1) return { timeoutMs: random.whole(10, 299) };
    if (choice > 4) return {};
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    if (choice === 2) queueMicrotask(abort);
    else if (choice === 3) setImmediate(abort);
    else setTimeout(abort, random.whole(0, 49));
    return { signal: controller.signal };
  }

  /** Follows the documented advice: repeats the call with its idempotency key until every write has a result. */
  async #retry(store: Store, call: Call, first: readonly BatchResult[], idempotencyKey: string): Promise<void> {
    const isWrite = (i: number): boolean => call.operations[i]!.op !== 'get';
    for (;;) {
      const results = await send(store, call, { idempotencyKey });
      if (results.every((result, i) => !isWrite(i) || isDecided(result))) {
        for (const [i, result] of first.entries()) {
          if (isWrite(i) && result.type !== 'failed')
            expect(results[i], 'a retry has the first result').toEqual(result);
        }
        return this.#record(call, results);
      }
      await sleep(10);
    }
  }

  #record({ operations, calledAt }: Call, results: readonly BatchResult[]): void {
    const times = { process: this.#options.prefix, call: calledAt, return: performance.now() };
    for (const [i, planned] of operations.entries()) {
      const result = results[i]!;
      const { key } = planned;
      if (result.type !== 'failed') this.#succeeded += 1;
      if (result.type === 'increment') {
        if (!this.#counts.has(key)) this.#counts.set(key, []);
        this.#counts.get(key)!.push(Number(result.value));
        const output = { revision: result.revision };
        this.#history.push({ ...times, key, op: 'put', input: result.value, output, outcome: 'ok' });
      } else if (planned.op !== 'increment') {
        this.#history.push({ ...times, key, op: planned.op, ...this.#inputOf(planned), ...outputOf(result) });
      }
      const version = result.type === 'get' ? result.entry : result.type === 'put' ? result : undefined;
      if (version !== undefined) {
        this.#lastEtags.set(key, version.etag);
        this.#revisions.set(`${key} ${version.etag}`, version.revision);
      } else if (result.type === 'delete') this.#lastEtags.delete(key);
    }
  }

  #inputOf(planned: Planned): Pick<Operation, 'input' | 'condition'> {
    if (planned.op !== 'put') return { input: null };
    const input = planned.value as string;
    if (planned.ifNoneMatch === '*') return { input, condition: { revision: null } };
    if (typeof planned.ifMatch !== 'string') return { input };
    return { input, condition: { revision: this.#revisions.get(`${planned.key} ${planned.ifMatch}`)! } };
  }

  /** Adds a last get of every key to the history, and returns the values. */
  async #readAll(): Promise<Map<string, string>> {
    const { prefix, otherStore } = this.#options;
    const calledAt = performance.now();
    const found = new Map<string, { value: string; revision: number }>();
    for await (const { key, text, revision } of otherStore.scan({ prefix, pageSize: 2000, timeoutMs: 60_000 })) {
      found.set(String(key), { value: text(), revision });
    }
    const read = { process: 'final', op: 'get', input: null, call: calledAt, return: performance.now() } as const;
    for (const key of new Set([...this.#history.map(({ key }) => key), ...found.keys()])) {
      this.#history.push({ ...read, key, output: found.get(key) ?? null, outcome: 'ok' });
    }
    return new Map([...found].map(([key, { value }]) => [key, value]));
  }
}

/** Returns one result per operation, as `batch` does. Throws an error that no fault explains. */
async function send(store: Store, { operations, isBatch }: Call, options: BatchOptions): Promise<BatchResult[]> {
  const sent = isBatch ? store.batch(operations, options) : sendSingle(store, operations[0]!, options);
  // The released client has an error class of its own, so `instanceof` would not do.
  const results = await sent.catch(
    (error: unknown) =>
      ((error as FlotillaError).results as BatchResult[] | undefined) ??
      operations.map((): BatchResult => ({ type: 'failed', error: error as FlotillaError })),
  );
  for (const result of results) {
    if (result.type === 'failed' && !isDecided(result) && !expectedErrors.has(result.error.code)) throw result.error;
  }
  return results;
}

async function sendSingle(store: Store, planned: Planned, options: BatchOptions): Promise<BatchResult[]> {
  switch (planned.op) {
    case 'get':
      return [{ type: 'get', entry: await store.get(planned.key, options) }];
    case 'delete':
      return [{ type: 'delete', ...(await store.delete(planned.key, options)) }];
    case 'increment':
      return [{ type: 'increment', ...(await store.increment(planned.key, options)) }];
    case 'put': {
      const { op: _op, key, value, ...conditions } = planned;
      return [{ type: 'put', ...(await store.set(key, value, { ...conditions, ...options })) }];
    }
  }
}

function isDecided(result: BatchResult): boolean {
  return result.type !== 'failed' || result.error.code === 'precondition_failed';
}

function outputOf(result: BatchResult): Pick<Operation, 'output' | 'outcome'> {
  if (result.type === 'put') return { outcome: 'ok', output: { created: result.created, revision: result.revision } };
  if (result.type === 'delete') return { outcome: 'ok', output: { deleted: result.deleted } };
  if (result.type === 'get') {
    const { entry } = result;
    return { outcome: 'ok', output: entry === undefined ? null : { value: entry.text(), revision: entry.revision } };
  }
  if (result.type !== 'failed') throw new Error(`unexpected result ${result.type}`);
  const { code, outcome, etag, revision } = result.error;
  if (code !== 'precondition_failed') return { outcome: outcome === 'unknown' ? 'unknown' : 'failed', output: null };
  return { outcome: 'ok', output: { refused: etag === undefined ? null : revision! } };
}
