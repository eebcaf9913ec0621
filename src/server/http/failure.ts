/** An error that will be sent as problem details. */
import type { ErrorCode, Outcome } from '../../api/errors.ts';
import type { Refusal } from '../service/refusal.ts';

export interface Failure {
  readonly type: 'failure';
  readonly code: ErrorCode;
  /** For the user: what was wrong and what to do instead. */
  readonly detail: string;
  /** More headers, as name, value, name, value. */
  readonly headers?: readonly string[];
  readonly partition?: number;
  readonly leader?: string;
  readonly revision?: number;
  readonly stalled?: true;
  readonly deleted?: number;
  readonly keyBytesMax?: number;
  /** These override the error table's values for `code`. */
  readonly outcome?: Outcome;
  readonly retryable?: boolean;
}

export type FailureDetails = Omit<Failure, 'type' | 'code' | 'detail'>;

export function failure(code: ErrorCode, detail: string, details?: FailureDetails): Failure {
  return { type: 'failure', code, detail, ...details };
}

export function isFailure(value: unknown): value is Failure {
  return typeof value === 'object' && value !== null && 'type' in value && value.type === 'failure';
}

const temporaryCodes: readonly ErrorCode[] = [
  'backup_failed',
  'overloaded',
  'no_leader',
  'auth_unavailable',
  'restoring',
];

/** Renders a refusal of the service. */
export function refusalFailure({ code, detail, retryAfterS = 1 }: Refusal): Failure {
  if (code === 'unauthenticated')
    return failure(code, detail, { headers: ['WWW-Authenticate', 'Bearer realm="flotilla"'] });
  const isTemporary = temporaryCodes.includes(code);
  return failure(code, detail, isTemporary ? { headers: ['Retry-After', String(retryAfterS)] } : undefined);
}

/** `reason` comes from the scheduler. */
export function busy(reason: string): Failure {
  const detail = `This node is busy: ${reason}. Retry later, or send fewer requests at once.`;
  return failure('overloaded', detail, { headers: ['Retry-After', '1'] });
}

export function closedWhileWaiting(): Failure {
  return busy('the connection was closed while the request waited');
}
