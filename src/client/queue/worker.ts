/** A worker: it holds a lease, follows the queue with one watch, and fills its free slots with due jobs. */
import { once } from 'node:events';
import { performance } from 'node:perf_hooks';
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout, sleep } from '../../base/real-timers.ts';
import { hasCode } from '../collections/codec.ts';
import type { Transaction } from '../connect.ts';
import { clockedController } from '../leases/lease-signal.ts';
import { lose, release, runAttempt, type Claim, type Work } from './attempt.ts';
import { takeJob, type Candidate } from './backlog.ts';
import { shardOfKey, shardsOf, watchedPrefix } from './layout.ts';
import { Shard, type Session } from './shard.ts';

export const workerLimits = {
  /** The longest wait before a failed request is repeated. */
  retryMsMax: 1000,
  /** A working watch yields a bookmark at least every 5 s. Without one, the worker scans every `pollMs`. */
  watchSilenceMs: 6000,
  pollMs: 1000,
  /** A request that takes longer gives up its slot, so that an unavailable partition cannot occupy them all. */
  stallMs: 1000,
  /** After losing a race, a worker chooses its jobs at random for this long, so that workers want different ones. */
  contendedMs: 1000,
  /** The timer for a due job fires at least this often, because the wall clock may have been set meanwhile. */
  dueTimerMsMax: 10_000,
};

export class QueueWorker {
  readonly #work: Work;
  /** One for each job, from its claim until its last transition. */
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #running = new Set<{ session: Session; controller: AbortController; putBack: () => void }>();
  /** The jobs whose claim was overdue, and that now wait for a slot. */
  readonly #late: (() => void)[] = [];
  readonly #stopping = new AbortController();
  readonly #finished: Promise<void>;
  #current: { readonly session: Session; readonly shards: Shard[]; readonly atMs: number } | undefined;
  #suspect: Candidate | undefined;
  #slotsUsed = 0;
  #contendedUntilMs = 0;
  #isWoken = false;
  #dueTimer: NodeJS.Timeout | undefined;

  constructor(work: Work) {
    this.#work = work;
    this.#finished = this.#run();
  }

  async stop(timeoutMs: number | undefined): Promise<void> {
    this.#stopping.abort();
    this.#wake();
    const giveUp = (): void => this.#running.forEach(({ putBack }) => putBack());
    const timer = timeoutMs === undefined ? undefined : setTimeout(giveUp, Math.min(timeoutMs, 2 ** 31 - 1));
    await this.#finished;
    clearTimeout(timer);
  }

