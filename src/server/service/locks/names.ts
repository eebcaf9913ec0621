/** How locks appear among the keys: the contender with lease L for the lock N has the key `locks/{N}/L`. */
import { isUtf8 } from 'node:buffer';
import { refusal, type Refusal } from '../refusal.ts';

const opening = 'locks/{';
/** Ends the name within a key. */
export const closing = Buffer.from('}/');
const leaseIdBytesMax = 26;

/** The prefix of the keys of all locks whose names start with `namePrefix`. */
export function namesPrefix(namePrefix: string): Buffer {
  return Buffer.from(opening + namePrefix);
}

/** The prefix of one lock's keys. The name is their hash tag, so they share a partition. */
export function lockPrefix(name: string): Buffer {
  return Buffer.concat([namesPrefix(name), closing]);
}

export function contenderKey(name: string, lease: string): Buffer {
  return Buffer.concat([lockPrefix(name), Buffer.from(lease)]);
}

/** The inverse of `lockPrefix`. Undefined if no valid name has this prefix. */
export function nameOf(prefix: Buffer): string | undefined {
  const bytes = prefix.subarray(opening.length, -closing.length);
  const name = bytes.toString();
  return isUtf8(bytes) && checkName(name, Infinity) === undefined ? name : undefined;
}

export function checkName(name: string, keyBytesMax: number): Refusal | undefined {
  if (name === '')
    return refusal('invalid_key', 'The name of the lock is empty. Pass a name of at least one character.');
  if (/[{}]/.test(name)) return refusal('invalid_key', 'The name of a lock must not contain "{" or "}".');
  const [bytes, bytesMax] = [Buffer.byteLength(name), keyBytesMax - opening.length - closing.length - leaseIdBytesMax];
  if (bytes <= bytesMax) return undefined;
  return refusal('invalid_key', `The name of the lock has ${bytes} bytes; at most ${bytesMax} are allowed.`);
}
