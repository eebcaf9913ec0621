/** Looking up, cancelling, ordering, scheduling and pausing jobs, on an embedded store. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Store, Transaction } from '../../../src/client/connect.ts';
import { findQueues } from '../../../src/libraries/queue/jobs/discovery.ts';
import { QueueKeys } from '../../../src/libraries/queue/jobs/layout.ts';
import { queue, queueMetrics, type Job, type JobState, type Queue } from '../../../src/libraries/queue/queue.ts';
import { portOf } from '../../../src/libraries/queue/store-port.ts';
import { workerLimits } from '../../../src/libraries/queue/worker/limits.ts';
import { all, gate, intercepted, type Interceptors } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';
import { useLibraryStore } from '../../client/support/store-setup.ts';

const none = { waiting: 0, delayed: 0, active: 0, dead: 0 };
const range = (length: number) => Array.from({ length }, (_, n) => n);
const fail = () => Promise.reject(new Error('no'));
const forever = () => gate().opened;
const drained = () => expect.poll(() => store.count('q/jobs/')).toBe(0);
const dataIn = async (state: JobState) => (await all(jobs.list({ state }))).map(({ data }) => data);
const through = (interceptors: Interceptors) => queue<number>(intercepted(store, interceptors), 'q', { backoff: 0 });
/** The keys of jobs, without those that workers and cancellations leave for a while. */
const keysLeft = async () =>
  (await all(store.scan('q/'))).map(({ keyText }) => keyText).filter((key) => !/^q\/(workers|withdrawn)/.test(key));

let root: Store;
let store: Store;
let jobs: Queue<number>;
useLibraryStore((own) => (root = own));
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  jobs = through({});
  const defaults = { ...workerLimits };
  Object.assign(workerLimits, { stallMs: 600_000, pollMs: 600_000 });
  return () => Object.assign(workerLimits, defaults);
});

/** Moves the clock of this process. The stores run in other processes or threads. */
function setClock(at: string): void {
  const offsetMs = Date.parse(at) - performance.now();
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => Math.round(performance.now() + offsetMs));
  onTestFinished(() => clock.mockRestore());
}

/** Makes dead letters of all due jobs. */
async function killAll(count: number): Promise<void> {
  const { worker } = work(queue(store, 'q', { attempts: 1 }), fail, { concurrency: 10 });
  await expect.poll(() => store.count('q/dead/')).toBe(count);
  await worker.stop();
}

