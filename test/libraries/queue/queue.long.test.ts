/** Queues, on an embedded store. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { FlotillaError, type Lease, type Page, type Store, type Transaction } from '../../../src/client/connect.ts';
import { queue, type Job, type Queue, type WorkOptions } from '../../../src/libraries/queue/queue.ts';
import { workerLimits } from '../../../src/libraries/queue/worker/limits.ts';
import { all, gate, intercepted, type Interceptors } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';
import { useLibraryStore } from '../../client/support/store-setup.ts';

const none = { waiting: 0, delayed: 0, active: 0, dead: 0 };
const range = (length: number) => Array.from({ length }, (_, n) => n);
const failed = (code: FlotillaError['code']) =>
  new FlotillaError({ code, detail: code, outcome: 'unknown', retryable: false });
const matching = (pattern: RegExp) => expect.stringMatching(pattern) as string;
const isClaim = ({ compare }: Transaction) => compare?.length === 3;
const drained = () => expect.poll(() => store.count('q/jobs/')).toBe(0);

let root: Store;
let store: Store;
let jobs: Queue<number>;
const setup = useLibraryStore((own) => (root = own));
beforeEach(() => {
  store = root.namespace(`${randomUUID()}/`);
  jobs = through({});
  // On a slow machine, a worker would otherwise take a shard for stuck, or its watch for broken.
  const defaults = { ...workerLimits };
  Object.assign(workerLimits, { stallMs: 600_000, pollMs: 600_000, surveyMsMax: 60_000 });
  return () => Object.assign(workerLimits, defaults);
});

const through = (interceptors: Interceptors, attempts = 10) =>
  queue<number>(intercepted(store, interceptors), 'q', { backoff: 0, attempts });
const addAll = (count: number) => store.transaction((tx) => Promise.all(range(count).map((n) => jobs.in(tx).add(n))));

/** Ends the lease of the worker that runs the only active job, as a crash would. */
async function revokeHolder(): Promise<void> {
  const [claim] = await all(store.scan('q/active/'));
  await store.leases.revoke(claim!.json<{ worker: string }>().worker);
}

