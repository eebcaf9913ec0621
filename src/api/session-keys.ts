/**
 * Idempotency keys that name a request of a client session: `flotilla-session:ID:SLOT:SEQUENCE[:POSITION]`.
 *
 * A node issues the id. With it a client opens any number of sessions, which it numbers with the slot. The position
 * selects one operation of a batch, so that it can be retried by itself.
 */

export interface SessionKey {
  /** The wall time in ms at which the id was issued. */
  readonly issuedAt: number;
  /** The random part of the id and the slot, as text. */
  readonly identity: string;
  readonly sequence: number;
  readonly position: number | undefined;
}

const pattern = /^flotilla-session:([0-9a-f]{12})([0-9a-f]{20}:[0-9]{1,9}):([0-9]{1,9})(?::([0-9]{1,3}))?$/;

/** 32 hexadecimal digits: the issue time, then ten random bytes. */
export function sessionId(issuedAt: number, random: Buffer): string {
  return issuedAt.toString(16).padStart(12, '0') + random.toString('hex');
}

export function sessionKey(id: string, slot: number, sequence: number): string {
  return `flotilla-session:${id}:${slot}:${sequence}`;
}

/** The key of one operation of the batch that was sent with the session key `key`. */
export function positionKey(key: string, position: number): string {
  return `${key}:${position}`;
}

/** Undefined for an ordinary idempotency key. */
export function parseSessionKey(text: string): SessionKey | undefined {
  const match = pattern.exec(text);
  if (match === null) return undefined;
  const [, time = '', identity = '', sequence, position] = match;
  return {
    issuedAt: Number.parseInt(time, 16),
    identity,
    sequence: Number(sequence),
    position: position === undefined ? undefined : Number(position),
  };
}
