/**
 * Makes every authorization decision of a node. Nothing is cached across policies: each decision looks the principal up
 * in the current one, so a revocation also reaches requests that are still reading their body.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { redactTokens } from '../../../api/tokens.ts';
import type { PolicyCache } from '../../../cluster/auth/policy-cache.ts';
import {
  allRoles,
  emptyPolicy,
  indexBySecret,
  isBuiltIn,
  isExpired,
  type Policy,
  type TokenRecord,
} from '../../../cluster/map/policy.ts';
import type { Clock } from '../../../base/clock.ts';
import type { AccessKind, Authorize, KeyAccess, AccessBounds, Permission, Principal } from '../access.ts';
import { refusal, type Refusal } from '../refusal.ts';
import type { Actor, AuditLog } from './audit-log.ts';
import { GrantedRanges } from './key-ranges.ts';

export interface AccessControlPorts {
  readonly policy: Pick<PolicyCache, 'required' | 'current' | 'lastKnown' | 'follow' | 'onChange'>;
  readonly audit: AuditLog;
  readonly clock: Pick<Clock, 'wallMs'>;
}

interface KnownToken {
  readonly type: 'token';
  readonly record: TokenRecord;
  /** Built at first use, because most tokens are not used between two changes of the policy. */
  read?: GrantedRanges;
  write?: GrantedRanges;
}

const noToken = refusal('unauthenticated', 'This cluster requires a token. Send it as "Authorization: Bearer flt_…".');
const unknownToken = refusal('unauthenticated', 'The token is unknown to this cluster, revoked or expired.');
const expiredToken = refusal('unauthenticated', 'The token has expired. Ask an administrator for a new one.');
const stalePolicy = refusal(
  'auth_unavailable',
  'This node cannot confirm its tokens and roles with the metadata group. Try another node.',
);
const backupsOnly = refusal('forbidden', 'This token may only take backups.');
const ownBackupRole = refusal(
  'forbidden',
  'This request needs a token with the admin role. The cluster has a role of its own named backup, which grants only ' +
    'keys. Delete that role to get the built-in one.',
);
const shownCharactersMax = 100;

export class AccessControl implements KeyAccess {
  /** Counts requests by token validity, even while none is required. This shows when enabling is safe for clients. */
  readonly requests = { valid: 0, invalid: 0, none: 0, unverified: 0 };
  readonly #ports: AccessControlPorts;
  readonly #rechecks = new Set<() => void>();
  #indexed: Policy = emptyPolicy;
  #byHash = new Map<string, KnownToken>();

