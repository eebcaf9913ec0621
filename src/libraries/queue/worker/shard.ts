/**
 * A worker's dealings with one shard: it loads the waiting jobs, registers, claims jobs, and recovers those of workers
 * that are gone. Shards work independently, so an unavailable partition delays only its own jobs.
 *
 * Safety: before its first claim in a shard, a worker puts a key there under its lease, and every claim compares that
 * key. Once the key is deleted, the worker can claim nothing more there. A recovery that starts after the deletion
 * therefore finds all its claims.
 */
import { hostname } from 'node:os';
import type { Entry, Lease, Page, ScanEntry, WatchChange } from '../../../client/connect.ts';
import { hasCode } from '../../../client/flotilla-error.ts';
import { leaveWaiting } from '../jobs/due-hints.ts';
import { idOfKey, put, stateOf, type ShardKeys } from '../jobs/layout.ts';
import { latest } from '../../common/latest.ts';
import { Backlog, type Candidate } from './backlog.ts';
import type { Claim } from './endings.ts';
import type { Persist } from './persist.ts';
import { claimOf, recoverClaim, refundClaim } from './recovery.ts';
import type { Work } from './work.ts';

/** What a worker gives to its shards. */
export interface ShardOwner {
  readonly work: Work;
  readonly persist: Persist;
  /** Called when there may be a job to claim. */
  readonly wake: () => void;
  /** By the token of their claim. */
  readonly tasks: ReadonlyMap<string, ClaimHolder>;
}

export interface ClaimHolder {
  /** Undefined until the claim has succeeded. */
  readonly claim: Claim | undefined;
  /** Until then, the worker ends the claim itself, and no attempt is used. */
  readonly hasStarted: boolean;
  /** The claim's active key is gone. */
  noticeRemoval(): void;
  /** It is gone because the job was cancelled or replaced. */
  noticeCancellation(): void;
}

/** All waiting, active and pause keys of the queue, or undefined if each shard must read its own. */
export type QueueListing = Promise<readonly ScanEntry[] | undefined>;

export class Shard {
  readonly keys: ShardKeys;
  readonly backlog = new Backlog();
  isLoaded = false;
  /** Only a hint, because a claim compares the key. */
  isPaused = false;
  readonly #owner: ShardOwner;
  readonly #lease: Lease;
  readonly #workerKey: string;
  #registering: Promise<void> | undefined;
  #isRegistered = false;
  #needsRestart = false;
  #needsRecovery = false;
  #isSyncing = false;

  constructor(owner: ShardOwner, lease: Lease, keys: ShardKeys) {
    this.keys = keys;
    this.#owner = owner;
    this.#lease = lease;
    this.#workerKey = keys.key('workers', lease.id);
  }

  /** Reads the shard again, because events may have been missed. A `survey` must have started in this same turn. */
  refresh(survey?: QueueListing): void {
    this.#needsRestart = true;
    this.#needsRecovery = true;
    void this.sync(survey);
  }

  apply(event: WatchChange): void {
    const { keyText: key, type } = event;
    if (key.startsWith(this.keys.prefix('waiting'))) {
      this.backlog.apply(event);
    } else if (key === this.keys.paused) {
      // The claims that failed because of a pause have taken their jobs out of the backlog.
      if (type === 'put') this.isPaused = true;
      this.refresh();
    } else if (key.startsWith(this.keys.prefix('withdrawn'))) {
      if (type === 'put') this.#owner.tasks.get(idOfKey(key))?.noticeCancellation();
    } else if (type !== 'put' && key.startsWith(this.keys.prefix('workers'))) {
      this.#needsRecovery = true;
      void this.sync();
    }
  }

