/**
 * The keys of sessions. The id is a hash tag, so all keys of one session share a partition and its clock.
 *
 * - `live/{ID}` holds the session as JSON. Its content type has the time at which the session ends.
 * - `expiry/{ID}` is empty, and is written with the session and the same TTL if the cookie has a deadline.
 * - `destroyed/{ID}` is the tombstone.
 *
 * The TTL only frees the space. It can outlast the session, because it pauses while the cluster is down and while the key
 * is in an export.
 *
 * A session that was saved before version 0.9 has no end in its content type, and ends with its cookie. The exception is
 * one of version 0.2, which renewed the TTL without the cookie, so that the TTL is its true deadline. It is recognized by
 * having no `expiry` key. Version 0.8 applies that rule to every session, so a save must still write the key.
 */
import type { SessionData } from 'express-session';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, ScanEntry, Store } from '../../client/connect.ts';

export type SessionCalls = Pick<Store, 'get' | 'txn' | 'scan'>;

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

export class SessionRecords {
  readonly #store: SessionCalls;
  readonly #prefix: string;
  readonly #ttlMs: number;

  /** `ttlMs` applies to a session whose cookie has no deadline. */
  constructor(store: SessionCalls, prefix: string, ttlMs: number) {
    this.#store = store;
    this.#prefix = prefix;
    this.#ttlMs = ttlMs;
  }

  async read(id: string): Promise<StoredSession | undefined> {
    const entry = await this.#store.get(this.#key('live', id));
    if (entry === undefined) return undefined;
    const session = entry.json<SessionData>();
    if (isLive(entry, session)) return { session, etag: entry.etag };
    return storedEndOf(entry) === undefined ? this.#readWithExpiryKey(id) : undefined;
  }

  async *list(): AsyncGenerator<[id: string, session: SessionData]> {
    const entries: ScanEntry[] = [];
    const checkListed = async (): Promise<[string, SessionData][]> => {
      const checks = entries.splice(0).map(async (entry): Promise<[string, SessionData][]> => {
        const id = this.#idOf(entry.keyText);
        const session = entry.json<SessionData>();
        if ((deadlineOf(session) ?? 0) > Date.now()) return [[id, session]];
        // A scan does not return the content type.
        const stored = await this.read(id);
        return stored === undefined ? [] : [[id, stored.session]];
      });
      return (await Promise.all(checks)).flat();
    };
    for await (const entry of this.#store.scan(this.#livePrefix)) {
      if (entries.push(entry) === readsInFlightMax) yield* await checkListed();
    }
    yield* await checkListed();
  }

  /** Includes sessions that have expired but are still stored. */
  async *ids(): AsyncGenerator<string> {
    for await (const { keyText } of this.#store.scan(this.#livePrefix, { keysOnly: true })) yield this.#idOf(keyText);
  }

  /** Returns whether the condition held. */
  async write(id: string, value: string, deadline: number | undefined, condition: Condition): Promise<boolean> {
    const key = this.#key('live', id);
    const nowMs = Date.now();
    const end = deadline ?? nowMs + this.#ttlMs;
    const ttl = `${Math.min(Math.max(1, end - nowMs), ttlMsMax)}ms`;
    const { succeeded } = await this.#store.txn({
      compare: [
        condition === 'not destroyed'
          ? { key: this.#key('destroyed', id), exists: false }
          : { key, ...(condition === 'exists' ? { exists: true } : condition) },
      ],
      then: [
        { op: 'put', key, value, ttl, contentType: `application/json; expires=${end}` },
        ...(deadline === undefined ? [] : [{ op: 'put', key: this.#key('expiry', id), value: '', ttl } as const]),
      ],
    });
    return succeeded;
  }

  async destroy(id: string): Promise<void> {
    await this.#store.txn({
      then: [
        { op: 'delete', key: this.#key('live', id) },
        { op: 'delete', key: this.#key('expiry', id) },
        { op: 'put', key: this.#key('destroyed', id), value: '', ttl: `${tombstoneTtlMs}ms` },
      ],
    });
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

function isLive(entry: Entry, session: SessionData): boolean {
  return Math.min(storedEndOf(entry) ?? Infinity, deadlineOf(session) ?? Infinity) > Date.now();
}

/** In ms since the epoch. */
function storedEndOf({ contentType }: Entry): number | undefined {
  const end = /; expires=(-?\d+)$/.exec(contentType)?.[1];
  return end === undefined ? undefined : Number(end);
}

/** When the cookie expires, in ms since the epoch. */
export function deadlineOf({ cookie }: Partial<SessionData>): number | undefined {
  // A `Date`, or its text in a stored session. A cookie that ends with the browser has null or `false`.
  const deadline = new Date(cookie?.expires || NaN).getTime();
  return Number.isNaN(deadline) ? undefined : deadline;
}
