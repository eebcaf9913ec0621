/** What the application's thread and the node's thread share. */
import type { MessagePort } from 'node:worker_threads';
import { asError } from '../base/errors.ts';

/** The node's address in status and in its data directory: the default of `flotilla start`. Nothing listens there. */
export const nodeUrl = 'http://127.0.0.1:7001';

export interface ThreadData {
  /** Absolute. */
  readonly directory: string;
  readonly isTemporary: boolean;
}

export type ToNode = { readonly type: 'connection'; readonly port: MessagePort } | { readonly type: 'stop' };

export type FromNode = { readonly type: 'ready' } | { readonly type: 'failed'; readonly failure: Failure };

export interface Failure {
  readonly code: 'directory_in_use' | 'cluster_member' | 'storage_failed';
  /** A clause, without a full stop. */
  readonly reason: string;
  readonly cause?: Error;
}

export function failureOf(error: unknown): Failure {
  const cause = asError(error);
  return { code: 'storage_failed', reason: cause.message, cause };
}
