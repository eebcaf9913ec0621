/** What a worker tells the application about the end of a job. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FlotillaError, type Lease, type Store, type Transaction } from '../../../src/client/connect.ts';
import { queue, type FailedJob, type Job, type WorkOptions } from '../../../src/libraries/queue/queue.ts';
import { workerLimits } from '../../../src/libraries/queue/worker/limits.ts';
import { reporter } from '../../../src/libraries/queue/worker/reporter.ts';
import { open } from '../../../src/embedded/open.ts';
import { all, gate, intercepted, type Interceptors } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';

const fail = () => Promise.reject(new Error('no'));
const forever = () => gate().opened;
const failed = (code: FlotillaError['code']) =>
  new FlotillaError({ code, detail: code, outcome: 'unknown', retryable: false });
const through = (interceptors: Interceptors = {}) =>
  queue<number>(intercepted(store, interceptors), 'q', { attempts: 1, keepFor: '1h' });

let root: Store;
let store: Store;
beforeAll(async () => void (root = await open()));
afterAll(() => root.close());
beforeEach(async () => {
  store = root.namespace(`${randomUUID()}/`);
  await through().add(1, { id: 'x' });
  const defaults = { ...workerLimits };
  return () => Object.assign(workerLimits, defaults);
});

/** Intercepts the first request that ends a claim. */
function firstEnding(intercept: (send: () => unknown) => unknown): Interceptors {
  let endings = 0;
  return {
    txn: (send, { compare }: Transaction) => (compare!.length === 1 && (endings += 1) === 1 ? intercept(send) : send()),
  };
}

function workThrough(interceptors: Interceptors, handler: (job: Job<number>) => unknown, options?: WorkOptions) {
  const failures: FailedJob[] = [];
  const onError: WorkOptions['onError'] = (_, job) => job && failures.push(job);
  return { ...work(through(interceptors), handler, { onError, ...options }), failures };
}

function spyOnWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  return warn.mock;
}

describe('a failure', () => {
  it('is not reported if the timeout passes while a commit that succeeds is in flight', async () => {
    const refused = gate();
    const interceptors = {
      ...firstEnding((send) => Promise.resolve(send()).finally(refused.open)),
      async transaction(send: () => unknown) {
        await send();
        // Reading the signal checks the attempt's clock.
        const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 601_000);
        const { aborted } = runs[0]!.signal;
        clock.mockRestore();
        expect(aborted).toBe(true);
        await refused.opened;
      },
    };
    const options = { timeout: '10m', ttl: '1h' };
    const { runs, failures, worker } = workThrough(interceptors, ({ commit }) => commit(() => 7), options);
    await refused.opened;
    await worker.stop();
    expect(runs[0]!.signal.reason).toMatchObject({ code: 'deadline_exceeded' });
    expect([failures, await through().result('x')]).toEqual([[], 7]);
  });

  it('is not called a dead letter if the commit was applied and its response lost', async () => {
    const transaction = (send: () => Promise<unknown>) => send().then(() => Promise.reject(failed('outcome_unknown')));
    const { failures } = workThrough({ transaction }, ({ commit }) => commit(() => 7));
    await expect.poll(() => failures.length).toBe(1);
    expect([failures, await through().result('x')]).toMatchObject([[{ dead: false }], 7]);
  });

  it('is not called a dead letter if the handler throws after its commit', async () => {
    const { failures } = workThrough({}, ({ commit }) => commit(() => 7).then(fail));
    await expect.poll(() => failures).toMatchObject([{ dead: false }]);
    expect(await through().result('x')).toBe(7);
  });

  it('is not called a dead letter if the job is cancelled first', async () => {
    const cancelling = firstEnding((send) => through().cancel('x').then(send));
    const { failures } = workThrough(cancelling, fail);
    await expect.poll(() => failures.length).toBe(1);
    expect(failures).toMatchObject([{ dead: false }]);
  });

  it.each([
    ['an error', 'request'],
    ['an error', 'response'],
    ['a crash', 'request'],
    ['a crash', 'response'],
  ])('by %s is reported once, after it is stored, if a %s is lost', async (cause, lost) => {
    let reportedEarly = 0;
    const losing = firstEnding(async (send) => {
      reportedEarly = failures.length;
      if (lost === 'response') await send();
      throw failed('outcome_unknown');
    });
    const { failures, started, worker } = workThrough(losing, cause === 'a crash' ? forever : fail);
    await started();
    if (cause === 'a crash') {
      const [claim] = await all(store.scan('q/active/'));
      await store.leases.revoke(claim!.json<{ worker: string }>().worker);
    }
    await expect.poll(async () => (await store.count('q/dead/')) === 1 && failures.length > 0).toBe(true);
    await worker.stop({ timeoutMs: 0 });
    expect([reportedEarly, failures]).toMatchObject([0, [{ id: 'x', dead: true }]]);
  });

  it('of a job does not hide the warning that its worker cannot go on', () => {
    const warnings = spyOnWarnings();
    const report = reporter('q', undefined);
    for (const id of ['a', 'b']) report(new Error('no'), { id, attempt: 1 });
    for (const code of ['unreachable', 'unreachable', 'wrong_cluster'] as const) report(failed(code));
    expect(warnings.calls.map(([text]) => String(text).split(': ')[1])).toEqual(['no', 'unreachable', 'wrong_cluster']);
  });
});