describe('get and list', () => {
  it('show a job in each state, without a scan', async () => {
    const scanless = through({ page: fail, scan: fail });
    const { id } = await jobs.add(1);
    expect(await scanless.get(id)).toEqual({
      id,
      state: 'waiting',
      data: 1,
      attempts: 0,
      dueAt: expect.any(Date) as Date,
    });
    const failing = gate();
    const slow = queue<number>(store, 'q', { backoff: '1h' });
    const { worker, started } = work(slow, () => failing.opened.then(fail));
    await started();
    const [{ id: workerId }] = (await jobs.workers()) as [{ id: string }] & unknown[];
    expect(await scanless.get(id)).toEqual({ id, state: 'active', data: 1, attempts: 1, worker: workerId });
    failing.open();
    await worker.stop();
    expect(await scanless.get(id)).toMatchObject({ state: 'delayed', attempts: 1, error: 'no' });
    await jobs.add(2, { id: 'named' });
    expect(await scanless.get('named')).toMatchObject({ state: 'waiting', data: 2 });
    await killAll(1);
    expect(await scanless.get('named')).toMatchObject({ state: 'dead', errorDetails: { message: 'no' } });
    expect(await scanless.get('unknown')).toBeUndefined();
  });

  it('find a job whose pointer is missing or stale', async () => {
    const shard = new QueueKeys('q').shardOf('a');
    await store.set(shard.key('jobs', 'a'), '1');
    await store.set(shard.waiting('a', 5), '{}');
    expect(await jobs.get('a')).toMatchObject({ state: 'waiting', dueAt: new Date(5) });
    await store.set(shard.key('due', 'a'), '4');
    expect([await jobs.cancel('a'), await keysLeft()]).toEqual([true, []]);
  });

  it('page through the waiting jobs, oldest first and then the blocked ones', async () => {
    await Promise.all(range(7).map((n) => jobs.add(n, { delay: new Date(1000 + n) })));
    await Promise.all([7, 8, 9].map((n) => jobs.add(n, { key: 'k' })));
    await jobs.add(10, { delay: '1h' });
    for (const limit of [1, 4, 8, 10]) {
      const seen: unknown[] = [];
      let cursor: string | undefined;
      do {
        const page = await jobs.page({ state: 'waiting', limit, cursor });
        expect(page.jobs.length).toBeLessThanOrEqual(limit);
        seen.push(...page.jobs.map(({ data }) => data));
        cursor = page.cursor;
      } while (cursor !== undefined);
      expect(seen).toEqual(range(10));
    }
    expect([await dataIn('delayed'), await jobs.counts()]).toEqual([[10], { ...none, waiting: 10, delayed: 1 }]);
  });

  it('refuse bad arguments with their cause', async () => {
    const calls: [string, () => Promise<unknown>][] = [
      ['state', () => jobs.clear({} as never)],
      ['state must be one of', () => jobs.clear({ state: 'active' } as never)],
      ['state must be one of', () => all(jobs.list({ state: 'failed' } as never))],
      ['Invalid cursor', () => jobs.page({ state: 'dead', cursor: '7' })],
      ['replace needs the id', () => jobs.add(1, { replace: true })],
      ['key must be', () => jobs.add(1, { key: '' })],
      ['400 characters', () => jobs.add(1, { key: 'ü'.repeat(100) })],
      ['Invalid value for minute: 61', () => jobs.schedule('s', { cron: '61 * * * *' })],
      ['No date matches', () => jobs.schedule('s', { cron: '0 0 30 2 *' })],
      ['It has a colon', () => jobs.schedule('s', { cron: '2099-01-01T00:00:00' })],
      ['Unknown time zone "Europe/Paname"', () => jobs.schedule('s', { cron: '@daily', timeZone: 'Europe/Paname' })],
      ['either cron or every', () => jobs.schedule('s', { cron: '@daily', every: '1d' })],
      ['only to cron', () => jobs.schedule('s', { every: '1d', timeZone: 'UTC' })],
      ['every must be', () => jobs.schedule('s', { every: 0 })],
    ];
    for (const [message, call] of calls) await expect(call(), message).rejects.toThrow(message);
    expect(await store.count()).toBe(0);
  });
});

