/** The bodies of the lock routes. */
import { count, duration, flag, list, name, object, text } from './schema-parts.ts';

export const lockRequestSchemas = {
  acquireLock: object({}, { lease: text, ttl: duration, value: text, wait: duration, stay: flag }),
};

const holder = object({ token: count, lease: text, key: name, value: text });
const lock = object({ name, holder: { oneOf: [holder, { type: 'null' }] }, waiters: count });

export const lockSchemas = {
  lockGrant: object({ name, token: count, lease: name, ttlMs: count, key: name }),
  lock,
  locks: object({ locks: list(lock) }, { cursor: name }),
};
