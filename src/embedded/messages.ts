/** What the application's thread and the node's thread share. */
import type { MessagePort } from 'node:worker_threads';
import { asError } from '../base/errors.ts';
import { FileLost } from '../storage/directory/pinned-file.ts';
import type { StoreStamp } from './pinned-store.ts';

/** The node's address in status and in its data directory: the default of `flotilla start`. Nothing listens there. */
export const nodeUrl = 'http://127.0.0.1:7001';

/** A sole voter needs one disk write to lead. This only keeps `open` from hanging on a partition that cannot start. */
export const readyTimeoutMs = 60_000;

/** The longest time that a command keeps a directory from an application that starts. */
export const toolGraceMs = 10_000;

export interface Opening {
  /** Absolute. */
  readonly directory: string;
  /** `exclusive` and `temporary` stores must be the host. `shared` stores and commands may use another. */
  readonly role: 'exclusive' | 'temporary' | 'shared' | 'tool';
  /** A command that a takeover would fail. It gets `toolGraceMs` to finish, whereas others make way at once. */
  readonly needsOneHost?: boolean;
}

export interface ThreadData extends Opening {
  /** The store has used another host, so the directory was not closed in between. */
  readonly isTakeover: boolean;
  /**
   * The store has been the guest of another process that did not pass `shared`. That application cannot be a guest, so
   * the store makes way when it returns. Otherwise a script with a watch would keep it from restarting.
   */
  readonly isStandIn?: boolean;
  /** In a takeover, the only store that the thread may run. */
  readonly stamp?: StoreStamp | undefined;
  /** The socket of the host that has chosen this store as its successor. */
  readonly predecessor?: string | undefined;
}

/** The thread sets `exited[0]` to 1 when it will run no more code. */
export type WorkerData = ThreadData & { readonly exited: Int32Array };

/** `stop` closes the node, and `exit` ends the thread at once. */
export type ToNode = { readonly type: 'connection'; readonly port: MessagePort } | { readonly type: 'stop' | 'exit' };

/** `claimed`: the thread holds the lock. `resigned`: it ends, because another store is the host or is about to be. */
export type FromNode =
  | { readonly type: 'claimed' | 'ready' | 'resigned' }
  | { readonly type: 'failed'; readonly failure: Failure };

export interface Failure {
  readonly code: 'directory_in_use' | 'cluster_member' | 'storage_failed';
  /** A clause, without a full stop. */
  readonly reason: string;
  readonly cause?: Error;
  /** Waiting cannot help. After any other failure, a takeover is tried again. */
  readonly isFinal?: boolean;
}

export function failureOf(error: unknown): Failure {
  const cause = asError(error);
  return { code: 'storage_failed', reason: cause.message, cause, isFinal: error instanceof FileLost };
}