describe('cancel and replace', () => {
  it('remove all keys of a job, and free an id whose state key was deleted by hand', async () => {
    await jobs.add(1, { id: 'dead' });
    await killAll(1);
    await jobs.add(2, { id: 'stranded' });
    await store.deletePrefix('q/waiting/');
    await store.deletePrefix('q/due/');
    const added = await Promise.all([jobs.add(3), jobs.add(4, { id: 'later', delay: '1h' })]);
    const ids = ['dead', 'stranded', ...added.map(({ id }) => id), 'unknown'];
    expect(await Promise.all(ids.map((id) => jobs.cancel(id)))).toEqual([true, true, true, true, false]);
    expect(await keysLeft()).toEqual([]);
  });

  it('abort a running job, which then cannot commit and is no dead letter', async () => {
    const { id } = await jobs.add(1);
    const handler = ({ signal, commit }: Job<number>) =>
      once(signal, 'abort').then(() => commit((tx) => tx.set('x', '')));
    const failures: unknown[] = [];
    const onError = (error: unknown, job: unknown) => failures.push([error, job]);
    await work(queue<number>(store, 'q', { attempts: 1 }), handler, { onError }).started();
    expect(await jobs.cancel(id)).toBe(true);
    await expect.poll(() => failures).toMatchObject([[{ code: 'claim_lost' }, { id, dead: false }]]);
    expect([await store.has('x'), await keysLeft()]).toEqual([false, []]);
  });

  it('abort a running job whose worker has no watch', async () => {
    workerLimits.pollMs = 100;
    workerLimits.stallMs = 1000;
    async function* watch(_: unknown, __: string, { signal }: { signal: AbortSignal }) {
      yield* await once(signal, 'abort').then(() => []);
    }
    const { id } = await jobs.add(1);
    const { runs, started } = work(through({ watch }), forever);
    await started();
    await jobs.cancel(id);
    await expect.poll(() => runs[0]!.signal.aborted).toBe(true);
  });

  it('do not start a replacement under the claim of the job that it has replaced', async () => {
    await jobs.add(1, { id: 'x' });
    await jobs.add(3);
    let replacing: Promise<unknown> | undefined;
    const get = async (send: () => unknown) => {
      await (replacing ??= expect
        .poll(() => store.count('q/active/'))
        .toBe(1)
        .then(() => jobs.add(2, { id: 'x', delay: '1h', replace: true })));
      return send();
    };
    async function* watch(send: () => AsyncIterable<{ keyText?: string }>) {
      for await (const event of send()) if (event.keyText?.includes('withdrawn') !== true) yield event;
    }
    const { runs, started } = work(through({ get, watch }));
    await started();
    expect([runs[0]!.data, await jobs.get('x')]).toMatchObject([3, { state: 'delayed', data: 2, attempts: 0 }]);
  });

  it('leave one job of many concurrent replacements', async () => {
    await Promise.all(range(8).map((n) => jobs.add(n, { id: 'x', delay: `${n + 1}h`, replace: true })));
    expect([await jobs.counts(), (await keysLeft()).length]).toEqual([{ ...none, delayed: 1 }, 3]);
  });

  it('work in a transaction, on its own jobs too, and not if it fails', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    await jobs.add(1, { id: 'old' });
    await store.deletePrefix('q/due/');
    await expect(store.transaction((tx) => jobs.in(tx).cancel('old').then(fail))).rejects.toThrow('no');
    const results = await store.transaction((tx) => {
      const own = jobs.in(tx);
      const replace = (n: number) => own.add(n, { id: 'new', delay: `${n}h`, replace: true });
      return Promise.all([own.cancel('old'), replace(2), replace(3), own.add(4, { id: 'gone' }), own.cancel('gone')]);
    });
    expect([results[0], results[4], await dataIn('delayed')]).toEqual([true, true, [3]]);
    expect([(await keysLeft()).length, warn.mock.calls]).toEqual([3, []]);
  });
});

describe('clear and retryAll', () => {
  it('change only their state, in a few transactions', async () => {
    await Promise.all(range(6).map((n) => jobs.add(n, n < 3 ? { key: 'k' } : {})));
    await killAll(6);
    await Promise.all(range(400).map((n) => jobs.add(n, n < 350 ? { key: `k${n % 2}` } : {})));
    await jobs.add(1, { delay: '1h' });
    await jobs.schedule('s', { every: '1h', data: 0 });
    let transactions = 0;
    const counted = through({ transaction: (send: () => unknown) => ((transactions += 1), send()) });
    expect([await counted.clear({ state: 'waiting' }), transactions <= 18]).toEqual([400, true]);
    expect(await jobs.counts()).toEqual({ ...none, delayed: 2, dead: 6 });
    expect([await jobs.clear({ state: 'delayed' }), await jobs.retryAll()]).toEqual([1, 6]);
    expect(await jobs.counts()).toEqual({ ...none, waiting: 6, delayed: 1 });
    await killAll(6);
    expect([await jobs.clear({ state: 'dead' }), await jobs.unschedule('s'), await keysLeft()]).toEqual([6, true, []]);
  });

  it('count each job once while a worker claims them', async () => {
    await Promise.all(range(300).map((n) => jobs.add(n)));
    const { runs, worker, started } = work(jobs, undefined, { concurrency: 8 });
    await started();
    const cleared = await jobs.clear({ state: 'waiting' });
    await drained();
    await worker.stop();
    expect([cleared + runs.length, await keysLeft()]).toEqual([300, []]);
  });
});

