/**
 * Atomic reads that race with writes of absent keys. Transactions pass a baton between a few keys, so once it exists,
 * exactly one of them does. Readers run only during a burst of passes, and without a pause.
 */
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import type { Comparison, TransactionCommand } from '../../../../src/core/kv/commands/transaction.ts';
import { unconditional, type OperationResult } from '../../../../src/core/kv/types.ts';
import { Violation } from '../violation.ts';
import { call, pickReady, sleep } from './client.ts';
import { clientContext } from './context.ts';
import type { TransactionWorkloadOptions } from './transactions.ts';

const keys = ['baton-a', 'baton-b', 'baton-c'].map((name) => Buffer.from(name));
const pauseMs = 2500;
const passesPerBurst = 4;
const readers = 2;
const readsPerBurstMax = 10;

export class BatonClients {
  readonly #options: TransactionWorkloadOptions;
  /** Where the baton was last seen. Undefined until it is known to exist. */
  #holder: Buffer | undefined;
  #isPassing = false;
  #stopped = false;

  constructor(options: TransactionWorkloadOptions) {
    this.#options = options;
  }

  /** Resolves after `stop`. Rejects with a Violation. */
  async run(): Promise<void> {
    const { scheduler, random } = this.#options;
    while (!this.#stopped) {
      this.#isPassing = true;
      await Promise.all([this.#passAround(), ...Array.from({ length: readers }, () => this.#keepReading())]);
      await sleep(scheduler, random.between(0, 2 * pauseMs));
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  async #passAround(): Promise<void> {
    for (let pass = 0; pass < passesPerBurst && !this.#stopped; pass += 1) {
      const from = this.#holder;
      const to = this.#options.random.pick(keys.filter((key) => key !== from));
      const put: Operation = { type: 'put', key: to, value: to, contentType: '', ttlMs: 0, conditions: unconditional };
      const compare = from === undefined ? keys.map((key) => existence(key, false)) : [existence(from, true)];
      const then =
        from === undefined ? [put] : [put, { type: 'delete', key: from, conditions: unconditional } as const];
      if ((await this.#send({ compare, then })) !== undefined) this.#holder = to;
      else await this.#read();
    }
    this.#isPassing = false;
  }

  async #keepReading(): Promise<void> {
    for (let reads = 0; reads < readsPerBurstMax; reads += 1) {
      if (!this.#isPassing) return;
      await this.#read();
    }
  }

  async #read(): Promise<void> {
    const before = this.#holder;
    const results = await this.#send({ compare: [], then: keys.map((key) => ({ type: 'get', key })) });
    if (results === undefined) return;
    const holders = keys.filter((_, at) => results[at]?.type === 'value');
    this.#options.trace.text(`baton ${holders.join()}`);
    if (holders.length > 1 || (holders.length === 0 && before !== undefined)) {
      throw new Violation('atomic read', `exactly one key has the baton, but a read found it in [${holders.join()}]`);
    }
    if (this.#holder === before) this.#holder = holders[0];
  }

  /** Undefined unless the transaction is known to have succeeded. */
  async #send(parts: Pick<TransactionCommand, 'compare' | 'then'>): Promise<readonly OperationResult[] | undefined> {
    const { random, nodes, timeoutMs } = this.#options;
    const outcome = await call(this.#options, {
      node: pickReady(random, nodes),
      waitMs: 2 * timeoutMs,
      run: (kv) => kv.transaction({ type: 'transaction', otherwise: [], ...parts }, clientContext(timeoutMs)),
    });
    const result = outcome?.type === 'done' ? outcome.result : undefined;
    return result?.type === 'transaction' && result.succeeded ? result.results : undefined;
  }
}

function existence(key: Buffer, exists: boolean): Comparison {
  return { key, exists, revision: undefined, version: undefined, value: undefined };
}
