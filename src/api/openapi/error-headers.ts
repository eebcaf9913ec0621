/** The headers that an error may carry, in addition to those of every response. */
import type { ErrorCode } from '../errors.ts';
import { origin } from './keys.ts';
import type { HeaderName } from './parameters.ts';

const ofWrite = [...origin, 'Idempotency-Replayed'] as const;
const ofReadOrWrite = [...ofWrite, 'Flotilla-Consistency', 'Flotilla-Staleness-Ms'] as const;

export function headersOf(code: ErrorCode): readonly HeaderName[] {
  switch (code) {
    case 'not_leader':
      return ['Location', ...origin];
    case 'precondition_failed':
      return ['ETag', ...ofReadOrWrite];
    case 'key_not_found':
      return ofReadOrWrite;
    case 'lease_not_found':
    case 'not_an_integer':
    case 'integer_overflow':
    case 'value_too_large':
      return ofWrite;
    case 'idempotency_key_reused':
      return origin;
    case 'invalid_request':
    case 'outcome_unknown':
      return ['Flotilla-Partition'];
    case 'unauthenticated':
      return ['WWW-Authenticate'];
    case 'auth_unavailable':
    case 'backup_failed':
    case 'shutting_down':
      return ['Retry-After'];
    case 'overloaded':
    case 'disk_full':
    case 'no_leader':
    case 'too_stale':
    case 'leader_not_moved':
    case 'partition_stopped':
    case 'restoring':
    case 'txn_conflict':
    case 'request_in_progress':
      return ['Retry-After', 'Flotilla-Partition'];
    default:
      return [];
  }
}