describe('timeout', () => {
  it('fails the attempt, frees the slot, and refuses a late commit', async () => {
    await jobs.add(1);
    const late = gate();
    const timed = queue<number>(store, 'q', { timeout: '20ms', attempts: 1 });
    let committing: Promise<unknown> | undefined;
    const { runs, errors } = work(timed, ({ commit }) => (committing = late.opened.then(() => commit(() => 1))));
    await expect.poll(() => all(jobs.deadLetters())).toMatchObject([{ errorDetails: { code: 'deadline_exceeded' } }]);
    const first = committing;
    await jobs.add(2);
    await expect.poll(() => runs.length).toBe(2);
    late.open();
    await expect(first).rejects.toMatchObject({ code: 'claim_lost' });
    expect([runs[0]!.signal.reason, errors[0]]).toMatchObject([{ code: 'deadline_exceeded' }, { message: /20 ms/ }]);
  });

  it('refuses the commit of a handler that has computed past it', async () => {
    await jobs.add(1);
    const compute = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 520);
    const handler = ({ commit }: Job<number>) => commit((tx) => (compute(), tx.set('x', '')));
    // The failure is held back, so only the handler's own clock can stop the commit.
    const txn = (send: () => unknown, { compare }: Transaction) =>
      compare!.length === 1 ? ended.opened.then(send) : send();
    const ended = gate();
    work(queue<number>(intercepted(store, { txn }), 'q', { attempts: 1 }), (job) => handler(job).finally(ended.open), {
      timeout: '500ms',
    });
    await ended.opened;
    expect(await store.has('x')).toBe(false);
  });

  it('bounds the handlers that never return', async () => {
    workerLimits.abandonedMax = 2;
    await Promise.all(range(5).map((n) => jobs.add(n)));
    const hung = gate();
    const { runs } = work(queue<number>(store, 'q', { timeout: '1ms', attempts: 1 }), () => hung.opened);
    await expect.poll(() => store.count('q/dead/')).toBeGreaterThanOrEqual(3);
    expect(await jobs.counts()).toEqual({ ...none, dead: 3, waiting: 2 });
    hung.open();
    await expect.poll(() => runs.length).toBe(5);
  });
});

