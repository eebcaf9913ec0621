/** The entry point of `flotilla/queue`: a work queue on any store. */
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { CallOptions, Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { checkedId, checkOwner, durationMs, plainCall } from '../common/arguments.ts';
import { encode, maybeDecode } from '../common/codec.ts';
import { Deadline } from '../common/deadline.ts';
import type { Schema } from '../common/schema.ts';
import { hooksOf, insideTransaction, outsideTransaction } from '../common/transactions.ts';
import { asWholeCalls } from '../common/whole-calls.ts';
import { QueueAdmin } from './jobs/admin.ts';
import { QueueKeys } from './jobs/layout.ts';
import { setSchedule } from './jobs/schedules.ts';
import { metricsText } from './metrics.ts';
import * as check from './options.ts';
import { Producer } from './producer.ts';
import { readSettledResult, waitForResult } from './results.ts';
import { portOf } from './store-port.ts';
import type { ClearOptions, DeadLetter, JobInfo, Queue, QueueOptions, Worker, WorkOptions } from './types.ts';
import { defaultBackoff } from './worker/endings.ts';
import { reporter } from './worker/reporter.ts';
import type { Work } from './worker/work.ts';
import { QueueWorker } from './worker/worker.ts';

export type * from './types.ts';

type Writes<Input> = Pick<
  Queue<Input>,
  'add' | 'cancel' | 'retry' | 'retryAll' | 'discard' | 'clear' | 'pause' | 'resume' | 'schedule' | 'unschedule'
>;
type Reads<Data> = Omit<Queue<never, Data>, keyof Writes<never> | 'in' | 'work'>;

interface Declaration<Data> {
  readonly store: Store;
  readonly keys: QueueKeys;
  readonly schema: Schema<unknown, Data>;
}

const attemptsDefault = 10;
const ttlMsDefault = 10_000;
const jobsPerPageDefault = 100;
const anyJson: Schema<unknown, never> = { '~standard': { validate: (value) => ({ value: value as never }) } };

/**
 * Declares a queue, whose keys begin with `name/`. It sends no request.
 *
 * @example
 * ```ts
 * import { queue } from 'flotilla/queue';
 *
 * const emails = queue<{ to: string }>(store, 'emails', { attempts: 5, keepFor: '1h' });
 * await emails.add({ to: 'ada' });
 * console.log((await emails.counts()).waiting); // => 1
 * ```
 */
export function queue<Input = unknown, Data = Input>(
  store: Store,
  name: string,
  options: QueueOptions<Input, Data> = {},
): Queue<Input, Data> {
  checkOwner('queue', store, name);
  check.queue(options);
  const { schema = anyJson, attempts = attemptsDefault, backoff = defaultBackoff, timeout, keepFor } = options;
  const declaration: Declaration<Data> = { store, keys: new QueueKeys(name), schema };
  const producer = new Producer(store, declaration.keys, schema);
  const rules = { ...declaration, attempts, backoff, timeoutMs: durationMs(timeout), keepMs: durationMs(keepFor) };
  return {
    ...notedInTransaction(declaration, asWholeCalls(store, readsOf(declaration))),
    ...outsideTransaction(store, name)(writesOf<Input>(declaration, producer)),
    in(tx) {
      const guard = insideTransaction(store, name, tx);
      return guard<Pick<Queue<Input>, 'add' | 'cancel'>>({
        add: (input, given = {}) => producer.addWithin(tx, input, given),
        cancel: (id, given = {}) => producer.cancelWithin(tx, id, given),
      });
    },
    work: (handler, given = {}) => startWorker(rules, handler, given),
  };
}

/**
 * Like `metrics()`, for several queues. Their texts cannot be joined, because a metric may be declared only once.
 *
 * @example
 * ```ts
 * import { queue, queueMetrics } from 'flotilla/queue';
 *
 * const text = await queueMetrics([queue(store, 'emails'), queue(store, 'reports')]);
 * console.log(text.includes('flotilla_queue_paused{queue="reports"} 0')); // => true
 * ```
 */
export async function queueMetrics(
  queues: readonly Pick<Queue<never, unknown>, 'status'>[],
  options: CallOptions = {},
): Promise<string> {
  const statuses = await Promise.all(queues.map((each) => each.status(options)));
  if (new Set(statuses.map(({ name }) => name)).size === statuses.length) return metricsText(statuses);
  throw invalidArgument('Two of the queues have the same name, so their metrics would have the same labels.');
}

function readsOf<Data>(declaration: Declaration<Data>): Reads<Data> {
  const { store, keys } = declaration;
  const admin = (given: CallOptions = {}): QueueAdmin<Data> => adminOf(declaration, new Deadline(plainCall(given)));

  return {
    async get(id, given = {}) {
      const deadline = new Deadline(plainCall(given));
      const job = await adminOf(declaration, deadline).getUnfinished(checkedId(id));
      return job ?? readSettledResult(portOf(store, deadline), keys, id, deadline);
    },
    async *list(given) {
      for await (const job of bulkAdminOf(declaration, check.list(given)).list(given.state)) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        yield job;
      }
    },
    async page(given) {
      const own = adminOf(declaration, new Deadline(check.page(given)));
      const { state, limit = jobsPerPageDefault } = given;
      const cursor = given.cursor ?? '';
      return own.page({ state, limit, cursor: cursor === '' ? undefined : cursor });
    },
    async *deadLetters(given = {}) {
      const letters = bulkAdminOf(declaration, plainCall(given)).deadLetters('oldest');
      for await (const job of letters) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        yield deadLetterOf(job);
      }
    },
    result: async (id: string, given: CallOptions = {}) =>
      waitForResult(store, keys, checkedId(id), check.result(given)),
    counts: async (given) => admin(given).counts(),
    status: async (given) => admin(given).status(),
    metrics: async (given) => metricsText([await admin(given).status()]),
    workers: async (given) => admin(given).workers(),
    schedules: async (given) => admin(given).schedules(),
  };
}

