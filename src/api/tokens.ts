/** The text of a bearer token, and the hash and id by which a cluster knows it. */
import { createHash, randomBytes } from 'node:crypto';

const tokenShape = /flt_[\w-]{43}/;
const wholeToken = new RegExp(`^${tokenShape.source}$`);
const anyToken = new RegExp(tokenShape, 'g');

/** Returns `count` unpredictable bytes. */
export type SecretBytes = (count: number) => Buffer;

/** `flt_` and 32 random bytes in base64url. The prefix lets secret scanners recognize it. */
export function newToken(secretBytes: SecretBytes = randomBytes): string {
  return `flt_${secretBytes(32).toString('base64url')}`;
}

/**
 * A further secret for the token `id`, as long as any other: `flt_`, the id, `_` and 156 random bits. Because it names
 * its token, a node knows the owner of a lease or a retry without a lookup, even while it requires no tokens.
 */
export function newSecretOf(id: string, secretBytes: SecretBytes = randomBytes): string {
  return `flt_${id}_${secretBytes(20).toString('base64url').slice(0, 26)}`;
}

/**
 * The id of the token that `secret` claims to belong to. The claim cannot be forged, because the cluster knows the hash
 * of the whole text. A secret from `newToken` looks like one from `newSecretOf` with a probability of 2^-38.
 */
export function idOfSecret(secret: string, hash: string = tokenHash(secret)): string {
  return /^flt_([0-9a-f]{16})_/.exec(secret)?.[1] ?? tokenIdOf(hash);
}

export function isToken(text: string): boolean {
  return wholeToken.test(text);
}

/** SHA-256 in hex. A token has at least 156 random bits, so it needs neither a salt nor a slow hash. */
export function tokenHash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** The public name of a token: the first 16 digits of the hash of its first secret. */
export function tokenIdOf(hash: string): string {
  return hash.slice(0, 16);
}

/** For messages that quote input, in case a token was pasted in the wrong place. */
export function redactTokens(text: string): string {
  return text.replaceAll(anyToken, 'flt_[redacted]');
}
