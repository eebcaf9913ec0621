/** Option and event types of `store.watch`. */
import type { CallOptions, Content, Key } from './options.ts';

/** `timeoutMs` applies only to starting the watch. An established watch has no time limit. */
export interface WatchOptions extends CallOptions {
  /** Only keys with this prefix. Default: all keys. */
  readonly prefix?: Key;
  /** Only this key. Cannot be combined with `prefix`. */
  readonly key?: Key;
  /**
   * Resumes after this cursor, taken from `watchCursor` or from an event for the same key or prefix. Default: start
   * now. After `cursor_expired`, take a new cursor, read the keys, then watch from that cursor.
   */
  readonly from?: string;
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal;
  /** Also yields a bookmark with the current cursor every few seconds. Default false. */
  readonly bookmarks?: boolean;
}

export type WatchCursorOptions = Pick<WatchOptions, 'prefix' | 'key'> & CallOptions;

interface ChangeOfKey {
  /** A string if the key is valid UTF-8, otherwise bytes. Other calls accept either. */
  readonly key: Key;
  /** The key as UTF-8. Invalid bytes become U+FFFD, so pass `key` to other calls. */
  readonly keyText: string;
  /** The revision of the change. A key's revisions increase over time. */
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
  /** `expire` means that the key's TTL elapsed. */
  readonly type: 'delete' | 'expire';
}

export type WatchChange = WatchPut | WatchRemoval;

/**
 * A progress notification: every change acknowledged before the node's last progress check has been delivered. The
 * first bookmark arrives as soon as the watch is established.
 */
export interface WatchBookmark {
  readonly type: 'bookmark';
  readonly cursor: string;
}
