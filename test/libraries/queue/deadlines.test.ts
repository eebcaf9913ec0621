/** The timeout and the signal of a queue's call cover all of it, and its error says truthfully what has changed. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect, FlotillaError, type CallOptions, type Store } from '../../../src/client/connect.ts';
import { queue, type Queue } from '../../../src/libraries/queue/queue.ts';
import { open } from '../../../src/embedded/open.ts';
import { all, gate, intercepted, type Interceptors } from '../../client/support/intercepted.ts';
import { work } from './queue-workers.ts';
import { refusal, startStub } from '../../client/support/stub-node.ts';

const range = (length: number) => Array.from({ length }, (_, n) => n);
const through = (interceptors: Interceptors = {}) => queue<number>(intercepted(store, interceptors), 'q');
const waiting = async () => (await all(through().list({ state: 'waiting' }))).map(({ data }) => data);
const errorOf = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const lostResponse = new FlotillaError({
  code: 'unreachable',
  detail: 'No node.',
  outcome: 'unknown',
  retryable: false,
});
const limits: [string, () => CallOptions][] = [
  ['deadline_exceeded', () => ({ timeoutMs: 20 })],
  ['aborted', () => ({ signal: AbortSignal.timeout(20) })],
  ['aborted', () => ({ signal: AbortSignal.abort() })],
];

let root: Store;
let store: Store;
beforeAll(async () => void (root = await open()));
afterAll(() => root.close());
beforeEach(() => void (store = root.namespace(`${randomUUID()}/`)));

/** Returns a function that lets time pass without a wait. */
function skipTime(): (ms: number) => void {
  const now = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + skippedMs);
  onTestFinished(() => clock.mockRestore());
  return (ms) => void (skippedMs += ms);
}

describe('an add that waits for others of its key', () => {
  it.each(limits)('ends with %s meanwhile, and is never sent', async (code, options) => {
    const slow = gate();
    // The store does not get the limits, so it would not refuse a call that has ended.
    const jobs = through({ transaction: (_, run) => slow.opened.then(() => store.transaction(run)) });
    const [first, second, third] = [{}, options(), {}].map((call, n) => jobs.add(n, { key: 'k', ...call }));
    await expect(second).rejects.toMatchObject({ code, outcome: 'not_applied' });
    slow.open();
    await Promise.all([first, third]);
    expect(await waiting()).toEqual([0, 2]);
  });

  it.each([{ timeoutMs: 30_000 }, {}])('takes one timeout in an outage, with %j', async (call) => {
    const skip = skipTime();
    let spentMs = 0;
    async function transaction(_: unknown, __: unknown, { timeoutMs = 30_000 }: CallOptions) {
      await new Promise(setImmediate);
      spentMs += timeoutMs;
      skip(timeoutMs);
      throw lostResponse;
    }
    const jobs = through({ transaction });
    const adds = range(12).map((n) => jobs.add(n, { key: 'k', signal: new AbortController().signal, ...call }));
    const errors = await Promise.all(adds.map(errorOf));
    expect(spentMs).toBeLessThanOrEqual(30_000);
    expect(errors).toMatchObject(range(12).map((n) => ({ outcome: n === 0 ? 'unknown' : 'not_applied' })));
  });

  it('is never sent after it has given up with an earlier one', async () => {
    const transaction = vi.fn((send: () => unknown) => send()).mockRejectedValueOnce(lostResponse);
    const jobs = through({ transaction });
    const adds = [jobs.add(1, { key: 'k', signal: new AbortController().signal }), jobs.add(2, { key: 'k' })];
    expect(await Promise.all(adds.map(errorOf))).toMatchObject([{ outcome: 'unknown' }, { outcome: 'not_applied' }]);
    expect(transaction).toHaveBeenCalledOnce();
  });

  it('is not sent with too little of its time left', async () => {
    const skip = skipTime();
    const jobs = through({ transaction: (send: () => Promise<unknown>) => send().finally(() => skip(50_000)) });
    const adds = [jobs.add(1, { key: 'k' }), jobs.add(2, { key: 'k', timeoutMs: 60_000 }), jobs.add(3, { key: 'k' })];
    const [, late] = await Promise.all(adds.map(errorOf));
    expect(late).toMatchObject({ code: 'deadline_exceeded', outcome: 'not_applied' });
    expect(await waiting()).toEqual([1, 3]);
  });

  it('reports its commit, although its signal aborts before the response arrives', async () => {
    const controller = new AbortController();
    const jobs = through({ transaction: (send: () => Promise<unknown>) => send().finally(() => controller.abort()) });
    expect(await jobs.add(1, { key: 'k', signal: controller.signal })).toMatchObject({ added: true });
  });

  it('reports a shared commit, although the signal of its calls aborts before the response arrives', async () => {
    const controller = new AbortController();
    const transaction = vi
      .fn((send: () => Promise<unknown>) => send().finally(() => controller.abort()))
      .mockImplementationOnce((send) => send());
    const jobs = through({ transaction });
    const first = jobs.add(0, { key: 'k' });
    const sharing = [1, 2, 3].map((n) => jobs.add(n, { key: 'k', signal: controller.signal }));
    expect(await Promise.all([first, ...sharing])).toMatchObject(range(4).map(() => ({ added: true })));
  });

  it('is not sent again if the outcome of a shared transaction is unknown', async () => {
    const transaction = vi.fn(() => Promise.reject(lostResponse));
    const jobs = through({ transaction });
    const adds = range(3).map((n) => jobs.add(n, { key: 'k', timeoutMs: 60_000 }));
    expect(await Promise.all(adds.map(errorOf))).toEqual(range(3).map(() => lostResponse));
    expect(transaction.mock.calls.length).toBeLessThanOrEqual(2);
  });

  it('shares a transaction with those that have the same limits, so that a burst ends in time', async () => {
    let transactions = 0;
    const jobs = through({ transaction: (send) => ((transactions += 1), send()) });
    const { signal } = new AbortController();
    await Promise.all(range(50).map((n) => jobs.add(n, { key: 'k', timeoutMs: 60_000, signal })));
    expect(transactions).toBeLessThanOrEqual(2);
    expect(await waiting()).toEqual(range(50));
  });

  it('does not fail with an earlier one that is aborted in flight', async () => {
    const controller = new AbortController();
    const jobs = through({ transaction: (send) => (controller.abort(), send()) });
    const adds = [jobs.add(1, { key: 'k', signal: controller.signal }), jobs.add(2, { key: 'k' })];
    expect(await Promise.all(adds.map(errorOf))).toMatchObject([{ code: 'aborted' }, { added: true }]);
  });

  it('is refused alone if its limits are invalid', async () => {
    const jobs = through();
    for (const call of [{ timeoutMs: 0 }, { timeoutMs: 60_001 }, { timeoutMs: '5' }, { signal: {} }] as object[]) {
      const adds = [{}, call, { signal: null } as object].map((own) => errorOf(jobs.add(1, { key: 'k', ...own })));
      expect(await Promise.all(adds)).toMatchObject([{ added: true }, { code: 'invalid_argument' }, { added: true }]);
    }
  });
});