describe('a result that cannot be kept', () => {
  it('is not reported for a job that did not complete', async () => {
    const cancelling = firstEnding((send) => through().cancel('x').then(send));
    const { errors, started, worker } = work(through(cancelling), () => 1n);
    await started();
    await worker.stop();
    expect(errors).toEqual([]);
  });

  it('is reported once, however often the function of commit runs', async () => {
    spyOnWarnings();
    const { errors, started, worker } = work(through(), ({ commit }) =>
      commit(async (tx) => {
        if (!(await tx.has('k'))) await store.outsideTransaction(() => store.set('k', ''));
        return 1n;
      }),
    );
    await started();
    await worker.stop();
    expect(errors).toMatchObject([{ code: 'invalid_value' }]);
  });
});

describe('the result of a handler that commits', () => {
  const committed = () => expect.poll(() => store.count('q/jobs/')).toBe(0);
  const completed = () => all(through().list({ state: 'completed' }));

  it.each([
    [undefined, 42, 42],
    [1, 2, 2],
    [42, undefined, 42],
    [1, null, null],
    [new Set(), 42, 42],
  ])('after commit returned %o and the handler %j is %j', async (first, returned, result) => {
    const warnings = spyOnWarnings();
    const { errors, worker } = work(through(), ({ commit }) => commit(() => first).then(() => returned));
    expect(await through().result('x')).toEqual(result);
    await worker.stop();
    expect([warnings.calls, errors, await completed()]).toMatchObject([[], [], [{ result }]]);
  });

  it('is shown by no call until the handler has returned', async () => {
    const returning = gate();
    work(through(), ({ commit }) => commit(() => 1).then(() => returning.opened.then(() => 42)));
    await committed();
    await expect(through().result('x', { timeoutMs: 0 })).rejects.toMatchObject({ code: 'deadline_exceeded' });
    expect([await through().get('x'), await completed()]).toMatchObject([{ state: 'active' }, []]);
    const get = (send: () => Promise<unknown>, key: string) =>
      key.includes('/workers/') ? send().finally(returning.open) : send();
    expect(await through({ get }).get('x')).toMatchObject({ state: 'completed', result: 42 });
  });

  it('stays that of commit once the lease has ended', async () => {
    const returning = gate();
    const { worker } = work(through(), ({ commit }) => commit(() => 1).then(() => returning.opened.then(() => 42)));
    await committed();
    await store.leases.revoke((await through().workers())[0]!.id);
    expect(await through().result('x')).toBe(1);
    returning.open();
    await worker.stop();
    expect(await through().result('x')).toBe(1);
  });

  it('is not missed by a caller that finds the worker gone', async () => {
    const returning = gate();
    const { worker } = work(through(), ({ commit }) => commit(() => 1).then(() => returning.opened.then(() => 42)));
    await committed();
    async function get(send: () => unknown, key: string) {
      if (!key.includes('/workers/')) return send();
      returning.open();
      await worker.stop();
      return send();
    }
    expect(await through({ get }).result('x')).toBe(42);
  });

  it('is that of commit if its response is lost', async () => {
    let sent = 0;
    const transaction = (send: () => Promise<unknown>) =>
      (sent += 1) === 1 ? send().then(() => Promise.reject(failed('outcome_unknown'))) : send();
    work(through({ transaction }), ({ commit }) => commit(() => 1).then(() => 42));
    expect(await through().result('x')).toBe(1);
  });

  it('does not become that of a later job with the same id', async () => {
    const returning = gate();
    const { worker } = work(through(), ({ commit }) => commit(() => 1).then(() => returning.opened.then(() => 42)));
    await committed();
    await through().add(2, { id: 'x' });
    work(through(), () => 'later');
    expect(await through().result('x')).toBe('later');
    returning.open();
    await worker.stop();
    expect(await through().result('x')).toBe('later');
  });

  it('is kept for keepFor from the return of the handler', async () => {
    const returning = gate();
    const brief = queue(store, 'q', { keepFor: '1m' });
    const minutesLeft = async () =>
      Math.round((Number((await all(store.scan('q/results/')))[0]!.expiresAt) - Date.now()) / 60_000);
    work(brief, ({ commit }) => commit(() => 1).then(() => returning.opened));
    await committed();
    expect(await minutesLeft()).toBe(60);
    returning.open();
    await expect.poll(minutesLeft).toBe(1);
  });

  it('takes no second write if the handler returns the promise of commit', async () => {
    const transaction = vi.fn((send: () => unknown) => send());
    const { worker } = work(through({ transaction }), ({ commit }) => commit(() => 1));
    expect(await through().result('x')).toBe(1);
    await worker.stop();
    expect(transaction).toHaveBeenCalledOnce();
  });
});

