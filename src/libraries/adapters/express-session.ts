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
 *
 * A session that expires during a request is saved, as MemoryStore would, under the second condition. That is safe only
 * while the tombstone of any `destroy` since the object was loaded or saved must still exist.
 */
import expressSession, { type Session, type SessionData } from 'express-session';
import { explainDuration, parseTtl } from '../../api/ttl.ts';
import type { Store } from '../../client/connect.ts';
import { invalidArgument, type FlotillaError } from '../../client/flotilla-error.ts';
import { withNewSnapshots } from '../../client/keys/held-snapshot.ts';
import type { AdapterConnection } from './connection.ts';
import { checkOptions, connectionOn } from './express-arguments.ts';
import { CircuitBreaker, warn } from './outage.ts';
import { PendingWrites } from './pending-writes.ts';
import { deadlineOf, SessionRecords, tombstoneTtlMs } from './session-records.ts';

export interface FlotillaSessionStoreOptions {
  /** The start of every key. Default `session/`. */
  readonly prefix?: string;
  /** How long an unused session lasts if its cookie has no expiry: seconds, or a duration such as `2h`. Default `1d`. */
  readonly ttl?: number | string | undefined;
}

/** Structural, so that a store from `flotilla` fits the adapter of `flotilla-client`. */
type SessionStoreCalls = Pick<Store, 'get' | 'set' | 'touch' | 'txn' | 'scan' | 'count'>;
type Callback<Result = void> = (error: FlotillaError | null, result?: Result) => void;
type ExpressRequest = Parameters<expressSession.Store['createSession']>[0];

/** The last time that a session object was loaded or saved. */
interface Tracked {
  readonly id: string;
  /** Taken before the call, so the session still existed after it. */
  readonly atMs: number;
  readonly deadline: number | undefined;
  readonly lifetimeMs: number;
}

/** Half of a tombstone's life, which leaves the rest for a slow save and for a clock that is set back. */
const revivalMsMax = tombstoneTtlMs / 2;
/** express-session computes a cookie's lifetime from its deadline in every request, which can lose a millisecond. */
const lifetimeDriftMsMax = 1000;
/** The limit for `clear`. */
const destroysInFlightMax = 256;

/** Does not close the store that it is given. Callbacks receive a FlotillaError. */
export class FlotillaSessionStore extends expressSession.Store {
  readonly #connection: AdapterConnection;
  readonly #records: SessionRecords;
  /** The middleware sends the headers before it saves, so a browser's next request can overtake the save. */
  readonly #pending = new PendingWrites();
  /** For the calls that every request makes. A save or a logout always gets the whole timeout. */
  readonly #breaker = new CircuitBreaker((id) => this.#records.read(id));
  readonly #tracked = new WeakMap<object, Tracked>();

  /**
   * `store` comes from `connect` or `open`. Throws a FlotillaError (`invalid_argument`).
   *
   * @example
   * ```ts
   * import express from 'express';
   * import session from 'express-session';
   * import { FlotillaSessionStore } from 'flotilla/express-session';
   *
   * const app = express();
   * const sessions = new FlotillaSessionStore(store, { ttl: '2h' });
   * // In production, read the secret from your configuration.
   * app.use(session({ store: sessions, secret: 'change me', resave: false, saveUninitialized: false }));
   * ```
   */
  constructor(store: SessionStoreCalls, options: FlotillaSessionStoreOptions = {}) {
    super();
    this.#connection = connectionOn(store, 'FlotillaSessionStore');
    checkOptions(options, ['prefix', 'ttl']);
    const { prefix = 'session/', ttl = '1d' } = options;
    const ttlMs = parseTtl(typeof ttl === 'string' ? ttl : `${ttl}s`);
    if (ttlMs === undefined) throw invalidArgument(explainDuration('ttl', String(ttl)));
    this.#records = new SessionRecords(this.#connection.store, prefix, ttlMs);
  }

