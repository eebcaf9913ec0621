/**
 * A worker's dealings with one shard: it registers there, loads the waiting jobs, claims them, and recovers the jobs of
 * workers that are gone. Shards work independently, so an unavailable partition delays only its own jobs.
 *
 * Safety: a worker has a key in each shard, under its lease, and a claim compares that key. Once the key is deleted,
 * the worker can claim nothing more there. A recovery that starts after the deletion therefore finds all its claims.
 */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { refusal } from '../collections/codec.ts';
import type { Lease, WatchChange } from '../connect.ts';
import { failure, type Claim, type Work } from './attempt.ts';
import { Backlog, type Candidate } from './backlog.ts';
import { idOfKey, put, stateOf, type ShardKeys } from './layout.ts';

/** What the shards of one lease share. */
export interface Session extends Work {
  readonly lease: Lease;
  /** Repeats a request until it succeeds. Resolves to undefined if it fails once `until` has aborted. */
  readonly persist: <Result>(send: () => Promise<Result>, until?: AbortSignal) => Promise<Result | undefined>;
  /** Called when there may be a job to claim. */
  readonly wake: () => void;
}

export class Shard {
  readonly backlog = new Backlog();
  /** The number of this worker's requests to the shard that are overdue. It claims nothing there meanwhile. */
  stalls = 0;
  isLoaded = false;
  readonly #session: Session;
  readonly #keys: ShardKeys;
  readonly #todo = { register: true, restart: false, recover: false };
  #isSyncing = false;

  constructor(session: Session, keys: ShardKeys) {
    this.#session = session;
    this.#keys = keys;
  }

  /** Reads the shard again, because events may have been missed. */
  refresh(): void {
    this.#todo.restart = this.#todo.recover = true;
    void this.sync();
  }

  apply(event: WatchChange): void {
    if (!event.keyText.startsWith(this.#keys.prefix('workers'))) return this.backlog.apply(event);
    if (event.type === 'put') return;
    this.#todo.recover = true;
    void this.sync();
  }

  /** Does what is outstanding. A step that fails is repeated. */
  async sync(): Promise<void> {
    const { store, lease, persist, wake } = this.#session;
    const [keys, todo] = [this.#keys, this.#todo];
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    while ((todo.restart || todo.recover || this.backlog.isShort) && !lease.signal.aborted) {
      const { restart, recover } = todo;
      todo.restart = todo.recover = false;
      await persist(async () => {
        const worker = { host: hostname(), pid: process.pid };
        if (todo.register) await store.setJson(keys.key('workers', lease.id), worker, { lease });
        todo.register = false;
        const prefix = keys.prefix('waiting');
        if (restart || this.backlog.isShort) await this.backlog.load(restart, (after) => store.page({ prefix, after }));
        this.isLoaded = true;
        wake();
        if (recover) await this.#recover();
      }, lease.signal);
    }
    this.#isSyncing = false;
  }

  /** Undefined if another worker was faster. The attempt counts from here, so a job that kills its worker runs out. */
  async claim({ key, etag, id, state: before }: Candidate): Promise<Claim | undefined> {
    const { store, lease, persist } = this.#session;
    const keys = this.#keys;
    const state = { ...before, attempts: before.attempts + 1, worker: lease.id, claim: randomUUID() };
    const active = keys.key('active', id);
    const isRegistered = { key: keys.key('workers', lease.id), exists: true };
    let sent = 0;
    const claimed = await persist(async () => {
      sent += 1;
      const then = [put(active, state), { op: 'delete', key }] as const;
      const result = await store.txn({ compare: [{ key, etag }, isRegistered], then });
      if (result.succeeded) return result.results[0].etag;
      // An earlier request may have been applied without a response. The job would stay active until the lease ends.
      const entry = sent > 1 ? await store.get(active) : undefined;
      return entry !== undefined && stateOf(entry.text()).claim === state.claim ? entry.etag : undefined;
    });
    return claimed === undefined ? undefined : { keys, id, etag: claimed, state };
  }

  async #recover(): Promise<void> {
    const { store, lease } = this.#session;
    const keys = this.#keys;
    const claims: Claim[] = [];
    for await (const { keyText, etag, text } of store.scan(keys.prefix('active'))) {
      const state = stateOf(text());
      claims.push({ keys, id: idOfKey(keyText), etag, state: { ...state, crashes: state.crashes + 1 } });
    }
    // The workers are read after the claims. Otherwise one that has just registered would count as gone.
    const workers = [...new Set([lease.id, ...claims.map(({ state }) => String(state.worker))])];
    const found = await store.getMany(workers.map((worker) => keys.key('workers', worker)));
    // This worker's lease was revoked, or its key was deleted. It continues under a new lease.
    if (found[0] === undefined) return lease.abandon();
    const cause = refusal('claim_lost', 'The worker crashed, froze or lost its connection while it ran the job.');
    const abandoned = claims.filter(({ state }) => found[workers.indexOf(String(state.worker))] === undefined);
    await Promise.all(abandoned.map((claim) => store.txn(failure(this.#session, claim, cause))));
  }
}