it('reports a commit that is called after its handler has returned', async () => {
  const { runs, errors } = work(through());
  await through().result('x');
  void runs[0]!.commit((tx) => tx.set('k', ''));
  const refusal = { code: 'invalid_argument', message: expect.stringContaining('Await') as string };
  await expect.poll(() => errors).toMatchObject([refusal]);
});

it('a replacement waits for the slot of a handler that is slow to stop', async () => {
  const jobs = through();
  const ended: number[] = [];
  const { started, worker } = work(jobs, async ({ data, signal }) => {
    if (data === 1) await once(signal, 'abort').then(() => sleep(3000));
    ended.push(data);
  });
  await started();
  await jobs.add(2, { id: 'x', replace: true });
  await started(2);
  await worker.stop();
  expect(ended).toEqual([1, 2]);
});

describe('a handler that hangs', () => {
  it.each(['cancelled', 'replaced'])('frees its slot when its job is %s', async (how) => {
    workerLimits.cancelledMsMax = 1;
    const { calls } = spyOnWarnings();
    const jobs = through();
    const { started, worker, errors } = work(jobs, ({ data }) => (data === 1 ? forever() : 'done'));
    await started();
    if (how === 'cancelled') await jobs.cancel('x');
    await jobs.add(2, { id: 'x', replace: true });
    const result: string = await jobs.result<string>('x', { timeoutMs: 20_000 });
    await worker.stop();
    expect([result, errors]).toEqual(['done', []]);
    expect(calls).toMatchObject([[expect.stringContaining('job x'), { code: 'FLOTILLA_HANDLER_ABANDONED' }]]);
  });

  it('keeps its slot until its timeout, if it has one', async () => {
    workerLimits.cancelledMsMax = 1;
    const jobs = through();
    const { started, errors } = work(jobs, ({ data }) => data === 1 && forever(), { timeout: '1s' });
    await started();
    await jobs.add(2, { id: 'x', replace: true });
    await started(2);
    await expect.poll(() => errors).toMatchObject([{ code: 'deadline_exceeded' }]);
  });

  it('frees its slot although the lease ends after the cancellation', async () => {
    workerLimits.cancelledMsMax = 1;
    spyOnWarnings();
    let lease: Lease;
    const jobs = through({ lease: async (send: () => Promise<Lease>) => (lease = await send()) });
    const { started, runs } = work(jobs, ({ data }) => data === 1 && forever());
    await started();
    runs[0]!.signal.addEventListener('abort', () => lease.abandon());
    await jobs.add(2, { id: 'x', replace: true });
    await expect.poll(() => runs.length).toBe(2);
  });

  it('learns of a cancellation while its commit is in flight', async () => {
    const sent = gate();
    const transaction = (_: unknown, run: (tx: unknown) => Promise<unknown>) =>
      store
        .transaction((tx) => run(tx).then(fail))
        .catch(sent.open)
        .then(forever);
    const { runs } = work(through({ transaction }), ({ commit }) => commit(() => 1));
    await sent.opened;
    await through().cancel('x');
    await expect.poll(() => runs[0]!.signal.aborted).toBe(true);
  });
});

it.each<[string, (job: Job<number>) => unknown]>([
  ['result.ids (Set)', () => ({ ids: new Set([1]) })],
  ['result (NaN)', () => NaN],
  ['result (Map)', ({ commit }) => commit(() => new Map([[1, 2]]))],
  ['result[0] (NaN)', ({ commit }) => commit(() => [NaN]).then(() => undefined)],
  ['result (Set)', ({ commit }) => commit(() => 1).then(() => new Set())],
])('completes a job although JSON cannot hold %s, and rejects its result', async (part, handler) => {
  const { runs, errors, worker } = work(through(), handler);
  const refusal = { code: 'invalid_value', message: expect.stringContaining(`job.${part}`) as string };
  await expect(through().result('x')).rejects.toMatchObject(refusal);
  await worker.stop();
  expect([runs.length, errors, await through().get('x')]).toMatchObject([1, [refusal], { state: 'completed' }]);
});
