/** Option and result types of `store.auth`. */
import type { CallOptions, Key } from '../options.ts';

/** Key prefixes. The empty prefix covers all keys. In results, a prefix is a string if it is valid UTF-8. */
export interface Grants {
  readonly read: readonly Key[];
  readonly write: readonly Key[];
  /** Only in a role: operations per second, for each token on each node. Default: no limit. */
  readonly rate?: number | undefined;
}

export interface Role extends Grants {
  readonly name: string;
  /** `admin`, `monitor`, `join` and `backup` cannot be changed or deleted. */
  readonly builtIn: boolean;
}

export interface NewToken {
  /** Describes the holder in listings and the audit log. */
  readonly name: string;
  readonly roles: readonly string[];
  /** Time to live: a number of seconds, or a duration such as `30d`. Default: no expiry. */
  readonly ttl?: number | string | undefined;
}

export interface TokenInfo {
  /** Identifies the token without revealing it. */
  readonly id: string;
  readonly name: string;
  readonly roles: readonly string[];
  readonly createdAt: Date;
  readonly expiresAt: Date | undefined;
  /** Absent until the token is rotated. */
  readonly rotatedAt?: Date;
  /** When the last of the secrets that were replaced stops working. Present with `rotatedAt`. */
  readonly overlapEndsAt?: Date;
  /** Operations per second on each node: the lowest of its own limit and the rates of its roles. Absent if unlimited. */
  readonly rate?: number;
}

export interface LimitedToken extends TokenInfo {
  /** False if the responding node requires no tokens, and so ignores rates. */
  readonly enforced: boolean;
}

export interface CreatedToken extends Omit<TokenInfo, 'rate'> {
  /** The secret. The cluster cannot show it again. */
  readonly token: string;
}

export interface RotateOptions extends CallOptions {
  /** The lifetime of the new secret: seconds, or a duration such as `30d`. Default: that of the secret it replaces. */
  readonly ttl?: number | string | undefined;
  /** How much longer the earlier secrets work: seconds, a duration, or 0. Default: `1h`. */
  readonly overlap?: number | string | undefined;
}

export interface RevokeOptions extends CallOptions {
  /** Allows revoking the last admin token. */
  readonly force?: boolean;
}

/** The caller as a node sees it, with the grants of all its roles. */
export interface Principal extends Grants {
  /** The id of the token. Undefined for an anonymous caller. */
  readonly id: string | undefined;
  readonly name: string;
  readonly roles: readonly string[];
  readonly expiresAt: Date | undefined;
  /** Whether the responding node requires tokens. */
  readonly required: boolean;
}

export interface EnableAuthOptions extends CallOptions {
  /** Enables authentication although a member accepts plaintext. */
  readonly insecure?: boolean;
}

export interface AuthStatus {
  /** `enabling`: some members require tokens, and the others will as soon as they are reachable. */
  readonly state: 'disabled' | 'enabling' | 'enabled';
  /** `required` is null for an unreachable member. */
  readonly nodes: readonly {
    readonly nodeId: string;
    readonly reachable: boolean;
    readonly required: boolean | null;
  }[];
  /** Why authentication cannot be enabled now. */
  readonly blockers: readonly string[];
  /** Where members accept plaintext. Enabling then needs `insecure`. */
  readonly warnings: readonly string[];
}
