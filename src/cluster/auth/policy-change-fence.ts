/**
 * Lets the metadata leader reject a late attempt of a policy change.
 *
 * A node repeats a change whose response is lost, and the first attempt may still be on its way. If that arrived after the
 * change had been acknowledged and undone, it would revive a revoked token or widen a narrowed role.
 *
 * Safety: each attempt names a revision that the policy had before it was sent. The leader rejects it if its role or
 * token may have changed since, and responds with the current revision. A node that still waits sends the change again with
 * that. The leader knows only the changes of its own term, so it assumes that earlier ones touched everything.
 */
import { unreachable } from '../../base/assert.ts';
import type { Term } from '../../core/raft/types.ts';
import { idOf } from '../map/policy.ts';
import type { PolicyChange } from './policy-changes.ts';

/** The policy's revision as the leader of `term` has just read it. */
export interface PolicyPosition {
  readonly term: Term;
  readonly revision: number;
}

/** Beyond this, the leader forgets them all, which costs some changes a second attempt. */
const targetsMax = 4096;

export class PolicyChangeFence {
  /** Every change after this position is in `#changedAfter`. */
  #start: PolicyPosition | undefined;
  /** For each role and token, the revision on which its latest change was based. */
  readonly #changedAfter = new Map<string, number>();

  /** Whether the target of `change` may have changed between the revision `seen` and `current`. */
  isOutdated(change: PolicyChange, seen: number, current: PolicyPosition): boolean {
    const start = this.#track(current);
    if (seen >= current.revision) return false;
    return seen < start.revision || seen <= (this.#changedAfter.get(targetOf(change)) ?? -1);
  }

  /** Call it before the write, whose outcome may stay unknown. */
  writing(change: PolicyChange, current: PolicyPosition): void {
    this.#track(current);
    this.#changedAfter.set(targetOf(change), current.revision);
  }

  #track(current: PolicyPosition): PolicyPosition {
    if (this.#start?.term === current.term && this.#changedAfter.size <= targetsMax) return this.#start;
    this.#changedAfter.clear();
    this.#start = { term: current.term, revision: current.revision };
    return this.#start;
  }
}

function targetOf(change: PolicyChange): string {
  switch (change.type) {
    case 'put_role':
      return `role ${change.role.name}`;
    case 'delete_role':
      return `role ${change.name}`;
    case 'create_token':
    case 'rotate_token':
      return `token ${idOf(change.token)}`;
    case 'revoke_token':
    case 'limit_token':
      return `token ${change.id}`;
    case 'restore':
    case 'enable':
      return change.type;
    default:
      return unreachable(change);
  }
}
