/**
 * The tokens of the last policy that this node confirmed, however long ago and across restarts. They authorize only
 * status and metrics, which operators need most while no policy can be confirmed.
 *
 * Safety: they are stored before the node acts on a new policy, so a restart never revives a token that the node knew
 * to be revoked. The local replica of the metadata group could not ensure that, and not every node has one.
 */
import type { KnownTokensStore } from '../../core/ports/storage.ts';
import type { AuthStats } from '../admin/node-stats.ts';
import { decodeToken, idOf, indexBySecret, isExpired, type TokenRecord } from '../map/policy.ts';

/** Bounds the series of the expiry metric. */
const expiringTokensMax = 50;

export class KnownTokens {
  readonly #store: KnownTokensStore | undefined;
  #tokens: readonly TokenRecord[] = [];
  #byHash: ReadonlyMap<string, TokenRecord> | undefined;

  constructor(store: KnownTokensStore | undefined) {
    this.#store = store;
    const stored = store?.load();
    if (Array.isArray(stored)) this.#tokens = stored.flatMap((token) => decodeToken(token) ?? []);
  }

  replace(tokens: readonly TokenRecord[]): void {
    if (tokens === this.#tokens) return;
    if (JSON.stringify(tokens) !== JSON.stringify(this.#tokens)) this.#store?.save(tokens);
    this.#tokens = tokens;
    this.#byHash = undefined;
  }

  /** The token may have expired. */
  find(hash: string): TokenRecord | undefined {
    this.#byHash ??= indexBySecret(this.#tokens);
    return this.#byHash.get(hash);
  }

  /** Admin tokens come first, so that many short-lived tokens cannot hide one. */
  expiry(wallMs: number): Omit<AuthStats, 'required'> {
    const live = this.#tokens
      .filter((token) => !isExpired(token, wallMs))
      .map((token) => ({ id: idOf(token), admin: token.roles.includes('admin'), expiresAtMs: token.expiresAt }));
    const expiring = live
      .filter(({ expiresAtMs }) => expiresAtMs !== 0)
      .sort((one, other) => Number(other.admin) - Number(one.admin) || one.expiresAtMs - other.expiresAtMs);
    return { adminTokens: live.filter(({ admin }) => admin).length, expiring: expiring.slice(0, expiringTokensMax) };
  }
}
