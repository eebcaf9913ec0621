/** The caller to whom the scheduler charges work. It decides only when work starts, never whether it is allowed. */

/** Owners share a node equally. The clients of an owner share its part, and the connections of a client share theirs. */
export interface Account {
  /** The id of a valid token, or else the network address. */
  readonly owner: string;
  /** The id that a client library sends. Empty for all other requests of the owner. */
  readonly client: string;
  readonly connection: string;
}

/** Pays for a node's own work, and for that of a peer that names no caller. */
export const nodeAccount: Account = { owner: '', client: '', connection: '' };

const nameLengthMax = 128;

/** The form in a peer call. */
export function encodeAccount({ owner, client, connection }: Account): readonly string[] {
  return [owner, client, connection];
}

export function decodeAccount(encoded: unknown): Account | undefined {
  if (!Array.isArray(encoded)) return undefined;
  const [owner, client, connection] = encoded as unknown[];
  return isName(owner) && isName(client) && isName(connection) ? { owner, client, connection } : undefined;
}

function isName(name: unknown): name is string {
  return typeof name === 'string' && name.length <= nameLengthMax;
}