describe('jobs', () => {
  it('run oldest first with one worker, and leave no key behind', async () => {
    await addAll(40);
    expect(await jobs.counts()).toEqual({ ...none, waiting: 40 });
    const { runs, errors, worker } = work(jobs);
    await drained();
    await worker.stop();
    expect([runs.map(({ data }) => data), errors]).toEqual([range(40), []]);
    await expect.poll(() => store.count()).toBe(0);
  });

  it('have the keys that the guide describes, and can be added without the library', async () => {
    await jobs.add(7, { id: 'a/{b}', delay: new Date(1_900_000_000_000) });
    expect((await all(store.scan())).map(({ key, text }) => `${String(key)} ${text()}`)).toEqual([
      'q/due/{q.0}/a%2F%7Bb%7D 1900000000000',
      'q/jobs/{q.0}/a%2F%7Bb%7D 7',
      'q/waiting/{q.0}/0001900000000000/a%2F%7Bb%7D {}',
    ]);
    expect((await store.get('q/due/{q.0}/a%2F%7Bb%7D'))!.expiresAt).toBeInstanceOf(Date);
    await store.set('q/waiting/{q.c}/malformed', '');
    await store.set('q/jobs/{q.c}/a', '8');
    await store.set('q/waiting/{q.c}/0000000000000000/a', '{"chain":1}');
    const { runs, started } = work(jobs);
    await started();
    expect(runs).toMatchObject([{ id: 'a', data: 8, attempt: 1 }]);
    await expect.poll(() => store.has('q/jobs/{q.c}/a')).toBe(false);
  });

  it('wait for their delay', async () => {
    await jobs.add(1, { delay: '1000h' });
    const dueAtMs = Date.now() + 300;
    await jobs.add(2, { delay: 0.3 });
    let startedAtMs = 0;
    const { runs, started } = work(jobs, () => (startedAtMs = Date.now()));
    await started();
    await expect.poll(() => jobs.counts()).toEqual({ ...none, delayed: 1 });
    expect([runs.length, startedAtMs >= dueAtMs]).toEqual([1, true]);
  });

  it('are added once per id until they are complete', async () => {
    const adds = await Promise.all(range(5).map((n) => jobs.add(n, { id: 'x' })));
    const inTx = await store.transaction((tx) => Promise.all(['x', 'y', 'y'].map((id) => jobs.in(tx).add(9, { id }))));
    expect([adds.filter(({ added }) => added).length, inTx.map(({ added }) => added)]).toEqual([
      1,
      [false, true, false],
    ]);
    const { runs } = work(jobs);
    await drained();
    expect([runs.length, await jobs.add(1, { id: 'x' })]).toEqual([2, { id: 'x', added: true }]);
  });

  it('are not added by a transaction that fails', async () => {
    const run = store.transaction((tx) =>
      jobs
        .in(tx)
        .add(1)
        .then(() => Promise.reject(new Error('no'))),
    );
    await expect(run).rejects.toThrow('no');
    expect(await store.count()).toBe(0);
  });

  it('are checked by the schema, or without one for what JSON would lose', async () => {
    const at = new Date();
    await expect(queue(store, 'q').add({ at })).rejects.toThrow('Field at: It would not read back');
    const typed = queue(store, 'q', { schema: z.object({ at: z.date() }), attempts: 1 });
    await expect(typed.add({ at: 1 } as never)).rejects.toMatchObject({ code: 'invalid_value' });
    await typed.add({ at });
    await jobs.add(1, { id: 'old' });
    const { runs } = work(typed);
    await expect.poll(() => typed.counts()).toEqual({ ...none, dead: 1 });
    expect(runs.map(({ data }) => data)).toEqual([{ at }]);
    expect(await all(typed.deadLetters())).toMatchObject([
      { id: 'old', data: undefined, error: matching(/stored at/) },
    ]);
  });

  it('refuse bad arguments', async () => {
    const calls: [string, () => unknown][] = [
      ['delay must be', () => jobs.add(1, { delay: Number.NaN })],
      ['delay must be', () => jobs.add(1, { delay: new Date(Number.NaN) })],
      ['Use any of: id', () => jobs.add(1, { jobId: 'a' } as object)],
      ['An id must be', () => jobs.add(1, { id: '' })],
      ['concurrency must be', () => jobs.work(() => 1, { concurrency: 0 })],
      ['ttl must be', () => jobs.work(() => 1, { ttl: '10ms' })],
      ['Pass a function', () => jobs.work({} as never)],
      ['backoff must be', () => queue(store, 'q', { backoff: { type: 'fixed' } as never })],
      ["queue's name", () => queue(store, '{q}')],
    ];
    for (const [message, call] of calls) await expect(Promise.resolve().then(call), message).rejects.toThrow(message);
  });
});

