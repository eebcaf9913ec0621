/**
 * Labels a failed call `not_applied` or `unknown`.
 *
 * Safety: a node's label covers only the attempt that it refused, but applications act on `not_applied` as a statement
 * about the write. Once any attempt may have taken effect, the outcome therefore stays `unknown` until the partition's
 * log decides it: the log returns the first recorded result to every attempt with the same idempotency key.
 */
import { asSentence } from '../../api/errors.ts';
import type { Refusal } from './responses.ts';
import { FlotillaError } from '../flotilla-error.ts';

/** How a call that changes state may be retried. A read sets none of these. */
export interface RetryPolicy {
  /** Every attempt carries this key, so the write is applied at most once. */
  readonly idempotencyKey?: string;
  /** The application supplied the key, so an earlier call, even from another process, may have used it. */
  readonly keySupplied?: boolean;
  /** An attempt with this key, in a shared request, may already have taken effect. */
  readonly sentBefore?: true;
  /** A change without an idempotency key, resent only after an attempt that certainly had no effect. */
  readonly once?: true;
  /** A change without an idempotency key that is harmless to apply twice. */
  readonly repeatable?: true;
  /** Replaces the usual advice after an error whose outcome is unknown. */
  readonly advice?: (code: string) => string;
}

const decidedByLog: ReadonlySet<string> = new Set([
  'key_not_found',
  'precondition_failed',
  'not_an_integer',
  'integer_overflow',
  'idempotency_key_reused',
]);

/** Whether the error is a result recorded in the partition's log, which no retry changes. */
export function isDecided(code: string): boolean {
  return decidedByLog.has(code);
}

export function changesState({ idempotencyKey, once, repeatable }: RetryPolicy): boolean {
  return idempotencyKey !== undefined || once === true || repeatable === true;
}

/** The error for a call that ends with `refusal`. `mayApply`: one of its attempts may have taken effect. */
export function labelledError(refusal: Refusal, policy: RetryPolicy, mayApply: boolean): FlotillaError {
  const details = { ...refusal, idempotencyKey: policy.idempotencyKey };
  if (refusal.code === 'session_expired' && !mayApply && policy.keySupplied !== true) {
    // The node cannot tell whether there was an earlier attempt, but the client knows that there was none.
    const detail = "The cluster refused this client's retry slot. Retry, and check that the nodes' clocks agree.";
    return new FlotillaError({ ...details, detail, outcome: 'not_applied', retryable: true });
  }
  const undecided = changesState(policy) && !decidedByLog.has(refusal.code);
  if (undecided && (mayApply || refusal.outcome === 'unknown')) {
    const retryable = refusal.retryable && policy.repeatable === true;
    const detail = `${asSentence(refusal.detail)} ${policy.advice?.(refusal.code) ?? adviceFor(policy)}`.trimEnd();
    return new FlotillaError({ ...details, detail, outcome: 'unknown', retryable });
  }
  if (undecided && policy.keySupplied === true) {
    // `retryable` stays as it is: repeating this call repeats its key.
    const detail = asSentence(refusal.detail) + earlierCallNote;
    return new FlotillaError({ ...details, detail, outcome: 'unknown' });
  }
  return new FlotillaError({ ...details, outcome: 'not_applied' });
}

const earlierCallNote = ' This call changed nothing, but an earlier one with its idempotencyKey may have.';

/** The reverse of `labelledError` for a transient failure of a call that had no effect. Undefined for other errors. */
export function transientRefusalOf({ code, detail, status, outcome, retryable }: FlotillaError): Refusal | undefined {
  const hasNote = detail.endsWith(earlierCallNote);
  if (!retryable || (outcome !== 'not_applied' && !hasNote)) return undefined;
  const own = hasNote ? detail.slice(0, -earlierCallNote.length) : detail;
  return { code, detail: own, status, outcome: 'not_applied', retryable };
}

function adviceFor({ once, repeatable }: RetryPolicy): string {
  if (once === true) return 'The change may have been committed. Check the cluster status before retrying.';
  if (repeatable === true) return 'The change may have been applied; it is safe to repeat.';
  return 'The write may have been applied, or may still be: repeat it with the idempotencyKey of this error.';
}