  async #run(): Promise<void> {
    const { store, name, ttlMs, onError } = this.#work;
    const stopping = this.#stopping.signal;
    const drained = once(stopping, 'abort').then(() => Promise.all(this.#tasks));
    while (!stopping.aborted) {
      const lease = await this.#persist(() => store.lease({ ttl: `${ttlMs}ms` }));
      if (lease === undefined) break;
      const session = { ...this.#work, lease, persist: this.#persist, wake: this.#wake };
      const shards = shardsOf(name).map((keys) => new Shard(session, keys));
      this.#current = { session, shards, atMs: performance.now() };
      lease.signal.addEventListener('abort', () => {
        const own = [...this.#running].filter((job) => job.session === session);
        for (const { controller } of own) lose(controller, "The worker's lease has ended.", lease.signal.reason);
        if (hasCode(lease.signal.reason, 'lease_lost')) onError(lease.signal.reason);
      });
      // The lease outlasts the running jobs, or other workers would take them.
      await Promise.race([this.#follow(session, shards), drained]);
      if (this.#stopping.signal.aborted) await lease.revoke().catch(() => undefined);
    }
    await drained;
  }

  /**
   * The start of every watch is followed by a scan, so a job is either found or announced. While any partition is
   * unavailable, a watch can neither start nor resume, and the worker polls instead.
   */
  async #follow({ store, name, lease: { signal } }: Session, shards: readonly Shard[]): Promise<void> {
    let isWatching = false;
    let heardAtMs = 0;
    const isHearing = (): boolean => isWatching && performance.now() - heardAtMs < workerLimits.watchSilenceMs;
    const refresh = (): void => shards.forEach((shard) => shard.refresh());
    const poll = setInterval(() => isHearing() || refresh(), workerLimits.pollMs).unref();
    const watch = async (): Promise<void> => {
      for await (const event of store.watch(watchedPrefix(name), { bookmarks: true, signal })) {
        if (!isWatching) refresh();
        isWatching = true;
        heardAtMs = performance.now();
        if (event.type !== 'bookmark') shards[shardOfKey(event.keyText)]?.apply(event);
        this.#wake();
      }
    };
    while (!signal.aborted) await this.#persist(() => watch().finally(() => (isWatching = false)), signal);
    clearInterval(poll);
  }

  /** Collects the causes of one turn of the event loop, so that their claims share a request. */
  readonly #wake = (): void => {
    if (!this.#isWoken) setImmediate(() => this.#fillSlots());
    this.#isWoken = true;
  };

  #fillSlots(): void {
    this.#isWoken = false;
    clearTimeout(this.#dueTimer);
    const [isStopping, nowMs] = [this.#stopping.signal.aborted, Date.now()];
    const hasSlot = (): boolean => this.#slotsUsed < this.#work.concurrency;
    while (this.#late.length > 0 && (hasSlot() || isStopping)) this.#late.shift()?.();
    if (this.#current === undefined || this.#current.session.lease.signal.aborted || isStopping || !hasSlot()) return;
    const { session, shards, atMs } = this.#current;
    // At the start, the oldest job may be in a shard that is still loading.
    const startsInMs = shards.every(({ isLoaded }) => isLoaded) ? 0 : atMs + workerLimits.stallMs - performance.now();
    const usable = startsInMs > 0 ? [] : shards.filter(({ isLoaded, stalls }) => isLoaded && stalls === 0);
    // A job that kills its worker takes the other running jobs with it. After their second crash they run one at a
    // time, so the others do not follow it until their attempts are used up.
    const isSuspect = ({ state }: Candidate): boolean => state.crashes >= (session.attempts > 2 ? 2 : 1);
    const mayRun = (job: Candidate): boolean => job.dueAtMs <= nowMs && !(this.#suspect && isSuspect(job));
    while (hasSlot()) {
      const next = takeJob(usable, mayRun, performance.now() < this.#contendedUntilMs);
      if (next === undefined) break;
      if (isSuspect(next.job)) this.#suspect = next.job;
      const task: Promise<unknown> = this.#process(session, next.shard, next.job).then(() => this.#tasks.delete(task));
      this.#tasks.add(task);
    }
    for (const shard of usable) if (shard.backlog.isShort) void shard.sync();
    if (!hasSlot()) return;
    const later = usable.map(({ backlog }) => backlog.candidates.find(({ dueAtMs }) => dueAtMs > nowMs)?.dueAtMs);
    const dueInMs = Math.min(workerLimits.dueTimerMsMax, ...later.map((dueAtMs = Infinity) => dueAtMs - nowMs));
    this.#dueTimer = setTimeout(this.#wake, startsInMs > 0 ? startsInMs : dueInMs).unref();
  }

  async #process(session: Session, shard: Shard, job: Candidate): Promise<void> {
    const slot = { isHeld: false };
    const hold = (isHeld: boolean): void => {
      this.#slotsUsed += Number(isHeld) - Number(slot.isHeld);
      slot.isHeld = isHeld;
      if (!isHeld) this.#wake();
    };
    const unlessStalled = async <Result>(request: Promise<Result>): Promise<Result> => {
      let stalls = 0;
      const timer = setTimeout(() => {
        stalls = 1;
        shard.stalls += 1;
        hold(false);
      }, workerLimits.stallMs);
      const result = await request;
      clearTimeout(timer);
      shard.stalls -= stalls;
      if (stalls > 0) this.#wake();
      return result;
    };

    hold(true);
    const claim = await unlessStalled(shard.claim(job));
    if (claim === undefined) this.#contendedUntilMs = performance.now() + workerLimits.contendedMs;
    else {
      const data = await unlessStalled(this.#persist(() => session.store.get(claim.keys.key('jobs', claim.id))));
      if (!slot.isHeld) {
        this.#wake();
        await new Promise((start) => this.#late.push(() => start(hold(true))));
      }
      const ending = await this.#attempt(session, claim, data?.text() ?? '');
      if (ending !== undefined) await unlessStalled(this.#persist(() => session.store.txn(ending)));
    }
    if (this.#suspect === job) this.#suspect = undefined;
    hold(false);
  }

  async #attempt(session: Session, claim: Claim, text: string): Promise<Transaction | undefined> {
    if (this.#stopping.signal.aborted || session.lease.signal.aborted) return release(claim);
    // Reading the lease's signal checks its clock, so the job's signal is right even after the process was frozen.
    const controller = clockedController(() => session.lease.signal.aborted);
    const running = { session, controller, putBack: (): void => undefined };
    this.#running.add(running);
    return new Promise<Transaction | undefined>((resolve) => {
      running.putBack = () => {
        resolve(release(claim));
        lose(controller, 'The worker was stopped.');
      };
      void runAttempt(session, claim, text, controller).then(resolve);
    }).finally(() => this.#running.delete(running));
  }

  /** By default it ends with the worker. The end of the lease then frees whatever the worker still holds. */
  readonly #persist: Session['persist'] = async (send, until = this.#stopping.signal) => {
    for (let waitMs = 50; ; waitMs = Math.min(2 * waitMs, workerLimits.retryMsMax)) {
      try {
        return await send();
      } catch (error) {
        const isClosed = hasCode(error, 'closed');
        if (!isClosed && !until.aborted && !hasCode(error, 'cursor_expired')) this.#work.onError(error);
        if (isClosed || hasCode(error, 'storage_failed')) this.#stopping.abort();
      }
      if (!until.aborted) await sleep(waitMs * (0.5 + Math.random() / 2));
      if (until.aborted) return undefined;
    }
  };
}