describe('the jobs of one key', () => {
  it('run one at a time in the order of their calls, through retries, beside other keys', async () => {
    const keyOf = (n: number) => `k${n % 2}`;
    await Promise.all(range(16).map((n) => jobs.add(n, { key: keyOf(n), ...(n % 3 === 0 && { id: `id${n}` }) })));
    await Promise.all([jobs.add(-1, { key: 'stuck' }), jobs.add(-2, { key: 'stuck' })]);
    const events: string[] = [];
    async function handler({ data, attempt, commit }: Job<number>) {
      if (data < 0) return forever();
      if (data % 5 === 0 && attempt === 1) return fail();
      events.push(`${keyOf(data)} ${data}`);
      return data % 4 < 2 ? commit(() => undefined) : store.get('k');
    }
    const workers = range(2).map(() => work(jobs, handler, { concurrency: 4 }));
    await expect.poll(() => store.count('q/jobs/')).toBe(2);
    for (const key of ['k0', 'k1']) {
      const expected = range(16).flatMap((n) => (keyOf(n) === key ? `${key} ${n}` : []));
      expect(events.filter((event) => event.startsWith(key))).toEqual(expected);
    }
    expect(workers.flatMap(({ runs }) => runs.filter(({ data }) => data < 0))).toMatchObject([{ data: -1 }]);
    expect(await all(jobs.list({ state: 'waiting' }))).toMatchObject([{ data: -2, key: 'stuck', blocked: true }]);
  });

  it('go on after a cancellation or a dead letter, whose retry joins the end', async () => {
    await store.transaction((tx) => Promise.all(range(6).map((n) => jobs.in(tx).add(n, { id: `${n}`, key: 'k' }))));
    for (const id of ['2', '1', '5', '0']) await jobs.cancel(id);
    const last = gate();
    const handler = () => (runs.length === 1 ? fail() : last.opened);
    const { runs, started } = work(queue<number>(store, 'q', { attempts: 1 }), handler, { concurrency: 3 });
    await started(2);
    await jobs.add(6, { key: 'k' });
    expect([await jobs.retry('3'), await jobs.get('3')]).toMatchObject([true, { blocked: true }]);
    last.open();
    await drained();
    expect([runs.map(({ data }) => data), await keysLeft()]).toEqual([[3, 4, 6, 3], []]);
  });

  it('do not strand a job that is added while the last one ends', async () => {
    await jobs.add(1, { key: 'k' });
    let adding: Promise<unknown> | undefined;
    const add = () => store.outsideTransaction(() => jobs.add(2, { key: 'k' }));
    const { runs } = work(jobs, ({ commit }) => commit(() => (adding ??= add())));
    await expect.poll(() => runs.map(({ data }) => data)).toEqual([1, 2]);
  });

  it('are added together, but one that is refused fails alone', async () => {
    const texts = queue<string | Date>(store, 'q');
    const adds = await Promise.allSettled(['a', 'b', new Date(), 'c'].map((data) => texts.add(data, { key: 'k' })));
    expect(adds.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled']);
    expect(await dataIn('waiting')).toEqual(['a', 'b', 'c']);
  });
});

describe('a schedule', () => {
  const nextAt = async () => (await jobs.schedules())[0]?.nextAt.toISOString();
  const skip = async () => jobs.cancel((await jobs.schedules())[0]!.jobId);

  it('has one job, however many processes store it, and storing it again writes nothing', async () => {
    await Promise.all(range(6).map(() => through({}).schedule('s', { every: '1h', data: 7 })));
    const etags = async () => (await all(store.scan())).map(({ etag }) => etag);
    const before = await etags();
    await jobs.schedule('s', { every: 3600, data: 7 });
    expect(await etags()).toEqual(before);
    expect(await all(jobs.list({ state: 'delayed' }))).toMatchObject([{ data: 7, schedule: 's' }]);
    expect(await jobs.schedules()).toMatchObject([{ name: 's', everyMs: 3_600_000, data: 7 }]);
  });

  it('goes on after a retry, a dead letter and a commit, without overlapping', async () => {
    await jobs.schedule('s', { every: '1ms', data: 7 });
    let running = 0;
    const overlaps: number[] = [];
    async function handler({ commit }: Job<number>) {
      overlaps.push((running += 1));
      await store.get('k').finally(() => (running -= 1));
      return runs.length <= 2 ? fail() : runs.length === 3 ? commit(() => 1) : undefined;
    }
    const limited = queue<number>(store, 'q', { attempts: 2, backoff: 0 });
    const { runs, started, worker } = work(limited, handler, { concurrency: 4 });
    await started(5);
    await worker.stop();
    const ids = runs.map(({ id }) => id);
    expect([ids[0] === ids[1], new Set(ids).size, Math.max(...overlaps)]).toEqual([true, ids.length - 1, 1]);
    expect([await store.count('q/dead/'), await store.count('q/waiting/')]).toEqual([1, 1]);
  });

  it('runs once after downtime', async () => {
    setClock('2031-01-01T12:00Z');
    await jobs.schedule('s', { cron: '0 3 * * *', data: 7 });
    setClock('2031-01-09T12:00Z');
    const { runs } = work(jobs);
    await expect.poll(nextAt).toBe('2031-01-10T03:00:00.000Z');
    expect(runs).toMatchObject([{ id: 's@2031-01-02T03:00:00.000Z', data: 7 }]);
  });

  it.each([
    ['skips', '2031-03-29T12:00Z', ['2031-03-30T01:00:00.000Z', '2031-03-31T00:30:00.000Z']],
    ['repeats', '2031-10-25T12:00Z', ['2031-10-26T00:30:00.000Z', '2031-10-27T01:30:00.000Z']],
  ])('runs once at a local time that daylight saving %s', async (_, now, expected) => {
    setClock(now);
    await jobs.schedule('s', { cron: '30 2 * * *', timeZone: 'Europe/Berlin', data: 0 });
    expect([await nextAt(), await skip().then(nextAt)]).toEqual(expected);
  });

  it('takes a new definition, but keeps its phase and an occurrence that is due', async () => {
    setClock('2031-01-01T00:00Z');
    await jobs.schedule('s', { every: '1h', data: 1 });
    const first = await nextAt();
    setClock('2031-01-01T00:30Z');
    await jobs.schedule('s', { every: '1h', data: 2 });
    expect([await nextAt(), await dataIn('delayed')]).toEqual([first, [2]]);
    await jobs.schedule('s', { cron: '0 5 * * *', data: 3 });
    expect([await nextAt(), await dataIn('delayed')]).toEqual(['2031-01-01T05:00:00.000Z', [3]]);
    setClock('2031-01-01T06:00Z');
    await jobs.schedule('s', { cron: '0 7 * * *', data: 4 });
    expect([await dataIn('waiting'), await skip().then(nextAt)]).toEqual([[3], '2031-01-01T07:00:00.000Z']);
  });

  it('does not repeat an occurrence for a process whose clock is slow', async () => {
    setClock('2031-01-01T02:00Z');
    await jobs.schedule('s', { cron: '0 3 * * *', data: 1 });
    setClock('2031-01-01T03:01Z');
    await skip();
    setClock('2031-01-01T02:59Z');
    await jobs.schedule('s', { cron: '0 3,4 * * *', data: 1 });
    expect(await nextAt()).toBe('2031-01-01T04:00:00.000Z');
  });

  it('that is removed lets its running job end, and a new one of its name waits for that', async () => {
    await jobs.schedule('s', { every: '1ms', data: 1 });
    const finish = gate();
    const { runs, started } = work(jobs, () => finish.opened, { concurrency: 2 });
    await started();
    expect([await jobs.unschedule('s'), await jobs.unschedule('s'), await jobs.schedules()]).toEqual([true, false, []]);
    await jobs.schedule('s', { every: '1ms', data: 2 });
    expect([await store.count('q/jobs/'), await jobs.get(runs[0]!.id)]).toMatchObject([1, { state: 'active' }]);
    await jobs.unschedule('s');
    finish.open();
    await expect.poll(keysLeft).toEqual([]);
  });
});

describe('a result', () => {
  it('is what the handler or its commit returned, and expires', async () => {
    const kept = queue<number>(store, 'q', { keepFor: '1h', attempts: 1 });
    const handlers = [
      () => ({ sum: 3 }),
      (job: Job<number>) => job.commit(() => 'done'),
      fail,
      () => 1n,
      () => undefined,
    ];
    await Promise.all(handlers.map((_, n) => kept.add(n, { id: `${n}` })));
    const results = Promise.allSettled(handlers.map((_, n) => kept.result(`${n}`)));
    work(kept, (job) => handlers[job.data]!(job));
    expect(await results).toMatchObject([
      { value: { sum: 3 } },
      { value: 'done' },
      { reason: { code: 'job_failed', cause: { message: 'no' } } },
      { reason: { code: 'invalid_value' } },
      { status: 'fulfilled', value: undefined },
    ]);
    expect(await kept.get('1')).toMatchObject({ state: 'completed', attempts: 1, result: 'done' });
    expect((await all(kept.list({ state: 'completed' }))).length).toBe(4);
    for (const { expiresAt } of await all(store.scan('q/results/'))) expect(expiresAt).toBeInstanceOf(Date);

    await kept.add(0, { id: '0', delay: '1h' });
    await expect(kept.result('0', { timeoutMs: 1 })).rejects.toMatchObject({ code: 'deadline_exceeded' });
    await kept.cancel('0');
    await expect(kept.result('0')).rejects.toMatchObject({ code: 'job_not_found' });
  });
});

describe('pause', () => {
  it('stops the claims of a worker that has not heard of it, until resume', async () => {
    const heard = gate();
    async function* watch(send: () => AsyncIterable<{ keyText?: string }>) {
      for await (const event of send()) {
        if (event.keyText?.includes('withheld') === true) await heard.opened;
        yield event;
      }
    }
    let refused = 0;
    async function txn(send: () => Promise<{ succeeded: boolean }>) {
      const result = await send();
      if (!result.succeeded) refused += 1;
      return result;
    }
    await Promise.all([jobs.add(1), jobs.add(2)]);
    const finish = gate();
    const { runs, started } = work(through({ watch, txn }), () => finish.opened);
    onTestFinished(heard.open);
    await started();
    await jobs.pause();
    expect(await store.getMany(new QueueKeys('q').shards.map(({ paused }) => paused))).not.toContain(undefined);
    finish.open();
    await expect.poll(() => refused + runs.length).toBe(2);
    expect([runs.length, (await jobs.status()).paused]).toEqual([1, true]);
    heard.open();
    await jobs.resume();
    await drained();
    expect(await keysLeft()).toEqual([]);
  });
});

describe('the status', () => {
  it('has the wait of the oldest due job, also as metrics, and each worker is listed once', async () => {
    expect(await jobs.status()).toEqual({ name: 'q', counts: none, oldestWaitMs: undefined, paused: false });
    await Promise.all(range(20).map((n) => jobs.add(n, { delay: new Date(Date.now() - 3_600_000 * n) })));
    expect(Math.floor((await jobs.status()).oldestWaitMs! / 3_600_000)).toBe(19);
    expect(await jobs.metrics()).toMatch(/^flotilla_queue_oldest_wait_seconds\{queue="q"\} 68\d{3}\b/m);
    const text = await queueMetrics([jobs, queue(store, 'other')]);
    expect(text).toContain('flotilla_queue_jobs{queue="q",state="waiting"} 20\n');
    expect([text.match(/# TYPE/g)!.length, text.match(/"other"/g)!.length]).toEqual([3, 6]);
    await work(jobs, forever, { concurrency: 20 }).started(20);
    expect(await jobs.workers()).toMatchObject([{ pid: process.pid, concurrency: 20 }]);
  });
});

describe('findQueues', () => {
  it('finds queues in namespaces too, and skips large folders unless it is told not to', async () => {
    await jobs.add(1);
    await queue(store.namespace('shop:'), 'mail.eu').pause();
    await queue(store.namespace('data/z/'), 'hidden').add(1);
    await store.set('other/jobs/{q.0}/x', '');
    for (const part of 'ab')
      await store.batch(range(600).map((n) => ({ op: 'put', key: `data/${part}${n}`, value: '' })));
    const queues = [
      { namespace: '', name: 'q' },
      { namespace: 'shop:', name: 'mail.eu' },
    ];
    expect(await findQueues(portOf(store))).toEqual({ queues, skipped: ['data/'] });
    const everywhere = await findQueues(portOf(store), { everywhere: true });
    expect(everywhere).toEqual({ queues: [{ namespace: 'data/z/', name: 'hidden' }, ...queues], skipped: [] });
    expect((await findQueues(portOf(store), { prefix: 'q/' })).queues).toEqual([queues[0]]);
  });
});
