/** The entry point of `flotilla/queue`: a work queue on any store. */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { isDate } from 'node:util/types';
import { leaseTtlMsMax, leaseTtlMsMin } from '../../api/limits.ts';
import { checkedId, checkOwner, checkTx, durationMs, is, optionsOf, plainCall } from '../collections/arguments.ts';
import { encode, maybeDecode } from '../collections/codec.ts';
import type { Schema } from '../collections/types.ts';
import { asJson, inOrder } from '../collections/writes.ts';
import type { CallOptions, Store, TxnOperation } from '../connect.ts';
import { invalidArgument } from '../flotilla-error.ts';
import { defaultBackoff, describe, type Work } from './attempt.ts';
import { idOfKey, put, shardOfId, shardsOf, stateOf, type ShardKeys } from './layout.ts';
import type { AddOptions, Queue, QueueOptions } from './types.ts';
import { QueueWorker } from './worker.ts';

export type * from './types.ts';

const attemptsDefault = 10;
const ttlMsDefault = 10_000;
const warningIntervalMs = 10_000;
const anyJson: Schema<unknown, never> = { '~standard': { validate: (value) => ({ value: value as never }) } };

const isWait = (it: unknown): boolean => durationMs(it) !== undefined;
const isTtlMs = (ms = 0): boolean => ms >= leaseTtlMsMin && ms <= leaseTtlMsMax;
const backoffRule = is.rule('seconds, a duration or a function', (it) => typeof it === 'function' || isWait(it));
const delayRule = is.rule('seconds, a duration or a date', (it) => (isDate(it) ? !Number.isNaN(+it) : isWait(it)));
const checkQueue = optionsOf('queue', { schema: is.schema, attempts: is.whole(1, 'retries'), backoff: backoffRule });
const addCall = optionsOf('add', { id: is.any('jobId'), delay: { ...delayRule, aliases: ['delayMs'] }, ...is.call });
const ttlRule = is.rule('from 1 s to 24 h', (it) => isTtlMs(durationMs(it)));
const checkWork = optionsOf('work', { concurrency: is.whole(1), ttl: ttlRule, onError: is.type('function') });
const checkStop = optionsOf('stop', { timeoutMs: is.whole(0, 'timeout') });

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
  const shards = shardsOf(name);
  const keysOf = (id: string) => shards[shardOfId(checkedId(id))] as ShardKeys;

  async function newJob(input: Input, given: AddOptions) {
    const call = addCall(given);
    const { id = newId(), delay } = given;
    const dueAtMs = isDate(delay) ? Math.max(0, delay.getTime()) : Date.now() + (durationMs(delay) ?? 0);
    const [key, waiting] = [keysOf(id).key('jobs', id), keysOf(id).waiting(id, dueAtMs)];
    return { call, id, key, waiting, text: (await encode<Data>(schema, key, input)).text };
  }

  async function endDeadLetter(id: string, given: CallOptions, operationOf: (keys: ShardKeys) => TxnOperation) {
    const key = keysOf(id).key('dead', id);
    const then = [{ op: 'delete', key } as const, operationOf(keysOf(id))];
    return (await store.txn({ compare: [{ key, exists: true }], then }, plainCall(given))).succeeded;
  }

  return {
    async add(input, given = {}) {
      const { call, id, key, text, waiting } = await newJob(input, given);
      const then = [put(key, text), put(waiting, {})];
      return { id, added: (await store.txn({ compare: [{ key, exists: false }], then }, call)).succeeded };
    },
    in(tx) {
      checkTx(tx);
      const add: Queue<Input>['add'] = async (input, given = {}) => {
        const { id, key, text, waiting } = await newJob(input, given);
        const exists = async (): Promise<boolean> => given.id !== undefined && tx.has(key);
        return inOrder(tx, exists(), async () => {
          if (await exists()) return { id, added: false };
          tx.set(key, text, asJson);
          tx.setJson(waiting, {});
          return { id, added: true };
        });
      };
      return { add };
    },
    work(handler, given = {}) {
      if (typeof handler !== 'function') throw invalidArgument('Pass a function, as in work(async (job) => { … }).');
      checkWork(given);
      const { concurrency = 1 } = given;
      const [ttlMs, onError] = [durationMs(given.ttl) ?? ttlMsDefault, reporter(name, given.onError)];
      const worker = new QueueWorker({ store, name, schema, attempts, backoff, handler, concurrency, ttlMs, onError });
      const stop = async (stopOptions = {}) => worker.stop(checkStop(stopOptions).timeoutMs);
      return { stop, [Symbol.asyncDispose]: () => stop() };
    },
    async counts(given = {}) {
      const [call, endMs] = [plainCall(given), Date.now() + 1];
      const sum = async (bound: 'start' | 'end'): Promise<number> => {
        const ranges = shards.map((keys) => ({ prefix: keys.prefix('waiting'), [bound]: keys.dueAt(endMs), ...call }));
        return (await Promise.all(ranges.map((range) => store.count(range)))).reduce((all, count) => all + count);
      };
      const of = (folder: string): Promise<number> => store.count(`${name}/${folder}/`, call);
      const [waiting, delayed, active, dead] = await Promise.all([sum('end'), sum('start'), of('active'), of('dead')]);
      return { waiting, delayed, active, dead };
    },
    async *deadLetters(given = {}) {
      for await (const { keyText, text } of store.scan(`${name}/dead/`, plainCall(given))) {
        const id = idOfKey(keyText);
        const { attempts: used, error = '', failedAt = 0 } = stateOf(text());
        const job = await store.get(keysOf(id).key('jobs', id), plainCall(given));
        const data = await maybeDecode<Data>(schema, job?.text() ?? '');
        yield { id, data, attempts: used, error, failedAt: new Date(failedAt) };
      }
    },
    retry: (id, given = {}) => endDeadLetter(id, given, (keys) => put(keys.waiting(id, Date.now()), {})),
    discard: (id, given = {}) => endDeadLetter(id, given, (keys) => ({ op: 'delete', key: keys.key('jobs', id) })),
  };
}

/** An `onError` that throws must not stop the worker, so its own error becomes a warning. */
function reporter(name: string, onError: Work['onError'] | undefined): Work['onError'] {
  let quietUntilMs = 0;
  const warn: Work['onError'] = (error, job) => {
    if (performance.now() < quietUntilMs) return;
    quietUntilMs = performance.now() + warningIntervalMs;
    const what = job === undefined ? 'A worker' : `Attempt ${job.attempt} of job ${job.id}`;
    const message = `${what} of the queue ${name} failed: ${describe(error)}`;
    const detail = 'Pass onError to work() to receive every error.';
    process.emitWarning(message, { type: 'FlotillaWarning', code: 'FLOTILLA_QUEUE_ERROR', detail });
  };
  return (error, job) => void new Promise((resolve) => resolve((onError ?? warn)(error, job))).catch(warn);
}
