import type { Origin } from '../cluster/routing/requests.ts';

/** An operation that the service rejected. Nothing was changed. */
export interface Refusal {
  readonly type: 'refused';
  /** A code of `api/errors.ts`. Only `overloaded` is worth a retry. */
  readonly code: 'invalid_request' | 'invalid_key' | 'value_too_large' | 'cross_partition' | 'overloaded';
  /** For the user: what was wrong and what to do. */
  readonly detail: string;
  /** Set if a partition rejected the operation when it applied it. */
  readonly origin?: Origin;
}

export function refusal(code: Refusal['code'], detail: string): Refusal {
  return { type: 'refused', code, detail };
}