describe('a call', () => {
  it.each(limits)('ends with %s while its schema is slow, and changes nothing later', async (code, options) => {
    const slow = gate();
    const validate = (value: unknown) => slow.opened.then(() => ({ value }));
    const jobs = queue(store, 'q', { schema: { '~standard': { validate } } });
    const refused = { code, outcome: 'not_applied' };
    await expect(jobs.add(1, options())).rejects.toMatchObject(refused);
    await expect(jobs.add(2, { key: 'k', ...options() })).rejects.toMatchObject(refused);
    await expect(jobs.schedule('s', { every: '1h', ...options() })).rejects.toMatchObject(refused);
    await store.transaction(async (tx) => {
      const first = jobs.in(tx).add(3, { id: 'x' });
      await expect(jobs.in(tx).add(4, options())).rejects.toMatchObject(refused);
      await expect(jobs.in(tx).cancel('x', options())).rejects.toMatchObject(refused);
      slow.open();
      await Promise.all([first, jobs.in(tx).add(5, { key: 'k' })]);
    });
    expect([new Set(await waiting()), await jobs.schedules()]).toEqual([new Set([3, 5]), []]);
  });

  it('that is aborted during its reads leaves nothing in its transaction', async () => {
    const jobs = through();
    await jobs.add(1, { id: 'x' });
    const controller = new AbortController();
    await store.transaction(async (tx) => {
      const get = tx.get.bind(tx);
      // The call reads the job's state only once it has its turn.
      const reads = vi.spyOn(tx, 'get').mockImplementation((key) => {
        if (String(key).startsWith('q/active/')) controller.abort();
        return get(key);
      });
      const cancelling = jobs.in(tx).cancel('x', { signal: controller.signal });
      await expect(cancelling).rejects.toMatchObject({ code: 'aborted', outcome: 'not_applied' });
      await Promise.all(reads.mock.results.map(({ value }) => value as Promise<unknown>));
      await new Promise(setImmediate);
    });
    expect(await waiting()).toEqual([1]);
  });

  it.each<[string, (jobs: Queue<number>, call: CallOptions) => Promise<unknown>]>([
    ['get', (jobs, call) => jobs.get('x', call)],
    ['page', (jobs, call) => jobs.page({ state: 'waiting', ...call })],
    ['result', (jobs, call) => errorOf(jobs.result('absent', call))],
  ])('of %s gives its last request only the time that is left', async (_, call) => {
    await through().add(1, { id: 'x' });
    const skip = skipTime();
    const timeouts: (number | undefined)[] = [];
    async function read(send: () => unknown, ...words: CallOptions[]) {
      const isFirst = timeouts.push(words.at(-1)!.timeoutMs) === 1;
      const result = await send();
      if (isFirst) skip(1000);
      return result;
    }
    await call(through({ get: read, getMany: read, page: read }), { timeoutMs: 60_000 });
    expect(timeouts.at(-1)).toBeLessThanOrEqual(59_000);
  });

  it.each(['add', 'replace', 'cancel'])('to %s that overfills its transaction leaves nothing in it', async (how) => {
    const jobs = through();
    await Promise.all(['x', 'y'].map((id) => jobs.add(1, { id, key: 'k' })));
    const stored = async () => (await all(store.scan('q/'))).map(({ keyText, etag }) => keyText + etag);
    const before = await stored();
    await store.transaction(async (tx) => {
      for (const n of range(999)) tx.delete(`other/${n}`);
      const own = jobs.in(tx);
      const call = how === 'cancel' ? own.cancel('x') : own.add(2, how === 'add' ? {} : { id: 'x', replace: true });
      await expect(call).rejects.toMatchObject({ code: 'invalid_argument', outcome: 'not_applied' });
    });
    expect(await stored()).toEqual(before);
  });
});