  /** Does what is outstanding. A step that fails is repeated. */
  async sync(survey?: QueueListing): Promise<void> {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const { signal } = this.#lease;
    // Only the first step may use the survey. A later one would lose the events that were applied in between.
    const surveys = [survey];
    while ((this.#needsRestart || this.#needsRecovery || this.backlog.isShort) && !signal.aborted) {
      const step = { restart: this.#needsRestart, recover: this.#needsRecovery };
      this.#needsRestart = false;
      this.#needsRecovery = false;
      await this.#owner.persist(() => this.#step(step, surveys.pop()), signal);
    }
    this.#isSyncing = false;
  }

  /** Returns false if the lease has ended. */
  async register(): Promise<boolean> {
    if (!this.#isRegistered && !this.#lease.signal.aborted) {
      this.#registering ??= this.#putWorkerKey().finally(() => (this.#registering = undefined));
      await this.#registering;
    }
    return this.#isRegistered;
  }

  /** Undefined if another worker was faster. The attempt counts from here, so a job that kills its worker runs out. */
  claim(job: Candidate, token: string): Promise<Claim | undefined> {
    const { work, persist } = this.#owner;
    const key = this.keys.key('active', job.id, job.state.chain !== undefined);
    const state = { ...job.state, attempts: job.state.attempts + 1, worker: this.#lease.id, claim: token };
    const claimed = ({ etag, revision }: Pick<Entry, 'etag' | 'revision'>): Claim => ({
      shard: this.keys,
      id: job.id,
      key,
      etag,
      revision,
      state,
    });
    const compare = [
      { key: job.key, etag: job.etag },
      { key: this.#workerKey, exists: true },
      { key: this.keys.paused, exists: false },
    ];
    let sent = 0;
    return persist(async () => {
      if (!this.#isRegistered && !(await this.register())) return undefined;
      sent += 1;
      const result = await work.store.txn({ compare, then: [put(key, state), ...leaveWaiting(this.keys, job)] });
      if (result.succeeded) return claimed(result.results[0]);
      if (sent === 1) return undefined;
      // An earlier request may have been applied without a response. The job would stay active until the lease ends.
      const entry = await work.store.get(key);
      if (entry !== undefined && stateOf(entry.text()).claim === token) return claimed(entry);
      await refundClaim(work, job, token);
      return undefined;
    });
  }

  async #putWorkerKey(): Promise<void> {
    try {
      const { store, concurrency } = this.#owner.work;
      const worker = { host: hostOrUnknown(), pid: process.pid, concurrency };
      await store.setJson(this.#workerKey, worker, { lease: this.#lease });
      this.#isRegistered = true;
    } catch (error) {
      if (!hasCode(error, 'lease_not_found')) throw error;
      this.#lease.abandon();
    }
  }

  async #step(
    { restart, recover }: { restart: boolean; recover: boolean },
    survey: QueueListing | undefined,
  ): Promise<void> {
    // Only a claim that has succeeded before the read is certain to be in it.
    const holders = recover ? [...this.#owner.tasks].filter(([, task]) => task.claim?.shard === this.keys) : [];
    if (restart || this.backlog.isShort) await this.backlog.load(restart, (after) => this.#readWaiting(after, survey));
    if (restart) this.isPaused = await this.#readPause(survey);
    this.isLoaded = true;
    this.#owner.wake();
    if (!recover) return;

    const claims = await this.#readClaims(survey);
    const tokens = new Set(claims.map(({ state }) => state.claim));
    for (const [token, task] of holders) if (!tokens.has(token)) task.noticeRemoval();
    await this.#recover(claims);
  }

  async #readPause(survey: QueueListing | undefined): Promise<boolean> {
    const { paused } = this.keys;
    return (await survey)?.some(({ keyText }) => keyText === paused) ?? this.#owner.work.store.has(paused);
  }

  async #readWaiting(after: string, survey: QueueListing | undefined): Promise<Page> {
    const prefix = this.keys.prefix('waiting');
    const entries = (await survey)?.filter(({ keyText }) => keyText.startsWith(prefix));
    if (entries !== undefined) return { entries, cursor: undefined };
    return this.#owner.work.store.page({ prefix, after, ...latest });
  }

  async #readClaims(survey: QueueListing | undefined): Promise<Claim[]> {
    const prefix = this.keys.prefix('active');
    const surveyed = (await survey)?.filter(({ keyText }) => keyText.startsWith(prefix));
    const claims: Claim[] = [];
    const entries = surveyed ?? this.#owner.work.store.scan({ prefix, ...latest });
    for await (const entry of entries) claims.push(claimOf(this.keys, entry));
    return claims;
  }

  /** The workers are read after the claims. Otherwise one that has just registered would count as gone. */
  async #recover(claims: readonly Claim[]): Promise<void> {
    const { work, persist, tasks } = this.#owner;
    const workers = new Set(claims.map(({ state }) => String(state.worker)));
    if (this.#isRegistered) workers.add(this.#lease.id);
    const workerKeys = [...workers].map((worker) => this.keys.key('workers', worker));
    const entries = await work.store.getMany(workerKeys, { atomic: false });
    const gone = new Set([...workers].filter((_, at) => entries[at] === undefined));
    // This worker's lease was revoked, or its key was deleted. It continues under a new lease.
    if (gone.has(this.#lease.id)) return this.#lease.abandon();
    const isUnstarted = ({ state }: Claim): boolean => tasks.get(String(state.claim))?.hasStarted === false;
    const lost = claims.filter((claim) => gone.has(String(claim.state.worker)) && !isUnstarted(claim));
    await Promise.all(lost.map((claim) => recoverClaim(work, persist, claim)));
  }
}

/** Deno refuses to tell without `--allow-sys`. */
function hostOrUnknown(): string {
  try {
    return hostname();
  } catch {
    return 'unknown';
  }
}
