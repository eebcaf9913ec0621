/**
 * A store for express-session:
 *
 *     app.use(session({ store: new FlotillaSessionStore(connect('localhost:7001')), secret, resave: false }));
 *
 * Safety: a save never revives a destroyed session, because the partition checks one of two conditions with the write.
 *
 * - A session object that was loaded or saved before is written only if its key still exists. That has no time limit.
 * - Any other object, such as a new session or a copy, is written only if its id has no tombstone. `destroy` writes the
 *   tombstone in the transaction that deletes the session.
 */
import expressSession, { type Session, type SessionData } from 'express-session';
import { explainDuration, parseTtl, ttlMsMax } from '../../api/ttl.ts';
import type { Store } from '../connect.ts';
import { invalidArgument, type FlotillaError } from '../flotilla-error.ts';
import { checkOptions, checkStore } from './express-arguments.ts';

export interface FlotillaSessionStoreOptions {
  /** The start of every key. Default `session/`. */
  readonly prefix?: string | undefined;
  /** How long an unused session lasts if its cookie has no expiry: seconds, or a duration such as `2h`. Default `1d`. */
  readonly ttl?: number | string | undefined;
}

/** Structural, so that a store from `flotilla` fits the adapter of `flotilla-client`. */
type Calls = Pick<Store, 'get' | 'touch' | 'txn' | 'scan' | 'count'>;
type Callback<Result = void> = (error: FlotillaError | null, result?: Result) => void;
type Request = Parameters<expressSession.Store['createSession']>[0];

/** What this store knows of a session object. */
interface Tracked {
  readonly id: string;
  /** Resolves once the object's saves have ended: true if it was loaded or any of them succeeded. */
  readonly wasStored: Promise<boolean>;
}

const tombstoneTtl = '1d';
const contentType = 'application/json';
/** The limit for `clear`. */
const destroysInFlightMax = 256;

/** Does not close the store that it is given. Callbacks receive a FlotillaError. */
export class FlotillaSessionStore extends expressSession.Store {
  readonly #store: Calls;
  readonly #prefix: string;
  readonly #ttlMs: number;
  readonly #tracked = new WeakMap<object, Tracked>();

  /** `store` comes from `connect` or `open`. Throws a FlotillaError (`invalid_argument`). */
  constructor(store: Calls, options: FlotillaSessionStoreOptions = {}) {
    super();
    checkStore(store, 'FlotillaSessionStore');
    checkOptions(options, ['prefix', 'ttl']);
    const { prefix = 'session/', ttl = '1d' } = options;
    const ttlMs = parseTtl(typeof ttl === 'string' ? ttl : `${ttl}s`);
    if (ttlMs === undefined) throw invalidArgument(explainDuration('ttl', String(ttl)));
    this.#store = store;
    this.#prefix = prefix;
    this.#ttlMs = ttlMs;
  }

  get(id: string, callback: Callback<SessionData | null>): void {
    report(callback, async () => {
      const entry = await this.#store.get(this.#key('live', id));
      return entry === undefined ? null : this.#loaded(id, entry.json<SessionData>());
    });
  }

  /** The middleware calls this to turn the result of `get` into the object that it saves. */
  override createSession(request: Request, data: SessionData): Session & SessionData {
    const session = super.createSession(request, data);
    const tracked = this.#tracked.get(data);
    if (tracked !== undefined) this.#tracked.set(session, tracked);
    return session;
  }

  /** Succeeds without writing if the session has been destroyed or has expired since it was loaded. */
  set(id: string, session: SessionData, callback?: Callback): void {
    report(callback, async () => {
      const value = JSON.stringify(session);
      const tracked = this.#tracked.get(session);
      // Concurrent calls have no order, so each save of an object waits for the one before it.
      const before = tracked?.id === id ? tracked.wasStored : Promise.resolve(false);
      const saved = before.then((wasStored) => this.#save(id, { value, ttl: this.#ttlOf(session), wasStored }));
      this.#tracked.set(session, { id, wasStored: saved.then(() => true).catch(() => before) });
      await saved;
    });
  }

  /** Renews only the TTL, so it cannot undo a concurrent save. */
  override touch(id: string, session: SessionData, callback?: Callback): void {
    report(callback, async () => {
      await this.#store.touch(this.#key('live', id), this.#ttlOf(session));
    });
  }

  destroy(id: string, callback?: Callback): void {
    report(callback, () => this.#destroy(id));
  }

  /** Returns the sessions by id, as express-session's MemoryStore does. Not a snapshot. */
  override all(callback: Callback<Record<string, SessionData>>): void {
    report(callback, async () => {
      const sessions: [string, SessionData][] = [];
      for await (const { keyText, json } of this.#store.scan(this.#livePrefix)) {
        const id = this.#idOf(keyText);
        sessions.push([id, this.#loaded(id, json<SessionData>())]);
      }
      return Object.fromEntries(sessions);
    });
  }

  override length(callback: Callback<number>): void {
    report(callback, () => this.#store.count(this.#livePrefix));
  }

  /** Destroys every session. Not atomic: a session that is created meanwhile may survive. */
  override clear(callback?: Callback): void {
    report(callback, async () => {
      const ids: string[] = [];
      const destroyListed = (): Promise<unknown> => Promise.all(ids.splice(0).map((id) => this.#destroy(id)));
      for await (const { keyText } of this.#store.scan(this.#livePrefix, { keysOnly: true })) {
        if (ids.push(this.#idOf(keyText)) === destroysInFlightMax) await destroyListed();
      }
      await destroyListed();
    });
  }

  async #save(
    id: string,
    { value, ttl, wasStored }: { value: string; ttl: string; wasStored: boolean },
  ): Promise<void> {
    const key = this.#key('live', id);
    await this.#store.txn({
      compare: [wasStored ? { key, exists: true } : { key: this.#key('destroyed', id), exists: false }],
      then: [{ op: 'put', key, value, ttl, contentType }],
    });
  }

  async #destroy(id: string): Promise<void> {
    await this.#store.txn({
      then: [
        { op: 'delete', key: this.#key('live', id) },
        { op: 'put', key: this.#key('destroyed', id), value: '', ttl: tombstoneTtl },
      ],
    });
  }

  #loaded(id: string, session: SessionData): SessionData {
    this.#tracked.set(session, { id, wasStored: Promise.resolve(true) });
    return session;
  }

  #ttlOf({ cookie }: Partial<SessionData>): string {
    // A `Date`, or its text in a session that was read with `get`.
    const leftMs = new Date(cookie?.expires ?? NaN).getTime() - Date.now();
    return `${Number.isNaN(leftMs) ? this.#ttlMs : Math.min(Math.max(1, leftMs), ttlMsMax)}ms`;
  }

  /** The id is a hash tag, so a session and its tombstone share a partition. */
  #key(kind: 'live' | 'destroyed', id: string): string {
    return `${this.#prefix}${kind}/{${id.replaceAll(/[%{}]/g, encodeURIComponent)}}`;
  }

  get #livePrefix(): string {
    return `${this.#prefix}live/{`;
  }

  #idOf(key: string): string {
    return decodeURIComponent(key.slice(this.#livePrefix.length, -1));
  }
}

export default FlotillaSessionStore;

/** Calls back outside the promise, so that an exception in the callback is not mistaken for a failed call. */
function report<Result>(callback: Callback<Result> | undefined, call: () => Promise<Result>): void {
  call().then(
    (result) => callback && process.nextTick(callback, null, result),
    (error: unknown) => {
      if (callback === undefined) process.emitWarning(error as Error);
      else process.nextTick(callback, error);
    },
  );
}
