/** The authorization hook. `KvService` calls it for every key and range of an operation before it sends anything. */
import type { Refusal } from './refusal.ts';

/** The identity on whose behalf an operation runs. Protocols establish it. There are no credentials yet. */
export interface Principal {
  readonly type: 'anonymous';
}

export const anonymous: Principal = { type: 'anonymous' };

export type AccessKind = 'read' | 'write';

/** The keys with `from` <= key < `to` in byte order. Without `to` there is no upper bound. */
export interface KeyBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

/** Returns undefined if the access is allowed. It runs on the single-key hot path. */
export type Authorize = (principal: Principal, kind: AccessKind, keys: Uint8Array | KeyBounds) => Refusal | undefined;

export const allowAll: Authorize = () => undefined;
