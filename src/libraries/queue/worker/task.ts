/** One job's way through a worker: the claim, the read of its data, the attempt, and the transition that ends it. */
import { randomUUID } from 'node:crypto';
import { waitForEventLoopTurn } from '../../../base/event-loop-turns.ts';
import type { Entry, Lease } from '../../../client/connect.ts';
import { JobAttempt } from './attempt.ts';
import type { Candidate } from './backlog.ts';
import type { Chooser } from './chooser.ts';
import { endClaim, storeEnding, type Claim, type Ending } from './endings.ts';
import type { Persist } from './persist.ts';
import { refundClaim } from './recovery.ts';
import type { ClaimHolder, Shard } from './shard.ts';
import type { WorkerSlot, WorkerSlots } from './slots.ts';
import type { Stalls } from './stalls.ts';
import type { Work } from './work.ts';

/** What a worker gives to its tasks. */
export interface TaskOwner {
  readonly work: Work;
  readonly persist: Persist;
  readonly slots: WorkerSlots;
  readonly stalls: Stalls;
  readonly chooser: Chooser;
  readonly stopping: AbortSignal;
}

export class Task implements ClaimHolder {
  /** Identifies the claim. */
  readonly token = randomUUID();
  readonly lease: Lease;
  claim: Claim | undefined;
  /** Undefined until the handler starts. */
  attempt: JobAttempt | undefined;
  /** Never rejects. */
  readonly finished: Promise<void>;
  readonly #owner: TaskOwner;
  readonly #shard: Shard;
  readonly #job: Candidate;
  readonly #slot: WorkerSlot;
  #isRemoved = false;

  constructor(owner: TaskOwner, lease: Lease, shard: Shard, job: Candidate) {
    this.lease = lease;
    this.#owner = owner;
    this.#shard = shard;
    this.#job = job;
    this.#slot = owner.slots.reserve();
    this.finished = this.#run().finally(() => owner.slots.free(this.#slot));
  }

  get hasStarted(): boolean {
    return this.attempt !== undefined;
  }

  noticeRemoval(): void {
    this.#isRemoved = true;
    this.attempt?.noticeRemoval();
  }

  noticeCancellation(): void {
    this.#isRemoved = true;
    this.attempt?.noticeCancellation();
  }

  /** Aborts a running handler, and puts its job back without using up the attempt. */
  putBack(): void {
    this.attempt?.interrupt(this.#unclaimed(), 'The worker was stopped.');
  }

  async #run(): Promise<void> {
    const { work, persist, slots, chooser } = this.#owner;
    const claiming = this.#shard.claim(this.#job, this.token);
    // A job's data changes only with its state key. So if the claim succeeds, what is read before it is still current.
    const reading = work.store.get(this.#shard.keys.key('jobs', this.#job.id)).catch(() => undefined);
    const claim = await this.#timed(claiming);
    chooser.countRace(claim !== undefined);
    if (claim === undefined) return;

    this.claim = claim;
    const text = await this.#timed(persist(() => this.#readData(claim, reading)));
    do {
      while (slots.isWaitingForEnding()) await slots.changed();
      // Claims succeed in batches, and handlers that compute must not all start in one turn.
      await waitForEventLoopTurn();
    } while (slots.isWaitingForEnding());
    if (text === undefined || !this.#maybeStart()) return this.#release(claim);

    const attempt = new JobAttempt(work, claim, this.lease, text);
    this.attempt = attempt;
    const ending = await attempt.ending;
    if (attempt.isAbandoned) void slots.abandon(attempt.returned);
    slots.finish(this.#slot);
    if (ending !== undefined) {
      await this.#timed(
        storeEnding(work, persist, claim, ending).then((outcome) => attempt.reportEnding(ending, outcome)),
      );
    }
    if (attempt.hasPendingResult) await this.#timed(attempt.settleResult(persist));
  }

  /** Undefined if the job has been cancelled or replaced since its claim. A replacement's data may not be due yet. */
  async #readData(
    { shard, id, key, etag, revision }: Claim,
    reading: Promise<Entry | undefined>,
  ): Promise<string | undefined> {
    const { store } = this.#owner.work;
    const data = (await reading) ?? (await store.get(shard.key('jobs', id)));
    if (data !== undefined && data.revision < revision) return data.text();
    // If the claim still holds, the data was changed by hand. Missing data then fails the attempt.
    return (await store.get(key))?.etag === etag ? (data?.text() ?? '') : undefined;
  }

  #maybeStart(): boolean {
    const { stopping, slots } = this.#owner;
    if (this.#isRemoved || stopping.aborted || this.lease.signal.aborted) return false;
    return slots.maybeStart(this.#slot);
  }

  /** Ends a claim whose handler has not started. It uses no attempt, even if another worker has recovered it. */
  async #release(claim: Claim): Promise<void> {
    const { work, persist } = this.#owner;
    const release = async (): Promise<void> => {
      if (await endClaim(work, claim, this.#unclaimed())) return;
      await refundClaim(work, this.#job, this.token);
    };
    await this.#timed(persist(release));
  }

  /** Returns the job to the state and the place in which it was claimed. */
  #unclaimed(): Ending {
    return { type: 'wait', dueAtMs: this.#job.dueAtMs, state: this.#job.state };
  }

  #timed<Result>(request: Promise<Result>): Promise<Result> {
    const { stalls, slots } = this.#owner;
    return stalls.time(this.#shard.keys, request, () => slots.free(this.#slot));
  }
}
