/**
 * The keys of sessions. The id is a hash tag, so all keys of one session share a partition and its clock.
 *
 * - `live/{ID}` holds the session as JSON.
 * - `expiry/{ID}` is empty, and is written with the session and the same TTL if the cookie has a deadline.
 * - `destroyed/{ID}` is the tombstone.
 *
 * A TTL can outlast the stored deadline for two reasons. TTLs pause while the cluster is down, and the session must
 * still end with its cookie. And version 0.2 renews the TTL without the cookie, so there the TTL is the true deadline.
 * Downtime moves the TTLs of `live` and `expiry` alike, whereas version 0.2 moves only the first.
 */
import type { SessionData } from 'express-session';
import { ttlMsMax } from '../../api/ttl.ts';
import type { Entry, Store } from '../connect.ts';

export type SessionCalls = Pick<Store, 'get' | 'txn' | 'scan'>;

export interface StoredSession {
  readonly session: SessionData;
  readonly etag: string;
}

/** A write happens only if the session has this ETag, if it exists, or if its id has no tombstone. */
export type Condition = { readonly etag: string } | 'exists' | 'not destroyed';

type SessionEntry = Pick<Entry, 'json' | 'etag' | 'expiresAt'>;

export const tombstoneTtlMs = 86_400_000;
/** A TTL starts when the leader receives the write, so it normally ends a little after the cookie. */
const ttlLagMsMax = 1000;
/** A node converts each TTL in a response to a time of day separately. */
const conversionErrorMsMax = 100;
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
    return entry && this.#unlessExpired(id, entry);
  }

  async *list(): AsyncGenerator<[id: string, session: SessionData]> {
    const entries: (SessionEntry & { readonly keyText: string })[] = [];
    const checkListed = async (): Promise<[string, SessionData][]> => {
      const checks = entries.splice(0).map(async (entry): Promise<[string, SessionData][]> => {
        const id = this.#idOf(entry.keyText);
        const stored = await this.#unlessExpired(id, entry);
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
    const ttl = `${deadline === undefined ? this.#ttlMs : Math.min(Math.max(1, deadline - Date.now()), ttlMsMax)}ms`;
    const { succeeded } = await this.#store.txn({
      compare: [
        condition === 'not destroyed'
          ? { key: this.#key('destroyed', id), exists: false }
          : { key, ...(condition === 'exists' ? { exists: true } : condition) },
      ],
      then: [
        { op: 'put', key, value, ttl, contentType: 'application/json' },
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

  async #unlessExpired(id: string, entry: SessionEntry): Promise<StoredSession | undefined> {
    const session = entry.json<SessionData>();
    const deadline = deadlineOf(session) ?? Infinity;
    const ttlAgrees = (entry.expiresAt?.getTime() ?? deadline) <= deadline + ttlLagMsMax;
    return deadline > Date.now() && ttlAgrees ? { session, etag: entry.etag } : this.#readWithExpiryKey(id);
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
    const [deadline, ttlEnd] = [deadlineOf(session), entry.expiresAt];
    if (deadline === undefined) return { session, etag: entry.etag };
    const ttlIsDeadline =
      ttlEnd !== undefined && Math.abs(ttlEnd.getTime() - (expiry?.expiresAt?.getTime() ?? 0)) > conversionErrorMsMax;
    if (ttlIsDeadline) Object.assign(session.cookie, { expires: ttlEnd.toISOString() });
    return ttlIsDeadline || deadline > Date.now() ? { session, etag: entry.etag } : undefined;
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

/** When the cookie expires, in ms since the epoch. */
export function deadlineOf({ cookie }: Partial<SessionData>): number | undefined {
  // A `Date`, or its text in a stored session. A cookie that ends with the browser has null or `false`.
  const deadline = new Date(cookie?.expires || NaN).getTime();
  return Number.isNaN(deadline) ? undefined : deadline;
}
