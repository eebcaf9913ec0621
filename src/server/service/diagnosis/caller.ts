/** The sender of a request, as reports and logs name it. */

/** An unknown part is empty. */
export interface CallerId {
  /** Where tokens are required, only that of a valid token. */
  readonly tokenId: string;
  readonly address: string;
  /** The client chooses it, so it proves nothing. */
  readonly client: string;
}

/** The owner of the caller's account in the scheduler. */
export function ownerOf({ tokenId, address }: CallerId): string {
  return tokenId === '' ? address : tokenId;
}

/** The part of a client's name before a colon, where the client library names its script. Empty without a colon. */
export function programOf({ client }: CallerId): string {
  return client.slice(0, Math.max(0, client.indexOf(':')));
}

/** Differs between callers, because no part contains a space. */
export function callerText({ tokenId, address, client }: CallerId): string {
  return `${tokenId} ${address} ${client}`;
}