describe('a job that fails', () => {
  it('is retried, becomes a dead letter, and can then be retried or discarded', async () => {
    const backoff = vi.fn(() => 0);
    const limited = queue<number>(store, 'q', { attempts: 3, backoff });
    await limited.add(7, { id: 'x' });
    const error = new Error('refused');
    const { runs, errors } = work(limited, () => Promise.reject(error));
    await expect.poll(() => limited.counts()).toEqual({ ...none, dead: 1 });
    expect([errors.length, backoff.mock.calls]).toEqual([
      3,
      [
        [1, error],
        [2, error],
      ],
    ]);
    const errorDetails = { name: 'Error', message: 'refused', stack: error.stack!.slice(0, 2000) };
    const letter = {
      id: 'x',
      data: 7,
      attempts: 3,
      error: 'refused',
      errorDetails,
      failedAt: expect.any(Date) as Date,
    };
    expect(await all(limited.deadLetters())).toEqual([letter]);
    expect([await limited.retry('x'), await limited.retry('y')]).toEqual([true, false]);
    await expect.poll(() => runs.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 1, 2, 3]);
    await expect.poll(() => limited.discard('x')).toBe(true);
    expect([await limited.discard('x'), await store.count('q/jobs/')]).toEqual([false, 0]);
  });

  it('keeps the name, code, stack and causes of its error', async () => {
    const refused = (address: string) => Object.assign(new Error(`refused ${address}`), { code: 'ECONNREFUSED' });
    const error = new TypeError('fetch failed', { cause: new AggregateError([refused('::1'), refused('127.0.0.1')]) });
    await jobs.add(1);
    work(through({}, 1), () => Promise.reject(error));
    const member = { code: 'ECONNREFUSED', stack: matching(/queue\.long\.test/) };
    await expect.poll(async () => (await jobs.counts()).dead).toBe(1);
    expect(await all(jobs.deadLetters())).toMatchObject([
      {
        error: 'fetch failed: AggregateError: refused ::1; refused 127.0.0.1',
        errorDetails: { name: 'TypeError', cause: { name: 'AggregateError', errors: [member, member] } },
      },
    ]);
  });

  it('becomes a small dead letter, whatever it throws', async () => {
    const fail = (): never => {
      throw new Error('unreadable');
    };
    const loop = Object.assign(new Error('x'.repeat(2_000_000)), { errors: [] as unknown[] });
    loop.cause = loop;
    loop.errors = range(1000).map(() => loop);
    const revoked = Proxy.revocable({}, {});
    revoked.revoke();
    const thrown = [Object.defineProperty(new Error(), 'message', { get: fail }), loop, revoked.proxy, null, Symbol()];
    await addAll(thrown.length);
    work(through({}, 1), ({ data }) => {
      // oxlint-disable-next-line typescript/only-throw-error -- a handler may throw anything
      throw thrown[data];
    });
    await expect.poll(async () => (await jobs.counts()).dead).toBe(thrown.length);
    for (const { value } of await all(store.scan('q/dead/'))) expect(value.length).toBeLessThan(25_000);
  });

  it('reaches onError with its job, also after a crash', async () => {
    await jobs.add(7, { id: 'x' });
    const failures: unknown[] = [];
    const onError: WorkOptions['onError'] = (error, job) => job && failures.push([(error as Error).message, job]);
    const handler = ({ attempt }: Job<number>) => (attempt === 1 ? Promise.reject(new Error('no')) : gate().opened);
    await work(through({}, 2), handler, { onError }).started(2);
    await revokeHolder();
    await expect.poll(async () => (await jobs.counts()).dead).toBe(1);
    await expect
      .poll(() => failures)
      .toEqual([
        ['no', { id: 'x', data: 7, attempt: 1, dead: false }],
        [matching(/crashed/), { id: 'x', data: 7, attempt: 2, dead: true }],
      ]);
  });

  it('waits for its backoff, or dies at once if that is null', async () => {
    const picky = queue<number>(store, 'q', { backoff: (_, error) => (error === 0 ? null : '1h') });
    await addAll(2);
    // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- a handler may throw anything
    work(picky, ({ data }) => Promise.reject(data));
    await expect.poll(() => picky.counts()).toEqual({ ...none, delayed: 1, dead: 1 });
  });

  it('is retried even if backoff and onError throw, which causes one warning', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const fail = (): never => {
      throw new Error('faulty');
    };
    await jobs.add(1);
    const faulty = queue<number>(store, 'q', { backoff: fail });
    work(faulty, ({ attempt }) => attempt > 1 || fail(), { onError: fail });
    await drained();
    expect(warn.mock.calls).toMatchObject([[matching(/faulty/), { code: 'FLOTILLA_QUEUE_ERROR' }]]);
  });
});

