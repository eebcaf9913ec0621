/** Gives a token a new secret. Its id stays, and with it the leases and idempotency records that it owns. */
import { authLimits } from '../../../api/limits.ts';
import { idOf, isExpired, isLiveAdmin, secretsOf, type Policy, type TokenRecord } from '../../../cluster/map/policy.ts';
import { refusal, type Refusal } from '../refusal.ts';

export interface RotationRequest {
  /** The lifetime of the new secret. By default that of the secret which it replaces. */
  readonly ttlMs: number | undefined;
  /** How much longer the earlier secrets work, at most. */
  readonly overlapMs: number;
}

/** All earlier secrets get the overlap, so repeating a rotation whose response was lost spares the one in use. */
export function rotate(
  policy: Policy,
  token: TokenRecord,
  { hash, wallMs, ttlMs, overlapMs }: RotationRequest & { readonly hash: string; readonly wallMs: number },
): TokenRecord | Refusal {
  const admins = policy.tokens.filter((one) => isLiveAdmin(one, wallMs));
  if (overlapMs === 0 && admins.length === 1 && admins[0] === token) {
    const detail = 'This is the last admin token, so a lost response would lock you out.';
    return refusal('change_refused', `${detail} Allow an overlap, or create another admin token first.`);
  }
  const lifetimeMs = ttlMs ?? lifetimeOf(token);
  const overlapEnd = wallMs + Math.min(overlapMs, lifetimeMs);
  const previous = secretsOf(token)
    .map((secret) => ({ hash: secret.hash, expiresAt: Math.min(secret.expiresAt || Infinity, overlapEnd) }))
    .filter((secret) => !isExpired(secret, wallMs));
  if (previous.length > authLimits.previousSecretsMax) {
    const detail = `${authLimits.previousSecretsMax} earlier secrets of this token still work.`;
    return refusal('change_refused', `${detail} Wait until one expires, or end them all with an overlap of 0.`);
  }
  const expiresAt = lifetimeMs === Infinity ? 0 : wallMs + lifetimeMs;
  return { ...token, hash, expiresAt, rotation: { id: idOf(token), at: wallMs, previous } };
}

function lifetimeOf({ expiresAt, createdAt, rotation }: TokenRecord): number {
  return expiresAt === 0 ? Infinity : expiresAt - (rotation?.at ?? createdAt);
}
