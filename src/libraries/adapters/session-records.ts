/**
 * The keys of sessions. The id is a hash tag, so all keys of one session share a partition and its clock.
 *
 * - `live/{ID}` holds the session as JSON. Its content type has the time at which the session ends.
 * - `expiry/{ID}` is empty. Versions 0.3 to 0.9 wrote it with the session's TTL if the cookie had a deadline.
 * - `destroyed/{ID}` is the tombstone.
 *
 * The TTL only frees the space. It can outlast the session, because it pauses while the cluster is down and while the key
 * is in an export.
 *
 * A session that was saved before version 0.9 has no end in its content type, and ends with its cookie. The exception is
 * one of version 0.2, which renewed the TTL without the cookie, so that the TTL is its true deadline. It is recognized by
 * having no `expiry` key.
 */
import type { SessionData } from 'express-session';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, ScanEntry, Store } from '../../client/connect.ts';
import { maybeSet } from '../common/conditional-set.ts';
import { latest } from '../common/latest.ts';

export type SessionCalls = Pick<Store, 'get' | 'set' | 'txn' | 'scan'>;

type SessionEntry = Pick<Entry, 'etag' | 'json' | 'contentType'>;

export interface StoredSession {
  readonly session: SessionData;
  readonly etag: string;
}

/** A write happens only if the session has this ETag, if it exists, or if its id has no tombstone. */
export type Condition = { readonly etag: string } | 'exists' | 'not destroyed';

export const tombstoneTtlMs = 86_400_000;
/** An import writes a session's keys at different times, so `live` may outlast `expiry` by about this much. */
const importGapMsMax = 60_000;
/** The limit for `list`. */
const readsInFlightMax = 256;
/** They bound the memory for the sessions of requests in flight. The touch of any other session reads it again. */
const loadedSessionsMax = 1000;
const loadedBytesMax = 16 * 1024;

export class SessionRecords {
  readonly #store: SessionCalls;
  readonly #prefix: string;
  readonly #ttlMs: number;
  /** The entries that `load` has read and that this object has not written since, by id, with the oldest first. */
  readonly #loaded = new Map<string, Entry>();

  /** `ttlMs` applies to a session whose cookie has no deadline. */
  constructor(store: SessionCalls, prefix: string, ttlMs: number) {
    this.#store = store;
    this.#prefix = prefix;
    this.#ttlMs = ttlMs;
  }

  async read(id: string): Promise<StoredSession | undefined> {
    return this.#sessionOf(id, await this.#store.get(this.#key('live', id)));
  }

