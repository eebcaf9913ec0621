/** The vocabulary of authorization. `auth/access-control.ts` makes the decisions. */
import { idOfSecret, isToken, tokenHash } from '../../api/tokens.ts';
import type { Refusal } from './refusal.ts';

/**
 * The credentials that a caller presented. Their validity is looked up at each decision, so a protocol can keep a
 * principal for as long as a connection presents the same token.
 */
export interface Principal {
  /** Undefined without a token. */
  readonly tokenHash: string | undefined;
  /**
   * The token's id, or empty. It owns leases and scopes idempotency records. It is the same for all secrets of a token
   * and does not depend on whether tokens are required, so a retry finds its record across a rotation or enabling.
   */
  readonly id: string;
  /** The client's network address, for the audit log. */
  readonly address: string | undefined;
}

export const anonymous: Principal = { tokenHash: undefined, id: '', address: undefined };

/** Anything but a Flotilla token is ignored: a proxy in front of an open cluster may forward its own credentials. */
export function principalOf(token: string | undefined, address?: string): Principal {
  if (token === undefined || !isToken(token)) return { ...anonymous, address };
  const hash = tokenHash(token);
  return { tokenHash: hash, id: idOfSecret(token, hash), address };
}

/**
 * What an operation needs apart from keys: any valid token, or a built-in role. `admin` includes the others. `lease` is
 * any token except one that may only take backups.
 *
 * `status` is any valid token, too. It and `monitor` are also granted by a policy that is too old for anything else, so
 * they must not guard a request that reveals a key or a value, or changes anything.
 */
export type Permission = 'token' | 'lease' | 'status' | 'monitor' | 'join' | 'backup' | 'admin';

export type AccessKind = 'read' | 'write';

/** The keys with `from` <= key < `to` in byte order. Without `to` there is no upper bound. */
export interface AccessBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
}

/** Returns undefined if the access is allowed. It runs on the single-key hot path. */
export type Authorize = (
  principal: Principal,
  kind: AccessKind,
  keys: Uint8Array | AccessBounds,
) => Refusal | undefined;

/** The checks that `KvService` makes before it sends anything. */
export interface KeyAccess {
  readonly authorize: Authorize;
  /** Returns undefined if the principal has the permission. `action` names the request in the audit log. */
  check(principal: Principal, permission: Permission, action: string): Refusal | undefined;
  /** Like `check`, without the audit log. */
  holds(principal: Principal, permission: Permission): boolean;
  /** A snapshot shows nothing by itself, so this needs only one readable key in `bounds`, or the backup role. */
  authorizeSnapshot(principal: Principal, bounds: AccessBounds): Refusal | undefined;
  /** Whether only its backup role lets the principal list these keys of a snapshot. If so, the read is audited. */
  listsAsBackup(principal: Principal, bounds: AccessBounds): boolean;
  /** Calls `recheck` whenever a decision may have changed, until the returned function is called. */
  onChange(recheck: () => void): () => void;
}

/** For the simulator and tests. */
export const allowAll: KeyAccess = {
  authorize: () => undefined,
  check: () => undefined,
  holds: () => true,
  authorizeSnapshot: () => undefined,
  listsAsBackup: () => false,
  onChange: () => () => undefined,
};
