/** Converts the outcome of a failed request to an HTTP error. */
import { assert, unreachable } from '../../base/assert.ts';
import type { KvOutcome } from '../../cluster/routing/requests.ts';
import type { KeyOutcome } from '../service/kv-service.ts';
import { lockedDetailOf } from '../service/refusal.ts';
import { failure, refusalFailure, type Failure } from './failure.ts';

const retryAfter = ['Retry-After', '1'] as const;
const restoringDetail =
  'The cluster is being restored from a backup. Retry when that has finished. If the restore was interrupted, an ' +
  'administrator must run "flotilla restore" again, or "flotilla restore --abort".';

/** `target` is the raw path and query, which a redirect repeats. */
export function outcomeFailure(outcome: KeyOutcome, kind: 'read' | 'watch' | 'write', target: string): Failure {
  switch (outcome.type) {
    case 'refused':
      return refusalFailure(outcome);
    case 'not_leader':
      return notLeader(outcome, target);
    case 'no_leader':
    case 'partition_stopped':
    case 'disk_full':
      return unavailable(outcome.type, outcome.detail, outcome.partition);
    case 'conflict': {
      // A read gets 503 for a locked key, because HTTP clients and proxies retry that status, and not 409.
      const code = kind === 'read' ? 'no_leader' : 'txn_conflict';
      const locked = unavailable(code, lockedDetailOf(outcome.key), outcome.partition);
      return outcome.stalled === true ? { ...locked, stalled: true } : locked;
    }
    case 'restoring':
      return unavailable(outcome.type, restoringDetail, outcome.partition);
    case 'overloaded':
      return overloaded(outcome);
    case 'shutting_down':
      return failure('shutting_down', 'This node is shutting down. Try another node.', { headers: retryAfter });
    case 'unknown':
      // A read changes nothing, so its outcome is never unknown. It is reported as having found no leader.
      if (kind !== 'write') return unavailable('no_leader', outcome.detail, outcome.partition);
      return unknownOutcome(outcome);
    case 'in_progress':
      if (kind !== 'write') return unavailable('no_leader', outcome.detail, outcome.partition);
      return failure(
        'request_in_progress',
        `An earlier request with this Idempotency-Key is still in progress: ${outcome.detail}`,
        {
          partition: outcome.partition,
          headers: ['Flotilla-Partition', String(outcome.partition), ...retryAfter],
        },
      );
    case 'too_stale':
      return unavailable(outcome.type, outcome.detail, outcome.partition);
    case 'value':
    case 'stale_value':
    case 'values':
    case 'point':
    case 'done':
      assert(false, () => `unexpected outcome ${outcome.type} for a ${kind}`);
      break;
    default:
      return unreachable(outcome);
  }
}

function notLeader(outcome: Extract<KvOutcome, { type: 'not_leader' }>, target: string): Failure {
  const { hint, http, partition } = outcome;
  return failure(
    'not_leader',
    `The leader for this key is ${hint.nodeId}. Follow the redirect (curl -L), or add ?route=forward.`,
    {
      partition,
      leader: hint.nodeId,
      headers: [
        'Location',
        `${http}${target}`,
        'Flotilla-Leader',
        hint.nodeId,
        'Flotilla-Partition',
        String(partition),
        'Flotilla-Term',
        String(hint.term),
      ],
    },
  );
}

export function unknownOutcome({
  partition,
  detail,
}: {
  readonly partition: number;
  readonly detail: string;
}): Failure {
  return failure('outcome_unknown', detail, { partition, headers: ['Flotilla-Partition', String(partition)] });
}

/** `Retry-After` is the time that the current queue needs, rounded up to whole seconds. */
function overloaded({
  partition,
  detail,
  retryAfterMs,
  awaitsCut,
}: Extract<KvOutcome, { type: 'overloaded' }>): Failure {
  const seconds = Math.max(1, Math.ceil(retryAfterMs / 1000));
  const headers = ['Flotilla-Partition', String(partition), 'Retry-After', String(seconds)];
  if (awaitsCut === true) headers.push('Flotilla-Scan', 'waiting');
  return failure('overloaded', detail, { partition, headers });
}

export function unavailable(
  code:
    | 'no_leader'
    | 'too_stale'
    | 'leader_not_moved'
    | 'partition_stopped'
    | 'disk_full'
    | 'restoring'
    | 'txn_conflict',
  detail: string,
  partition: number,
): Failure {
  return failure(code, detail, { partition, headers: ['Flotilla-Partition', String(partition), ...retryAfter] });
}
