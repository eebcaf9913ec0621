/** The text of a bearer token, and the hash and id by which a cluster knows it. */
import { createHash, randomBytes } from 'node:crypto';

const tokenShape = /flt_[\w-]{43}/;
const wholeToken = new RegExp(`^${tokenShape.source}$`);
const anyToken = new RegExp(tokenShape, 'g');

/** `flt_` and 32 random bytes in base64url. The prefix lets secret scanners recognize it. */
export function newToken(): string {
  return `flt_${randomBytes(32).toString('base64url')}`;
}

export function isToken(text: string): boolean {
  return wholeToken.test(text);
}

/** SHA-256 in hex. A token has 256 random bits, so it needs neither a salt nor a slow hash. */
export function tokenHash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** The public name of a token: the first 16 digits of its hash. */
export function tokenIdOf(hash: string): string {
  return hash.slice(0, 16);
}

/** For messages that quote input, in case a token was pasted in the wrong place. */
export function redactTokens(text: string): string {
  return text.replaceAll(anyToken, 'flt_[redacted]');
}