describe('result', () => {
  it("ends at its own timeout in an outage, whether the store's is longer or shorter", async () => {
    const node = await startStub(() => 'never');
    onTestFinished(() => node.close());
    for (const timeoutMs of [10, 60_000]) {
      const client = connect(node.url, { timeoutMs });
      onTestFinished(() => client.close());
      const startedAtMs = performance.now();
      await expect(queue(client, 'q').result('x', { timeoutMs: 300 })).rejects.toMatchObject({ retryable: true });
      expect(performance.now() - startedAtMs).toBeGreaterThan(150);
      expect(performance.now() - startedAtMs).toBeLessThan(30_000);
    }
  });

  it('ends between two reads when its signal aborts', async () => {
    await through().add(1, { id: 'x' });
    const controller = new AbortController();
    const getMany = vi.fn((send: () => Promise<unknown>) => send().finally(() => controller.abort()));
    const error = await errorOf(through({ getMany }).result('x', { signal: controller.signal }));
    expect([error, getMany.mock.calls.length]).toMatchObject([{ code: 'aborted' }, 1]);
  });

  it('takes a timeout of an hour, and with 0 returns a result that is there', async () => {
    const jobs = queue<number>(store, 'q', { keepFor: '1h' });
    const { id } = await jobs.add(1);
    work(jobs, () => 7);
    for (const timeoutMs of [3_600_000, 0]) expect(await jobs.result(id, { timeoutMs })).toBe(7);
  });
});

it('a worker and result name the cause if the address belongs to another cluster', async () => {
  const node = await startStub(() => 'never');
  const client = connect(node.url, { clusterId: 'a'.repeat(32), failFast: true });
  onTestFinished(() => client.close().then(() => node.close()));
  const jobs = queue<number>(client, 'q');
  await expect(jobs.result('x')).rejects.toThrow('belongs to cluster stub');
  await expect(jobs.result('x', { timeoutMs: 3_600_000 })).rejects.toThrow('belongs to cluster stub');
  const { errors } = work(jobs);
  await expect.poll(() => errors.filter((error) => /belongs to cluster/.test(String(error))).length).toBeGreaterThan(1);
});

it('adds a job as due if its computed delay has just passed', async () => {
  await through().add(1, { delay: -0.25 });
  expect(await waiting()).toEqual([1]);
});

it("sends the writes of a store whose worker's watch cannot start, as when a partition is lost", async () => {
  const node = await startStub(({ url }) => (url.pathname === '/v1/watch' ? 'never' : refusal('forbidden')));
  const stalled = connect(node.url, { timeoutMs: 60_000, autoBatch: false });
  const paths = () => node.requests.map(({ url }) => url.pathname);
  const { worker } = work(queue(intercepted(stalled, { lease: () => store.lease({ ttl: '1m' }) }), 'q'));
  onTestFinished(async () => {
    await worker.stop();
    await stalled.close();
    await node.close();
  });
  await expect.poll(paths).toContain('/v1/watch');
  const adding = queue(stalled, 'q').add(1, { timeoutMs: 10_000 });
  await expect(adding, 'the response of the node').rejects.toMatchObject({ code: 'forbidden' });
});