describe('a claim', () => {
  it('counts its attempt, so a job whose worker always disappears becomes a dead letter', async () => {
    await jobs.add(1);
    const { runs, started } = work(through({}, 2), () => gate().opened, { concurrency: 3 });
    for (const attempt of [1, 2]) {
      await started(attempt);
      await revokeHolder();
    }
    await expect.poll(() => all(jobs.deadLetters())).toMatchObject([{ attempts: 2, error: matching(/crashed/) }]);
    expect(runs.map(({ signal }) => (signal.reason as FlotillaError).code)).toEqual(['claim_lost', 'claim_lost']);
  });

  it.each(['commits', 'returns', 'throws'])('that has passed on is left alone when its old handler %s', async (how) => {
    await jobs.add(1);
    const [paused, successor] = [gate(), gate()];
    const { runs, errors, started, worker } = work(
      jobs,
      async ({ id, attempt, commit }) => {
        if (id === 'next') return successor.opened;
        await (attempt === 1 ? paused : successor).opened;
        if (attempt > 1 || how === 'commits') await commit((tx) => tx.increment('done', attempt));
        else if (how === 'throws') throw new Error('late');
      },
      { concurrency: 2 },
    );
    await started();
    await revokeHolder();
    await started(2);
    // The next job starts only when the old handler's slot is free.
    await jobs.add(2, { id: 'next' });
    paused.open();
    await started(3);
    expect([runs[2]!.id, await jobs.counts(), await store.has('done')]).toEqual([
      'next',
      { ...none, active: 2 },
      false,
    ]);
    if (how === 'commits') expect(errors).toContainEqual(expect.objectContaining({ code: 'claim_lost' }));
    successor.open();
    await worker.stop();
    expect(await store.getJson('done')).toBe(2);
  });

  it.each([{}, { key: 'k' }])('that has passed on is not made a dead letter by its old handler: %j', async (line) => {
    const late = new Error('late');
    const own = queue<number>(store, 'q', { backoff: (_, cause) => (cause === late ? null : 0) });
    await own.add(1, line);
    const [paused, successor] = [gate(), gate()];
    const { runs, started } = work(
      own,
      ({ id, attempt }) =>
        id === 'other' || attempt > 1 ? successor.opened : paused.opened.then(() => Promise.reject(late)),
      { concurrency: 2 },
    );
    await started();
    await revokeHolder();
    await started(2);
    await own.add(2, { id: 'other' });
    const lines = async () => (await all(store.scan('q/lines/'))).map(({ etag }) => etag);
    const before = await lines();
    paused.open();
    await started(3);
    expect([runs[2]!.id, await own.counts(), await lines()]).toEqual(['other', { ...none, active: 2 }, before]);
    successor.open();
  });

  it('is refused once the lease of its worker has ended, so that no recovery can miss it', async () => {
    await jobs.add(1);
    let lease: Lease | undefined;
    const results: boolean[] = [];
    const late = through({
      lease: async (send: () => Promise<Lease>) => (lease = await send()),
      async txn(send: () => Promise<{ succeeded: boolean }>, transaction: Transaction) {
        if (!isClaim(transaction) || results.length > 0) return send();
        await store.leases.revoke(lease!.id);
        await expect.poll(() => store.has(transaction.compare![1]!.key)).toBe(false);
        const result = await send();
        results.push(result.succeeded);
        return result;
      },
    });
    const { runs } = work(late);
    await drained();
    expect([results, runs.map(({ attempt }) => attempt)]).toEqual([[false], [1]]);
  });

  it('and a completion whose responses are lost take effect once', async () => {
    await jobs.add(1);
    const seen = new Set<string>();
    async function txn(send: () => unknown, transaction: Transaction) {
      const result = await send();
      if (seen.size === seen.add(JSON.stringify(transaction)).size) return result;
      throw failed('outcome_unknown');
    }
    const { runs, errors, worker } = work(through({ txn }));
    await drained();
    await expect.poll(() => errors.length).toBe(2);
    await worker.stop();
    expect(runs.map(({ attempt }) => attempt)).toEqual([1]);
  });

  it.each([1, 2])('that never started uses none of %i attempts, even if another worker recovers it', async (most) => {
    await jobs.add(1);
    const late = gate();
    const options = { attempts: most, backoff: '1h' };
    const get = (send: () => unknown) => late.opened.then(send);
    const { runs } = work(queue<number>(intercepted(store, { get }), 'q', options));
    onTestFinished(late.open);
    await expect.poll(async () => (await jobs.counts()).active).toBe(1);
    const [claim] = await all(store.scan('q/active/'));
    await revokeHolder();
    const other = work(queue<number>(store, 'q', options));
    await expect.poll(() => store.has(claim!.key)).toBe(false);
    await other.worker.stop();
    late.open();
    await expect.poll(() => store.count('q/jobs/')).toBe(0);
    expect(runs).toMatchObject([{ attempt: 1 }]);
  });

  it.each([
    ['another suspect', { attempts: 2, crashes: 2 }],
    ['a job that has crashed once', { attempts: 1, crashes: 1 }],
  ])('of a suspect keeps %s of another queue waiting', async (_, state) => {
    const others = queue<number>(store, 'others');
    await Promise.all([jobs.add(1), others.add(1)]);
    await store.setJson((await all(store.scan('q/waiting/')))[0]!.key, { attempts: 9, crashes: 1 });
    await store.setJson((await all(store.scan('others/waiting/')))[0]!.key, state);
    const finish = gate();
    await work(jobs, () => finish.opened).started();
    await others.add(2);
    const { runs, started } = work(others);
    await started();
    expect(runs.map(({ data }) => data)).toEqual([2]);
    finish.open();
    await started(2);
  });

  it('is not taken away by a worker whose clock is ahead', async () => {
    await jobs.add(1);
    const first = work(jobs, () => gate().opened);
    await first.started();
    const now = Date.now.bind(Date);
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 86_400_000);
    onTestFinished(() => clock.mockRestore());
    await addAll(40);
    const second = work(jobs);
    await expect.poll(() => store.count('q/jobs/')).toBe(1);
    expect([second.runs.length, first.runs[0]!.signal.aborted]).toEqual([40, false]);
  });

  it('of a job that has crashed twice runs apart from others of its kind', async () => {
    const ids = ['a', 'b', 'c'];
    for (const id of ids) await jobs.add(1, { id });
    for (const { key } of await all(store.scan('q/waiting/'))) await store.setJson(key, { attempts: 2, crashes: 2 });
    await jobs.add(2, { id: 'healthy' });
    const finish = gate();
    const { runs, started } = work(jobs, () => finish.opened, { concurrency: 4 });
    await started(2);
    expect([runs.map(({ id }) => id).toSorted(), (await jobs.counts()).waiting]).toEqual([['a', 'healthy'], 2]);
    finish.open();
    await drained();
  });
});

