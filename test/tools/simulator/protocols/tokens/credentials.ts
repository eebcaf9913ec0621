/**
 * What the administrator knows about its tokens and roles. A secret or grant is given once and withdrawn once, and no
 * name is used again. So a change with an unknown outcome may take effect at any time, and still cannot undo a later one.
 */
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { Principal } from '../../../../../src/server/service/access.ts';
import { checkedPrincipal } from './secured-nodes.ts';

/** A change of the policy that has been sent. */
export interface SentChange {
  readonly name: 'creation' | 'revocation' | 'rotation' | 'narrowing' | 'deletion';
  /** In true time. Infinity until it is acknowledged. */
  acknowledgedAt: number;
}

/** `change` has made the secret expire, at a wall time between these two. */
export interface SecretExpiry {
  readonly change: SentChange;
  readonly earliestMs: number;
  latestMs: number;
}

export interface IssuedSecret {
  readonly name: string;
  readonly principal: Principal;
  readonly creation: SentChange;
  /** The changes that end it at once. */
  readonly withdrawals: SentChange[];
  readonly expiries: SecretExpiry[];
  /** The nodes that have shown that they know of its creation, and of a withdrawal. */
  readonly acceptedBy: Set<NodeId>;
  readonly refusedBy: Set<NodeId>;
}

/** Read and write access to a prefix, which a role has had since before its token was created. */
export interface PrefixGrant {
  readonly prefix: string;
  readonly withdrawals: SentChange[];
  /** The nodes that have shown that they know of a withdrawal. */
  readonly refusedBy: Set<NodeId>;
}

/** What a request relies on. Without a grant, it needs only a valid token. */
export interface Claim {
  readonly secret: IssuedSecret;
  readonly grant?: PrefixGrant | undefined;
}

export function sentChange(name: SentChange['name'], acknowledgedAt = Infinity): SentChange {
  return { name, acknowledgedAt };
}

export function issuedSecret(name: string, token: string, acknowledgedAt: number): IssuedSecret {
  return {
    name,
    principal: checkedPrincipal(token),
    creation: sentChange('creation', acknowledgedAt),
    withdrawals: [],
    expiries: [],
    acceptedBy: new Set(),
    refusedBy: new Set(),
  };
}

export function prefixGrant(prefix: string): PrefixGrant {
  return { prefix, withdrawals: [], refusedBy: new Set() };
}
