/** Issues session ids, and checks those that requests carry. `kv/sessions.ts` explains sessions. */
import { randomBytes } from 'node:crypto';
import { parseSessionKey, sessionId } from '../api/session-keys.ts';
import { featureRefusal } from '../base/feature-levels.ts';
import { sessionUseMsMax } from '../kv/sessions.ts';
import type { ServicePorts } from './backend.ts';
import { refusal, type Refusal } from './refusal.ts';

export interface IssuedSession {
  readonly type: 'session';
  readonly id: string;
  /** How long a client may start new requests under this id. */
  readonly ttlMs: number;
}

/** How far the clock of the node that issued an id may be ahead of this one's. */
const clockSkewMsMax = 30_000;

/** Stores nothing: a partition creates a session's record with its first write. */
export function issueSession({ backend, clock }: ServicePorts): IssuedSession | Refusal {
  const refused = featureRefusal('sessions', backend.activeLevel());
  if (refused !== undefined) return refusal(refused.code, refused.detail);
  return { type: 'session', id: sessionId(Math.floor(clock.wallMs()), randomBytes(10)), ttlMs: sessionUseMsMax };
}

/**
 * Safety: an older node would treat a session's request as an ordinary one, and its state would diverge. An id from the
 * future would, once its record is removed, raise the horizon above everyone else's.
 */
export function checkSession(
  { backend, clock }: ServicePorts,
  idempotencyKey: string | undefined,
): Refusal | undefined {
  const key = idempotencyKey === undefined ? undefined : parseSessionKey(idempotencyKey);
  if (key === undefined) return undefined;
  const refused = featureRefusal('sessions', backend.activeLevel());
  if (refused?.code === 'no_leader') return refusal(refused.code, refused.detail);
  if (refused !== undefined) return refusal('session_expired', refused.detail);
  if (key.issuedAt <= clock.wallMs() + clockSkewMsMax) return undefined;
  return refusal('session_expired', "The session id is ahead of this node's clock. Synchronize the nodes' clocks.");
}