  constructor(ports: AccessControlPorts) {
    this.#ports = ports;
    ports.policy.onChange(() => {
      for (const recheck of this.#rechecks) recheck();
    });
  }

  get required(): boolean {
    return this.#ports.policy.required;
  }

  /** Like `check`, and counts the request. A protocol calls it once per request, before it reads the body. */
  checkAndCount(principal: Principal, permission: Permission, action: string): Refusal | undefined {
    const token = this.#identify(principal);
    if (token.type === 'token') this.requests.valid += 1;
    else this.requests[token === noToken ? 'none' : token === stalePolicy ? 'unverified' : 'invalid'] += 1;
    return this.required ? this.#audited(principal, action, this.#decide(principal, permission, token)) : undefined;
  }

  /** `action` names the request in the audit log. It must not contain client input. */
  check(principal: Principal, permission: Permission, action: string): Refusal | undefined {
    return this.required ? this.verify(principal, permission, action) : undefined;
  }

  /** Like `check`, even on a node that requires no tokens. */
  verify(principal: Principal, permission: Permission, action: string): Refusal | undefined {
    return this.#audited(principal, action, this.#decide(principal, permission));
  }

  /** The caller's token and the policy that it was found in, even on a node that requires no tokens. */
  lookUp(principal: Principal, action: string): { readonly token: TokenRecord; readonly policy: Policy } | Refusal {
    const token = this.#identify(principal);
    if (token.type === 'token') return { token: token.record, policy: this.#indexed };
    this.#audited(principal, action, token);
    return token;
  }

  /** For data that is omitted from a response instead of causing a refusal. */
  holds(principal: Principal, permission: Permission): boolean {
    return !this.required || this.#decide(principal, permission) === undefined;
  }

  readonly authorize: Authorize = (principal, kind, keys) => {
    if (!this.required) return undefined;
    const token = this.#identify(principal);
    if (token.type === 'refused') return this.#audited(principal, kind, token);
    return this.#grants(token, kind).covers(keys)
      ? undefined
      : this.#audited(principal, kind, outsideGrants(kind, keys));
  };

  authorizeSnapshot(principal: Principal, bounds: AccessBounds): Refusal | undefined {
    const token = this.required ? this.#identify(principal) : undefined;
    const mayRead = token?.type === 'token' && this.#grants(token, 'read').overlaps(bounds);
    return mayRead || this.holds(principal, 'backup') ? undefined : this.authorize(principal, 'read', bounds);
  }

  listsAsBackup(principal: Principal, bounds: AccessBounds): boolean {
    const token = this.required ? this.#identify(principal) : undefined;
    if (token?.type !== 'token' || this.#grants(token, 'read').covers(bounds)) return false;
    if (!this.holds(principal, 'backup')) return false;
    this.#ports.audit.change({ action: 'export', outcome: 'done', ...this.actorOf(principal) });
    return true;
  }

  onChange(recheck: () => void): () => void {
    this.#rechecks.add(recheck);
    return () => void this.#rechecks.delete(recheck);
  }

  actorOf({ id, tokenHash, address }: Principal): Actor {
    return { tokenId: id || undefined, tokenName: this.#byHash.get(tokenHash ?? '')?.record.name, address };
  }

  #grants(token: KnownToken, kind: AccessKind): GrantedRanges {
    return (token[kind] ??= new GrantedRanges(prefixesOf(this.#indexed, token.record.roles, kind)));
  }

  #decide(principal: Principal, permission: Permission, token = this.#identify(principal)): Refusal | undefined {
    if (token.type === 'token') return permit(token.record, permission, this.#indexed);
    if (token !== stalePolicy || (permission !== 'status' && permission !== 'monitor')) return token;
    // Status must stay available in an outage. An unknown token may just be new, so it is not reported as invalid.
    const record = this.#ports.policy.lastKnown.find(principal.tokenHash ?? '');
    if (record === undefined) return stalePolicy;
    return isExpired(record, this.#ports.clock.wallMs()) ? expiredToken : permit(record, permission, emptyPolicy);
  }

  #identify({ tokenHash }: Principal): KnownToken | Refusal {
    if (tokenHash === undefined) return noToken;
    const policy = this.#ports.policy.current();
    if (policy === undefined) {
      this.#ports.policy.follow();
      return stalePolicy;
    }
    if (policy !== this.#indexed) {
      this.#indexed = policy;
      this.#byHash = new Map(
        [...indexBySecret(policy.tokens)].map(([hash, record]) => [hash, { type: 'token', record }]),
      );
    }
    const token = this.#byHash.get(tokenHash);
    if (token === undefined) return unknownToken;
    return token.record.expiresAt !== 0 && isExpired(token.record, this.#ports.clock.wallMs()) ? expiredToken : token;
  }

  #audited(principal: Principal, action: string, refused: Refusal | undefined): Refusal | undefined {
    if (refused?.code === 'unauthenticated' || refused?.code === 'forbidden') {
      this.#ports.audit.refusal(refused.code, action, this.actorOf(principal));
    }
    return refused;
  }
}

/** The prefixes that the token's roles grant, without duplicates. */
export function prefixesOf(policy: Policy, roles: readonly string[], kind: AccessKind): Buffer[] {
  const prefixes = allRoles(policy).flatMap((role) => (roles.includes(role.name) ? role[kind] : []));
  return [...new Set(prefixes)].map((prefix) => Buffer.from(prefix, 'base64'));
}

function permit({ roles }: TokenRecord, permission: Permission, policy: Policy): Refusal | undefined {
  if (permission === 'token' || permission === 'status' || roles.includes('admin')) return undefined;
  if (permission === 'lease') {
    return roles.length === 1 && roles[0] === 'backup' && isBuiltIn(policy, 'backup') ? backupsOnly : undefined;
  }
  if (permission === 'backup' && !isBuiltIn(policy, 'backup')) return ownBackupRole;
  if (roles.includes(permission)) return undefined;
  return refusal('forbidden', `This request needs a token with the ${permission} role.`);
}

function outsideGrants(kind: AccessKind, keys: Uint8Array | AccessBounds): Refusal {
  const advice = 'GET /v1/auth/self lists its grants.';
  if (!(keys instanceof Uint8Array)) {
    return refusal('forbidden', `The token may not ${kind} this whole range. Use a prefix that it has. ${advice}`);
  }
  const text = redactTokens(asBuffer(keys).toString());
  const shown = text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}…` : text;
  return refusal('forbidden', `The token may not ${kind} the key ${JSON.stringify(shown)}. ${advice}`);
}