describe('commit', () => {
  it('applies its writes together with the completion, once', async () => {
    await jobs.add(1);
    const { runs, errors, worker } = work(jobs, async ({ commit }) => {
      await commit((tx) => tx.increment('done'));
      await commit((tx) => tx.increment('done'));
    });
    await drained();
    await worker.stop();
    expect([runs.length, await store.getJson('done'), await jobs.counts()]).toEqual([1, 1, none]);
    expect(errors).toMatchObject([{ message: matching(/already complete/) }]);
  });

  it.each(['before', 'after'])('happens once if it fails %s it applies, and the handler ignores that', async (when) => {
    await jobs.add(1);
    let commits = 0;
    async function transaction(send: () => unknown) {
      if ((commits += 1) > 1) return send();
      if (when === 'after') await send();
      throw failed('outcome_unknown');
    }
    const { runs, worker } = work(through({ transaction }), ({ commit }) => void commit((tx) => tx.increment('done')));
    await drained();
    await worker.stop();
    const expected = [when === 'before' ? 2 : 1, 1, none];
    expect([runs.length, await store.getJson('done'), await jobs.counts()]).toEqual(expected);
  });
});

describe('a worker', () => {
  it('runs as many jobs at once as its concurrency, and claims no more', async () => {
    await addAll(10);
    const { started } = work(jobs, () => gate().opened, { concurrency: 4 });
    await started(4);
    expect(await jobs.counts()).toEqual({ ...none, active: 4, waiting: 6 });
  });

  it('hears of a job that is added between a scan and its result, and then sleeps on one watch', async () => {
    const calls: string[] = [];
    const heard = gate();
    let adding: Promise<unknown> | undefined;
    let isWatching = false;
    const own = through({
      async *watch(send: () => AsyncIterable<{ keyText?: string }>) {
        calls.push('watch');
        for await (const event of send()) {
          isWatching = true;
          yield event;
          if (event.keyText?.includes('waiting')) heard.open();
        }
      },
      async page(send: () => unknown, { prefix }: { prefix: string }) {
        const afterWatch = isWatching;
        const page = await send();
        if (afterWatch && prefix === 'q/w') await (adding ??= jobs.add(1, { id: 'a' }).then(() => heard.opened));
        return page;
      },
    });
    await work(own).started();
    expect(calls).toEqual(['watch']);
  });

  it.each(['starts late', 'expires'])('finds a job that is added while its watch %s', async (how) => {
    if (how === 'starts late') workerLimits.pollMs = 500;
    let watches = 0;
    const own = through({
      async *watch(send: () => AsyncIterable<unknown>) {
        if ((watches += 1) === 1) {
          if (how === 'expires') yield { type: 'bookmark' };
          // Every shard has been scanned by then, so only a scan after the start of the watch can find the job.
          await expect.poll(() => scans).toBeGreaterThanOrEqual(2);
          await jobs.add(1);
          if (how === 'expires') throw failed('cursor_expired');
        }
        yield* send();
      },
      page: (send: () => Promise<unknown>) => send().finally(() => (scans += 1)),
    });
    let scans = 0;
    const { errors, started } = work(own);
    await started();
    expect(errors).toEqual([]);
  });

  it('reads each waiting key of a long queue about once', async () => {
    // Ids of one shard, more than a worker keeps in view.
    const keys = range(700).map((n) => [`q/jobs/{q.0}/${n}`, `q/waiting/{q.0}/${String(n).padStart(16, '0')}/${n}`]);
    const put = (some: string[][]) => store.batch(some.flat().map((key) => ({ op: 'put', key, value: '0' })));
    await put(keys.slice(0, 350));
    let read = 0;
    const page = (send: () => Promise<Page>) => send().then((result) => ((read += result.entries.length), result));
    const finish = gate();
    const { runs, started } = work(through({ page }), () => finish.opened, { concurrency: 340 });
    await started(340);
    await put(keys.slice(350));
    finish.open();
    await drained();
    expect([runs.length, new Set(runs.map(({ id }) => id)).size]).toEqual([700, 700]);
    expect(read).toBeLessThan(1000);
  });

  it('shares the jobs with others, and each runs once', async () => {
    await addAll(200);
    const everyoneWorks = gate();
    const workers = range(4).map(() => work(jobs, () => everyoneWorks.opened, { concurrency: 4 }));
    await Promise.all(workers.map(({ started }) => started(4)));
    everyoneWorks.open();
    await drained();
    expect(workers.flatMap(({ runs }) => runs.map(({ data }) => data)).toSorted((a, b) => a - b)).toEqual(range(200));
  });

  it('claims several jobs at once, and after lost races others of the oldest', async () => {
    await addAll(200);
    const allSent = gate();
    let claims = 0;
    async function txn(send: () => unknown, transaction: Transaction) {
      if (!isClaim(transaction) || (claims += 1) > 10) return send();
      if (claims === 10) allSent.open();
      return allSent.opened.then(() => ({ succeeded: false }));
    }
    const { runs, started } = work(through({ txn }), () => gate().opened, { concurrency: 10 });
    await started(10);
    // Jobs 0 to 9 were lost, and widened the window to 51 jobs.
    const newest = Math.max(...runs.map(({ data }) => data));
    expect([newest > 19, newest < 71]).toEqual([true, true]);
  });

  it('takes one of the next few jobs after one lost race', async () => {
    await addAll(400);
    let claims = 0;
    const txn = (send: () => unknown, transaction: Transaction) =>
      isClaim(transaction) && (claims += 1) === 1 ? Promise.resolve({ succeeded: false }) : send();
    const { runs, started } = work(through({ txn }));
    await started(5);
    expect(Math.max(...runs.slice(0, 5).map(({ data }) => data))).toBeLessThan(12);
  });

  it('lets the event loop turn between handlers that compute', async () => {
    await addAll(6);
    let turns = 0;
    const timer = setInterval(() => (turns += 1), 1);
    onTestFinished(() => clearInterval(timer));
    const [allRead, turnsSeen] = [gate(), new Set<number>()];
    let reads = 0;
    async function get(send: () => unknown) {
      const entry = await send();
      if ((reads += 1) === 6) allRead.open();
      return allRead.opened.then(() => entry);
    }
    const compute = () => {
      turnsSeen.add(turns);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
    };
    work(through({ get }), compute, { concurrency: 6 });
    await drained();
    expect(turnsSeen.size).toBe(6);
  });

  it('claims no further job while the store is frozen', async () => {
    workerLimits.stallMs = 20;
    await addAll(40);
    const thaw = gate();
    const sent = { claims: 0, probes: 0 };
    const frozen = through({
      txn: (send: () => unknown) => ((sent.claims += 1), thaw.opened.then(send)),
      get: (send: () => unknown, key: string) => ((sent.probes += Number(key.endsWith('/'))), thaw.opened.then(send)),
    });
    work(frozen);
    onTestFinished(thaw.open);
    await expect.poll(() => sent.claims > 1 || (sent.claims === 1 && sent.probes === 15)).toBe(true);
    expect(sent.claims).toBe(1);
  });

  it('passes over a slow shard, puts back the job that it cannot start, and returns to the shard', async () => {
    workerLimits.stallMs = 300;
    await jobs.add(1, { id: 'a', delay: new Date(1) });
    await jobs.add(2, { id: 'b' });
    const [slow, finish] = [gate(), gate()];
    const txn = (send: () => unknown, { compare }: Transaction) =>
      String(compare![0]!.key).includes('{q.c}') ? slow.opened.then(send) : send();
    const waitingA = async () => (await all(store.scan('q/waiting/{q.c}/')))[0]?.etag;
    const before = await waitingA();
    const { runs, started } = work(through({ txn }, 1), () => finish.opened);
    await started();
    slow.open();
    await expect.poll(async () => [undefined, before].includes(await waitingA())).toBe(false);
    finish.open();
    await drained();
    expect(runs.map(({ id, attempt }) => `${id} ${attempt}`)).toEqual(['b 1', 'a 1']);
  });

  it('starts with a few requests, and only so many workers of a store start at once', async () => {
    workerLimits.startMsMax = 600_000;
    const [calls, mayStart] = [[] as string[], gate()];
    const counted = (name: string) => (send: () => unknown) => (calls.push(name), send());
    const lease = (send: () => unknown) => (calls.push('lease'), mayStart.opened.then(send));
    const interceptors = { lease, page: counted('read'), scan: counted('read') };
    const queues = range(20).map((n) => queue<number>(intercepted(store.namespace(`${n}/`), interceptors), 'q'));
    const workers = queues.map((own) => work(own));
    await store.count();
    const starting = calls.length;
    mayStart.open();
    await Promise.all(queues.map((own) => own.add(1)));
    await Promise.all(workers.map(({ started }) => started()));
    expect([starting, calls.filter((call) => call === 'read').length]).toEqual([16, 2 * 20]);
    // The first shard, and that of the job.
    expect(await store.count('0/q/workers/')).toBeLessThanOrEqual(2);
  });

  it('polls with a few requests while its watch is slow to start, and each shard only after those fail', async () => {
    workerLimits.pollMs = 20;
    async function* watch(_: unknown, __: string, { signal }: { signal: AbortSignal }) {
      yield* await once(signal, 'abort').then(() => []);
    }
    const prefixes: string[] = [];
    function page(send: () => unknown, { prefix }: { prefix: string }) {
      prefixes.push(prefix);
      return prefixes.length > 4 && !prefix.includes('{') ? Promise.reject(failed('no_leader')) : send();
    }
    // A shard that is still checking the worker's key at the next poll reads by itself, so that check takes no time.
    const getMany = (_: unknown, keys: string[]) => Promise.resolve(keys.map((key) => ({ key })));
    work(through({ watch, page, getMany }));
    await expect.poll(() => prefixes.length).toBeGreaterThan(40);
    expect(prefixes.findLastIndex((prefix) => !prefix.includes('{'))).toBe(5);
  });

  it('runs where the host name is not available, as under Deno', async () => {
    const hostname = vi.spyOn(os, 'hostname').mockImplementation(() => {
      throw new Error('Requires sys access');
    });
    syncBuiltinESMExports();
    onTestFinished(() => (hostname.mockRestore(), syncBuiltinESMExports()));
    await jobs.add(1);
    const { errors, runs } = work(jobs);
    await expect.poll(() => errors.length + runs.length).toBeGreaterThan(0);
    expect([errors, (await all(store.scan('q/workers/')))[0]?.json()]).toMatchObject([[], { host: 'unknown' }]);
  });

  it('claims the next job with the completion of the last, and starts it only once that is acknowledged', async () => {
    await addAll(3);
    const acknowledged = gate();
    const answered: string[] = [];
    async function txn(send: () => unknown, transaction: Transaction) {
      if (!isClaim(transaction)) return acknowledged.opened.then(send);
      const result = await send();
      answered.push('claim');
      return result;
    }
    const get = (send: () => Promise<unknown>) => send().finally(() => answered.push('read'));
    const { runs } = work(through({ txn, get }));
    onTestFinished(acknowledged.open);
    await expect.poll(() => answered.length).toBeGreaterThanOrEqual(4);
    expect([await jobs.counts(), runs.length]).toEqual([{ ...none, active: 2, waiting: 1 }, 1]);
    acknowledged.open();
    await drained();
  });

  it('stops after its running jobs, and takes no more', async () => {
    await addAll(3);
    const finish = gate();
    const { runs, worker, started } = work(jobs, () => finish.opened);
    await started();
    const stopping = worker.stop().then(() => jobs.counts());
    expect(await jobs.counts()).toEqual({ ...none, active: 1, waiting: 2 });
    finish.open();
    expect([await stopping, runs.length, runs[0]!.signal.aborted]).toEqual([{ ...none, waiting: 2 }, 1, false]);
  });

  it('aborts its jobs after the timeout of stop, and puts them back with their attempts', async () => {
    await jobs.add(1);
    const { runs, worker, started } = work(through({}, 1), () => gate().opened);
    await started();
    await worker.stop({ timeoutMs: 1 });
    expect([runs[0]!.signal.aborted, await jobs.counts()]).toEqual([true, { ...none, waiting: 1 }]);
    const next = work(jobs);
    await drained();
    expect(next.runs).toMatchObject([{ attempt: 1 }]);
  });

  it('can be stopped at once, and ends quietly with its store', async () => {
    await jobs.work(() => undefined).stop();
    const own = setup.storeToClose();
    const closing = queue<number>(own, randomUUID());
    await closing.add(1);
    const { errors, worker, started } = work(closing, ({ signal }) => once(signal, 'abort'));
    await started();
    await own.close();
    await worker.stop();
    expect(errors).toEqual([]);
  });
});
