/** Option and event types of `store.watch` and `store.mirror`. */
import type { CallOptions, Content, Key } from '../options.ts';

/** `timeoutMs` applies only to starting the watch. An established watch has no time limit. */
export interface WatchOptions extends CallOptions {
  /** Only keys with this prefix. Default: all keys. */
  readonly prefix?: Key;
  /** Only this key. Cannot be combined with `prefix`. */
  readonly key?: Key;
  /**
   * Resumes after this cursor, taken from `watchCursor` or from an event for the same key or prefix. Default: start
   * now. After `cursor_expired`, discard your copy and start over with `initial`.
   */
  readonly from?: string | null | undefined;
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal;
  /** Also yields a bookmark with the current cursor every few seconds. Default false. */
  readonly bookmarks?: boolean;
}

export interface InitialWatchOptions extends WatchOptions {
  /**
   * First yields the current entries as puts, then one `synced` event, then changes. In a listing of more than 10,000
   * keys or 8 MiB, or one that is interrupted, changes to keys already listed can precede `synced`. Can be combined
   * with `from` only if that cursor was yielded before `synced`.
   */
  readonly initial: boolean | undefined;
}

export interface TransactionWatchOptions extends WatchOptions, Partial<Pick<InitialWatchOptions, 'initial'>> {
  /**
   * Yields one `transaction` event for each write or transaction, with all its watched changes, in place of an event
   * for each change. With `initial`, the listing still comes as puts, and the state at `synced` splits no transaction.
   */
  readonly transactions: true;
}

export interface WatchCursorOptions extends Pick<WatchOptions, 'prefix' | 'key'>, CallOptions {
  /** Returns a cursor between transactions, for a watch with `transactions`. Default false. */
  readonly transactions?: boolean;
}

interface ChangeOfKey {
  /** A string if the key is valid UTF-8, otherwise bytes. Other calls accept either. */
  readonly key: Key;
  /** The key as UTF-8. Invalid bytes become U+FFFD, so pass `key` to other calls. */
  readonly keyText: string;
  /**
   * The revision of the change. A key's revisions never fall, but a put can share one with the `expire` before it. To
   * ignore changes that you have already read, skip only those with a lower revision.
   */
  readonly revision: number;
  readonly etag: string;
  readonly partition: number;
  /** Pass this as `from` to resume after this event. */
  readonly cursor: string;
}

export interface WatchPut extends ChangeOfKey, Content {
  readonly type: 'put';
  readonly contentType: string;
}

export interface WatchRemoval extends ChangeOfKey {
  /** `expire` means that the key's TTL elapsed. If a write replaces the key first, only its put may be reported. */
  readonly type: 'delete' | 'expire';
}

export type WatchChange = WatchPut | WatchRemoval;

/**
 * A progress notification: every change acknowledged before the node's last progress check has been delivered. With
 * `initial`, that holds from `synced` on. The first bookmark arrives as soon as the watch is established, and with `from`
 * it only repeats that cursor. After a lost connection, the next one arrives once the watch has caught up.
 */
export interface WatchBookmark {
  readonly type: 'bookmark';
  readonly cursor: string;
}

/** Ends the listing of a watch with `initial`. The events so far add up to the current entries. */
export interface WatchSynced {
  readonly type: 'synced';
  readonly cursor: string;
}

export type WatchEvent = WatchChange | WatchBookmark | WatchSynced;

export type TransactionChange = Omit<WatchPut, 'cursor'> | Omit<WatchRemoval, 'cursor'>;

/**
 * All the watched changes of one write or transaction. Concurrent transactions whose order cannot be told come as one
 * event, in which a key can change several times.
 */
export interface WatchTransaction {
  readonly type: 'transaction';
  /** Never empty. Apply them in order. */
  readonly changes: readonly TransactionChange[];
  /** Pass this as `from`, with `transactions`, to resume after this event. */
  readonly cursor: string;
}

/** In a watch with `transactions`, a `WatchChange` occurs only before `synced`. */
export type TransactionWatchEvent = WatchEvent | WatchTransaction;

export interface MirrorOptions {
  /** The longest wait for the first listing to start, and then for each entry. Default: the store's timeout. */
  readonly timeoutMs?: number;
  /** Aborting this signal closes the mirror. Before the mirror is ready, the call fails with `aborted`. */
  readonly signal?: AbortSignal;
}

export type MirrorEntry = Omit<WatchPut, 'type' | 'cursor' | 'partition'>;

/** `previous` is the entry that the mirror held before the change. */
export type MirrorChange =
  | {
      readonly type: 'put';
      readonly key: MirrorEntry['key'];
      readonly entry: MirrorEntry;
      readonly previous: MirrorEntry | undefined;
    }
  | {
      readonly type: 'delete' | 'expire';
      readonly key: MirrorEntry['key'];
      readonly entry: undefined;
      readonly previous: MirrorEntry;
    };

/** The changes of one write, transaction or catch-up, which the mirror has applied together. */
export interface MirrorTransaction {
  /** Never empty. */
  readonly changes: readonly MirrorChange[];
}

/** The argument of a listener, by event name. */
export interface MirrorEvents {
  /**
   * The mirror has applied a change, and the rest of its transaction or catch-up. After a long backlog it reports only
   * the last change of each key. After a new listing it reports the net differences, and an expired key as deleted.
   */
  readonly change: MirrorChange;
  /** Follows the `change` events of a write or transaction, or all those with which the mirror has caught up. */
  readonly transaction: MirrorTransaction;
  /** The mirror has stopped for good, as after a revoked token, and its reads throw. Outages are not errors. */
  readonly error: Error;
}
