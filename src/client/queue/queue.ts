/** The entry point of `flotilla/queue`: a work queue on any store. */
import { randomUUID } from 'node:crypto';
import { isDate } from 'node:util/types';
import type { CallOptions, Store, Tx } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { checkedId, checkOwner, durationMs, plainCall } from '../library/arguments.ts';
import { encode, maybeDecode } from '../library/codec.ts';
import { inOrder } from '../library/in-order.ts';
import { asJson } from '../library/json.ts';
import type { Schema } from '../library/schema.ts';
import { insideTransaction, outsideTransaction } from '../library/transactions.ts';
import { defaultBackoff } from './endings.ts';
import { idOfKey, put, QueueKeys, remove, stateOf, type Write } from './layout.ts';
import { checkAdd, checkQueue, checkStop, checkWork } from './options.ts';
import { reporter } from './reporter.ts';
import type { AddOptions, Queue, QueueOptions } from './types.ts';
import { QueueWorker } from './worker.ts';

export type * from './types.ts';

const attemptsDefault = 10;
const ttlMsDefault = 10_000;
const anyJson: Schema<unknown, never> = { '~standard': { validate: (value) => ({ value: value as never }) } };

let idsMade = 0;

/** It starts with a count, so that the jobs which a process adds in one millisecond keep their order. */
function newId(): string {
  idsMade += 1;
  return `${idsMade.toString(36).padStart(7, '0')}-${randomUUID()}`;
}

/** Declares a queue, whose keys begin with `name/`. It sends no request. */
export function queue<Input = unknown, Data = Input>(
  store: Store,
  name: string,
  options: QueueOptions<Input, Data> = {},
): Queue<Input, Data> {
  checkOwner('queue', store, name);
  checkQueue(options);
  const { schema = anyJson, attempts = attemptsDefault, backoff = defaultBackoff } = options;
  const keys = new QueueKeys(name);

  async function newJob(input: Input, given: AddOptions) {
    const call = checkAdd(given);
    const { id = newId(), delay } = given;
    const dueAtMs = isDate(delay) ? Math.max(0, delay.getTime()) : Date.now() + (durationMs(delay) ?? 0);
    const shard = keys.ofJob(checkedId(id));
    const key = shard.key('jobs', id);
    const { text } = await encode<Data>(schema, key, input);
    return { call, id, key, text, waiting: shard.waiting(id, dueAtMs) };
  }

  async function addWithin(tx: Tx, input: Input, given: AddOptions) {
    const { id, key, text, waiting } = await newJob(input, given);
    const exists = async (): Promise<boolean> => given.id !== undefined && tx.has(key);
    return inOrder(tx, exists(), async () => {
      if (await exists()) return { id, added: false };
      tx.set(key, text, asJson);
      tx.setJson(waiting, {});
      return { id, added: true };
    });
  }

  async function endDeadLetter(id: string, given: CallOptions, write: Write): Promise<boolean> {
    const key = keys.ofJob(id).key('dead', id);
    const transaction = { compare: [{ key, exists: true }], then: [remove(key), write] };
    return (await store.txn(transaction, plainCall(given))).succeeded;
  }

  async function add(input: Input, given: AddOptions = {}) {
    const { call, id, key, text, waiting } = await newJob(input, given);
    const then = [put(key, text), put(waiting, {})];
    return { id, added: (await store.txn({ compare: [{ key, exists: false }], then }, call)).succeeded };
  }

  return {
    ...outsideTransaction(store, name)({ add }),
    in(tx) {
      const guard = insideTransaction(store, name, tx);
      return guard({ add: (input: Input, given: AddOptions = {}) => addWithin(tx, input, given) });
    },
    work(handler, given = {}) {
      if (typeof handler !== 'function') throw invalidArgument('Pass a function, as in work(async (job) => { … }).');
      checkWork(given);
      const { concurrency = 1 } = given;
      const ttlMs = durationMs(given.ttl) ?? ttlMsDefault;
      const report = reporter(name, given.onError);
      const worker = new QueueWorker({ store, keys, schema, attempts, backoff, handler, concurrency, ttlMs, report });
      const stop = async (stopOptions = {}) => worker.stop(checkStop(stopOptions).timeoutMs);
      return { stop, [Symbol.asyncDispose]: () => stop() };
    },
    async counts(given = {}) {
      const call = plainCall(given);
      const endMs = Date.now() + 1;
      const sum = async (bound: 'start' | 'end'): Promise<number> => {
        const ranges = keys.shards.map((shard) => ({ prefix: shard.prefix('waiting'), [bound]: shard.dueAt(endMs) }));
        const counts = await Promise.all(ranges.map((range) => store.count({ ...range, ...call })));
        return counts.reduce((all, count) => all + count);
      };
      const of = (folder: 'active' | 'dead'): Promise<number> => store.count(keys.prefix(folder), call);
      const [waiting, delayed, active, dead] = await Promise.all([sum('end'), sum('start'), of('active'), of('dead')]);
      return { waiting, delayed, active, dead };
    },
    async *deadLetters(given = {}) {
      for await (const { keyText, text } of store.scan(keys.prefix('dead'), plainCall(given))) {
        const id = idOfKey(keyText);
        const { attempts: used, error = '', errorDetails = { message: error }, failedAt = 0 } = stateOf(text());
        const job = await store.get(keys.ofJob(id).key('jobs', id), plainCall(given));
        const data = await maybeDecode<Data>(schema, job?.text() ?? '');
        yield { id, data, attempts: used, error, errorDetails, failedAt: new Date(failedAt) };
      }
    },
    retry: async (id, given = {}) =>
      endDeadLetter(id, given, put(keys.ofJob(checkedId(id)).waiting(id, Date.now()), {})),
    discard: async (id, given = {}) => endDeadLetter(id, given, remove(keys.ofJob(checkedId(id)).key('jobs', id))),
  };
}