/**
 * No commit validates these reads, so one fails the transaction whose function makes it. The read itself succeeds,
 * because other callers may share its result.
 */
function notedInTransaction<Data>({ store, keys }: Declaration<Data>, reads: Reads<Data>): Reads<Data> {
  const noted = Object.entries(reads).map(([method, read]: [string, (...words: never[]) => unknown]) => {
    const notedRead = (...words: never[]): unknown => {
      noteRead(store, `${keys.name}.${method}`, `the result of ${keys.name}.in(tx).add or cancel`);
      return read(...words);
    };
    return [method, notedRead];
  });
  return Object.fromEntries(noted) as Reads<Data>;
}

/** A client of 0.9 has no hook `noteRead`. This one throws, but has failed the transaction by then. */
function noteRead(store: Store, call: string, instead: string): void {
  try {
    hooksOf(store)?.checkOutside(call, instead);
  } catch {
    // The transaction reports this error.
  }
}

function writesOf<Input>(declaration: Declaration<unknown>, producer: Producer): Writes<Input> {
  const { store, keys, schema } = declaration;
  const admin = (given: CallOptions = {}): QueueAdmin<unknown> => adminOf(declaration, new Deadline(plainCall(given)));
  return {
    add: (input, given = {}) => producer.add(input, given),
    cancel: async (id, given) => admin(given).cancel(checkedId(id)),
    retry: async (id, given) => admin(given).retry(checkedId(id)),
    retryAll: async (given = {}) => bulkAdminOf(declaration, plainCall(given)).retryAll(),
    discard: async (id, given) => admin(given).discard(checkedId(id)),
    clear: async (given) => clearState(bulkAdminOf(declaration, check.clear(given)), given),
    pause: async (given) => admin(given).pause(),
    resume: async (given) => admin(given).resume(),
    async schedule(name, given) {
      const deadline = new Deadline(check.schedule(given));
      const timing = check.timingOf(given);
      const { data = {} } = given;
      const { text } = await deadline.wait(encode(schema, keys.schedule(checkedId(name)), data));
      await setSchedule(portOf(store, deadline), keys, name, { timing, data: text });
    },
    unschedule: async (name, given) => admin(given).unschedule(checkedId(name)),
  };
}

/** A caller who means the jobs that were added with a delay must not lose those that are between two attempts. */
async function clearState(admin: QueueAdmin<unknown>, { state, retries }: ClearOptions): Promise<number> {
  if (state === 'delayed') return admin.clear(state, { leavesRetries: retries !== true });
  if (retries !== undefined) throw invalidArgument('retries applies only to delayed jobs. Omit it.');
  return admin.clear(state);
}

function adminOf<Data>({ store, keys, schema }: Declaration<Data>, deadline: Deadline): QueueAdmin<Data> {
  return new QueueAdmin(portOf(store, deadline), keys, (text) => deadline.wait(maybeDecode(schema, text)));
}

/** A queue may have any number of jobs, so each step of a listing or bulk change gets the whole timeout. */
function bulkAdminOf<Data>({ store, keys, schema }: Declaration<Data>, call: CallOptions): QueueAdmin<Data> {
  return new QueueAdmin(portOf(store, call), keys, (text) => new Deadline(call).wait(maybeDecode(schema, text)));
}

function deadLetterOf<Data>(job: JobInfo<Data>): DeadLetter<Data> {
  const { id, data, attempts, error = '', errorDetails = { message: error }, failedAt = new Date(0) } = job;
  return { id, data, attempts, error, errorDetails, failedAt };
}

function startWorker(
  rules: Omit<Work, 'handler' | 'concurrency' | 'ttlMs' | 'report'>,
  handler: Work['handler'],
  options: WorkOptions,
): Worker {
  if (typeof handler !== 'function') throw invalidArgument('Pass a function, as in work(async (job) => { … }).');
  check.work(options);
  const work: Work = {
    ...rules,
    handler,
    concurrency: options.concurrency ?? 1,
    ttlMs: durationMs(options.ttl) ?? ttlMsDefault,
    timeoutMs: durationMs(options.timeout) ?? rules.timeoutMs,
    report: reporter(rules.keys.name, options.onError),
  };
  // The worker and its handlers are no part of a transaction whose function starts it.
  const worker = work.store.outsideTransaction(() => new QueueWorker(work));
  const stop = async (given = {}): Promise<void> => worker.stop(check.stop(given).timeoutMs);
  return { stop, [Symbol.asyncDispose]: () => stop() };
}