  get(id: string, callback: Callback<SessionData | null>): void {
    this.#report('read', callback, async () => {
      const atMs = Date.now();
      const stored = await this.#pending.after([id], () => this.#breaker.run(id, () => this.#records.load(id)));
      return stored === undefined ? null : this.#loaded(id, stored.session, atMs);
    });
  }

  /** The middleware calls this to turn the result of `get` into the object that it saves. */
  override createSession(request: ExpressRequest, data: SessionData): Session & SessionData {
    const session = super.createSession(request, data);
    const tracked = this.#tracked.get(data);
    if (tracked !== undefined) this.#tracked.set(session, tracked);
    return session;
  }

  /**
   * Succeeds without writing if the session has been destroyed. Stores what `JSON.stringify` keeps: the middleware saves
   * after it has sent the headers, so refusing one value would lose all changes of a request that seems to succeed.
   */
  set(id: string, session: SessionData, callback?: Callback): void {
    this.#report('write', callback, async () => {
      const [value, deadline] = [JSON.stringify(session), deadlineOf(session)];
      const lifetimeMs = lifetimeMsOf(session);
      const save = async (): Promise<void> => {
        const [tracked, atMs] = [this.#tracked.get(session), Date.now()];
        const isKnown = tracked?.id === id;
        let saved = await this.#records.write(id, value, deadline, isKnown ? 'exists' : 'not destroyed');
        if (!saved && isKnown && hasJustExpired(tracked)) {
          saved = await this.#records.write(id, value, deadline, 'not destroyed');
        }
        if (saved) this.#tracked.set(session, { id, atMs, deadline, lifetimeMs });
        else if (!isKnown) this.#tracked.set(session, { id, atMs, deadline: undefined, lifetimeMs });
      };
      // Saves replace each other only under the same condition.
      const isUpdate = this.#tracked.get(session)?.id === id;
      await (isUpdate ? this.#pending.overwrite(id, 'update', save) : this.#pending.write([id], save));
    });
  }

  /**
   * Replaces only the cookie. If another process writes the session meanwhile, that write stays: it has replaced the
   * cookie too, so the result is that of this touch followed by that write.
   *
   * Another request may have changed the cookie's lifetime since this one loaded it, as "remember me" does. A request that
   * has not changed the lifetime itself then leaves the session alone, which that other request has just renewed.
   */
  override touch(id: string, session: SessionData, callback?: Callback): void {
    this.#report('write', callback, async () => {
      const [copy, deadline] = [JSON.stringify({ cookie: session.cookie }), deadlineOf(session)];
      const lifetimeMs = lifetimeMsOf(session);
      const tracked = this.#tracked.get(session);
      const keepsLifetime = tracked?.id === id && areSameLifetime(tracked.lifetimeMs, lifetimeMs);
      const isDue = (stored: SessionData): boolean =>
        !keepsLifetime || areSameLifetime(lifetimeMsOf(stored), lifetimeMs);
      const renew = (): Promise<void> =>
        this.#records.renew(id, JSON.parse(copy) as Partial<SessionData>, deadline, isDue);
      // A touch that may be skipped must not replace one that changes the lifetime.
      await this.#pending.overwrite(id, keepsLifetime ? 'renew' : 'touch', () => this.#breaker.run(id, renew));
    });
  }

  destroy(id: string, callback?: Callback): void {
    this.#report('write', callback, () => this.#destroy(id));
  }

  /** Returns the sessions by id, as express-session's MemoryStore does. They show one instant. */
  override all(callback: Callback<Record<string, SessionData>>): void {
    const list = async (): Promise<Record<string, SessionData>> => {
      const atMs = Date.now();
      const sessions: [string, SessionData][] = [];
      for await (const [id, session] of this.#records.list()) sessions.push([id, this.#loaded(id, session, atMs)]);
      return Object.fromEntries(sessions);
    };
    this.#reportAfterWrites('read', callback, () => withNewSnapshots(list));
  }

  /** Reads every session, because a count of the keys would include those that expired during downtime. */
  override length(callback: Callback<number>): void {
    const count = async (): Promise<number> => {
      let sessions = 0;
      for await (const _ of this.#records.list()) sessions += 1;
      return sessions;
    };
    this.#reportAfterWrites('read', callback, () => withNewSnapshots(count));
  }

  /** Destroys every session. Not atomic: a session that is created meanwhile may survive. */
  override clear(callback?: Callback): void {
    this.#reportAfterWrites('write', callback, async () => {
      const ids: string[] = [];
      const destroyListed = (): Promise<unknown> => Promise.all(ids.splice(0).map((id) => this.#destroy(id)));
      for await (const id of this.#records.ids()) {
        if (ids.push(id) === destroysInFlightMax) await destroyListed();
      }
      await destroyListed();
    });
  }

  /** Calls back outside the promise, so that an exception in the callback is not mistaken for a failed call. */
  #report<Result>(kind: 'read' | 'write', callback: Callback<Result> | undefined, call: () => Promise<Result>): void {
    this.#connection[kind](call).then(
      (result) => typeof callback === 'function' && process.nextTick(callback, null, result),
      (error: unknown) => {
        if (typeof callback === 'function') process.nextTick(callback, error);
        else warn(error);
      },
    );
  }

  #reportAfterWrites<Result>(
    kind: 'read' | 'write',
    callback: Callback<Result> | undefined,
    call: () => Promise<Result>,
  ): void {
    this.#report(kind, callback, () => this.#pending.after('all', call));
  }

  #destroy(id: string): Promise<void> {
    return this.#pending.write([id], () => this.#records.destroy(id));
  }

  #loaded(id: string, session: SessionData, atMs: number): SessionData {
    this.#tracked.set(session, { id, atMs, deadline: deadlineOf(session), lifetimeMs: lifetimeMsOf(session) });
    return session;
  }
}

export default FlotillaSessionStore;

/** A cookie that ends with the browser has the lifetime `Infinity`. */
function lifetimeMsOf({ cookie }: Partial<SessionData>): number {
  return typeof cookie?.originalMaxAge === 'number' ? cookie.originalMaxAge : Infinity;
}

function areSameLifetime(oneMs: number, otherMs: number): boolean {
  return oneMs === otherMs || Math.abs(oneMs - otherMs) < lifetimeDriftMsMax;
}

function hasJustExpired({ atMs, deadline = Infinity }: Tracked): boolean {
  return deadline <= Date.now() && Date.now() - atMs < revivalMsMax;
}
