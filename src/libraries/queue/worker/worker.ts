/** A worker: it holds a lease, follows its queue, and fills its free slots with due jobs. */
import { AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { clearTimeout, setImmediate, setTimeout } from '../../../base/real-timers.ts';
import type { Lease } from '../../../client/connect.ts';
import { hasCode } from '../../../client/flotilla-error.ts';
import type { Candidate } from './backlog.ts';
import { Chooser } from './chooser.ts';
import { workerLimits } from './limits.ts';
import { persistence } from './persist.ts';
import { WorkerSession } from './session.ts';
import type { Shard, ShardOwner } from './shard.ts';
import { WorkerSlots } from './slots.ts';
import { Stalls } from './stalls.ts';
import { Starts } from './starts.ts';
import * as suspects from './suspects.ts';
import { Task, type TaskOwner } from './task.ts';
import type { Work } from './work.ts';

/** A longer timer would fire at once. */
const timerMsMax = 2 ** 31 - 1;

export class QueueWorker {
  readonly #parts: ShardOwner & TaskOwner;
  /** By the token of their claim. */
  readonly #tasks = new Map<string, Task>();
  readonly #stopping = new AbortController();
  /** Handlers run in the async context that started the worker, even if another worker wakes it. */
  readonly #context = new AsyncResource('FlotillaWorker');
  readonly #finished: Promise<void>;
  #session: WorkerSession | undefined;
  #isWoken = false;
  #dueTimer: NodeJS.Timeout | undefined;

  constructor(work: Work) {
    this.#parts = {
      work,
      persist: persistence(work.report, this.#stopping),
      slots: new WorkerSlots(work.concurrency, this.#wake),
      stalls: new Stalls(work.store, this.#wake),
      chooser: new Chooser(),
      stopping: this.#stopping.signal,
      wake: this.#wake,
      tasks: this.#tasks,
    };
    this.#finished = this.#run();
  }

  async stop(timeoutMs: number | undefined): Promise<void> {
    this.#stopping.abort();
    const giveUp = (): void => this.#tasks.forEach((task) => task.putBack());
    const timer = timeoutMs === undefined ? undefined : setTimeout(giveUp, Math.min(timeoutMs, timerMsMax));
    await this.#finished;
    clearTimeout(timer);
  }

  async #run(): Promise<void> {
    const { stopping } = this.#parts;
    const drained = once(stopping, 'abort').then(() => Promise.all([...this.#tasks.values()].map((it) => it.finished)));
    while (!stopping.aborted) await this.#runSession(drained);
    await drained;
    clearTimeout(this.#dueTimer);
  }

  /** Works under one lease, until the lease ends or the worker has stopped. */
  async #runSession(drained: Promise<unknown>): Promise<void> {
    const { work, persist, stopping } = this.#parts;
    const endStart = await Starts.of(work.store).admit(stopping);
    const lease = stopping.aborted ? undefined : await persist(() => work.store.lease({ ttl: `${work.ttlMs}ms` }));
    if (lease === undefined) return endStart();
    lease.signal.addEventListener('abort', () => this.#onLeaseEnded(lease));
    this.#session = new WorkerSession(this.#parts, lease, endStart);
    // The lease outlasts the running jobs, or other workers would take them.
    await Promise.race([this.#session.follow(), drained]);
    endStart();
    if (stopping.aborted) await lease.revoke().catch(() => undefined);
  }

  #onLeaseEnded(lease: Lease): void {
    const reason: unknown = lease.signal.reason;
    for (const task of this.#tasks.values()) {
      if (task.lease === lease) task.attempt?.abort("The worker's lease has ended.", reason);
    }
    if (hasCode(reason, 'lease_lost')) this.#parts.work.report(reason);
  }

  /** Collects the causes of one turn of the event loop, so that their claims share a request. */
  readonly #wake = (): void => {
    if (!this.#isWoken) setImmediate(() => this.#context.runInAsyncScope(() => this.#fillSlots()));
    this.#isWoken = true;
  };

  #fillSlots(): void {
    const { slots, stalls, stopping } = this.#parts;
    const session = this.#session;
    this.#isWoken = false;
    clearTimeout(this.#dueTimer);
    if (session === undefined || session.lease.signal.aborted || stopping.aborted || slots.freeCount === 0) return;
    const { startsInMs } = session;
    if (startsInMs > 0) return this.#wakeIn(startsInMs);

    const nowMs = Date.now();
    const shards = session.shards.filter((shard) => shard.isLoaded && !shard.isPaused && stalls.allows(shard.keys));
    this.#claimDueJobs(session.lease, shards, nowMs);
    for (const shard of shards) if (shard.backlog.isShort) void shard.sync();
    if (this.#parts.slots.freeCount > 0) this.#wakeIn(nextDueAtMs(shards, nowMs) - nowMs);
  }

  #claimDueJobs(lease: Lease, shards: readonly Shard[], nowMs: number): void {
    const { work, slots, chooser } = this.#parts;
    const suspicionOf = (job: Candidate): suspects.Suspicion => suspects.suspicionOf(job.state, work.attempts);
    const mayRun = (job: Candidate): boolean => job.dueAtMs <= nowMs && suspects.mayJoin(suspicionOf(job), this.#wake);
    for (const { shard, job } of chooser.take(shards, slots.freeCount, mayRun)) {
      const leaveSuspects = suspects.join(suspicionOf(job));
      const task = new Task(this.#parts, lease, shard, job);
      this.#tasks.set(task.token, task);
      void task.finished.then(() => {
        this.#tasks.delete(task.token);
        leaveSuspects();
      });
      // Other suspects may have been chosen with this one, in place of jobs that can run beside it.
      if (suspicionOf(job) !== 'none') this.#wake();
    }
  }

  #wakeIn(ms: number): void {
    this.#dueTimer = setTimeout(this.#wake, Math.min(ms, workerLimits.dueTimerMsMax)).unref();
  }
}

/** Infinity if no job in view is still to become due. */
function nextDueAtMs(shards: readonly Shard[], nowMs: number): number {
  const next = shards.map(({ backlog }) => backlog.candidates.find(({ dueAtMs }) => dueAtMs > nowMs));
  return Math.min(...next.map((job) => job?.dueAtMs ?? Infinity));
}
