/** How much of a call's time one attempt gets, in the client and at the node. */
import type { Call } from './call.ts';
import { hasLargeBody } from './flows.ts';
import { clientLimits } from '../limits.ts';

export interface AttemptTimes {
  readonly timeoutMs: number;
  /** After this long without a response, a pooled connection counts as dead. The node must respond sooner. */
  readonly silenceMs: number;
}

interface Circumstances {
  readonly leftMs: number;
  readonly isOnlyNode: boolean;
  readonly isFirst: boolean;
}

type Timeouts = Pick<Call, 'timeoutMs' | 'waitMs'>;

/** The time that one node gets while others could be tried. */
export function attemptMsOf({ timeoutMs, waitMs = 0 }: Timeouts): number {
  return timeoutMs * clientLimits.attemptShare + waitMs;
}

/** If only one node is known, it gets all the time, but a first attempt leaves enough to replace a dead connection. */
export function attemptTimes(call: Timeouts, { leftMs, isOnlyNode, isFirst }: Circumstances): AttemptTimes {
  const timeoutMs = isOnlyNode ? leftMs : Math.min(leftMs, attemptMsOf(call));
  const silenceMs = isFirst ? Math.max(attemptMsOf(call), clientLimits.pooledSilenceMsMin) : Infinity;
  return { timeoutMs, silenceMs: Math.min(timeoutMs, silenceMs) };
}

/**
 * Whether the call cannot be resent or may need all its time. A retry of a long batch would first replay all that the
 * node had applied.
 */
export function hasOneAttempt(call: Call, isOnlyNode: boolean): boolean {
  const isLongBatch = call.path === '/v1/batch' && (call.body?.length ?? 0) > clientLimits.shortBatchBytesMax;
  return call.once === true || (isOnlyNode && (isLongBatch || hasLargeBody(call)));
}

/** How long the node may hold a request. It gives up a little before the client, so that its reason still arrives. */
export function waitHeaders(timeoutMs: number): Record<string, string> {
  const nodeTimeoutMs = Math.max(1, Math.floor(timeoutMs * clientLimits.nodeTimeoutShare));
  return { 'Flotilla-Timeout-Ms': String(nodeTimeoutMs), 'Flotilla-Fail-On-Stall': 'true' };
}