  /** Like `read`, for a request that will probably end with `renew`. */
  async load(id: string): Promise<StoredSession | undefined> {
    const entry = await this.#store.get(this.#key('live', id));
    this.#loaded.delete(id);
    if (entry !== undefined && entry.value.length <= loadedBytesMax) this.#loaded.set(id, entry);
    if (this.#loaded.size > loadedSessionsMax) this.#loaded.delete(this.#loaded.keys().next().value as string);
    return this.#sessionOf(id, entry);
  }

  /**
   * Replaces some fields of a live session, if `isDue` holds for it. If another process writes it during this call, that write stays.
   *
   * Safety: the entry from `load` may be of any age. The write compares its ETag, which never recurs, so it applies only
   * if a new read would have returned the same entry. Whether the session has ended is judged by the time of this call.
   * A write that has replaced that entry may have come before this call, so the session is then read and renewed again.
   */
  async renew(
    id: string,
    fields: Partial<SessionData>,
    deadline: number | undefined,
    isDue: (stored: SessionData) => boolean,
  ): Promise<void> {
    const maybeRenew = async (stored: StoredSession | undefined): Promise<boolean> =>
      stored !== undefined &&
      isDue(stored.session) &&
      this.write(id, JSON.stringify({ ...stored.session, ...fields }), deadline, { etag: stored.etag });
    const loaded = this.#loaded.get(id);
    if (loaded !== undefined && (await maybeRenew(await this.#sessionOf(id, loaded)))) return;
    await maybeRenew(await this.read(id));
  }

  /** Shows one instant, except that a session of before version 0.9 whose cookie has expired is read again. */
  async *list(): AsyncGenerator<[id: string, session: SessionData]> {
    const entries: ScanEntry[] = [];
    const checkListed = async (): Promise<[string, SessionData][]> => {
      const checks = entries.splice(0).map(async (entry): Promise<[string, SessionData][]> => {
        const id = this.#idOf(entry.keyText);
        const stored = await this.#sessionOf(id, { ...entry, contentType: entry.metadata?.contentType ?? '' });
        return stored === undefined ? [] : [[id, stored.session]];
      });
      return (await Promise.all(checks)).flat();
    };
    for await (const entry of this.#store.scan(this.#livePrefix, { metadata: true })) {
      if (entries.push(entry) === readsInFlightMax) yield* await checkListed();
    }
    yield* await checkListed();
  }

  /** Includes sessions that have expired but are still stored. */
  async *ids(): AsyncGenerator<string> {
    const keys = this.#store.scan(this.#livePrefix, { keysOnly: true, ...latest });
    for await (const { keyText } of keys) yield this.#idOf(keyText);
  }

  /** Returns whether the condition held. */
  async write(id: string, value: string, deadline: number | undefined, condition: Condition): Promise<boolean> {
    const key = this.#key('live', id);
    const nowMs = Date.now();
    const end = deadline ?? nowMs + this.#ttlMs;
    const ttl = `${Math.min(Math.max(1, end - nowMs), ttlMsMax)}ms`;
    const options = { ttl, contentType: `application/json; expires=${end}` };
    this.#loaded.delete(id);
    if (condition !== 'not destroyed') {
      const ifMatch = condition === 'exists' ? '*' : condition.etag;
      return (await maybeSet(this.#store, key, value, { ...options, ifMatch })) !== undefined;
    }
    const { succeeded } = await this.#store.txn({
      compare: [{ key: this.#key('destroyed', id), exists: false }],
      then: [{ op: 'put', key, value, ...options }],
    });
    return succeeded;
  }

  async destroy(id: string): Promise<void> {
    this.#loaded.delete(id);
    await this.#store.txn({
      then: [
        { op: 'delete', key: this.#key('live', id) },
        { op: 'delete', key: this.#key('expiry', id) },
        { op: 'put', key: this.#key('destroyed', id), value: '', ttl: `${tombstoneTtlMs}ms` },
      ],
    });
  }

  /** Each call parses the entry again, because the application changes the object that it gets. */
  async #sessionOf(id: string, entry: SessionEntry | undefined): Promise<StoredSession | undefined> {
    if (entry === undefined) return undefined;
    const session = entry.json<SessionData>();
    if (isLive(entry, session)) return { session, etag: entry.etag };
    return storedEndOf(entry) === undefined ? this.#readWithExpiryKey(id) : undefined;
  }

  async #readWithExpiryKey(id: string): Promise<StoredSession | undefined> {
    const { results } = await this.#store.txn({
      then: [
        { op: 'get', key: this.#key('live', id) },
        { op: 'get', key: this.#key('expiry', id) },
      ],
    });
    const [{ entry }, { entry: expiry }] = results;
    if (entry === undefined) return undefined;
    const session = entry.json<SessionData>();
    if (isLive(entry, session)) return { session, etag: entry.etag };
    const ttlEnd = entry.expiresAt?.getTime() ?? 0;
    const ttlIsDeadline = storedEndOf(entry) === undefined && expiry === undefined;
    if (!ttlIsDeadline || ttlEnd <= Date.now() + importGapMsMax) return undefined;
    Object.assign(session.cookie, { expires: new Date(ttlEnd).toISOString() });
    return { session, etag: entry.etag };
  }

  #key(kind: 'live' | 'expiry' | 'destroyed', id: string): string {
    return `${this.#prefix}${kind}/{${id.replaceAll(/[%{}]/g, encodeURIComponent)}}`;
  }

  get #livePrefix(): string {
    return `${this.#prefix}live/{`;
  }

  #idOf(key: string): string {
    return decodeURIComponent(key.slice(this.#livePrefix.length, -1));
  }
}

function isLive(entry: SessionEntry, session: SessionData): boolean {
  return Math.min(storedEndOf(entry) ?? Infinity, deadlineOf(session) ?? Infinity) > Date.now();
}

/** In ms since the epoch. */
function storedEndOf({ contentType }: SessionEntry): number | undefined {
  const end = /; expires=(-?\d+)$/.exec(contentType)?.[1];
  return end === undefined ? undefined : Number(end);
}

/** When the cookie expires, in ms since the epoch. */
export function deadlineOf({ cookie }: Partial<SessionData>): number | undefined {
  // A `Date`, or its text in a stored session. A cookie that ends with the browser has null or `false`.
  const deadline = new Date(cookie?.expires || NaN).getTime();
  return Number.isNaN(deadline) ? undefined : deadline;
}
