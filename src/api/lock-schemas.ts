/** The bodies of the lock routes. */
import { count, list, name, object, text, type JsonSchema } from './schema-parts.ts';

export interface LockRequestBodies {
  readonly acquireLock: {
    readonly lease?: string;
    readonly ttl?: string | number;
    readonly value?: string;
    readonly wait?: string | number;
    readonly stay?: boolean;
  };
}

const duration = { type: ['string', 'number'] } as const;

export const lockRequestSchemas = {
  acquireLock: object({}, { lease: text, ttl: duration, value: text, wait: duration, stay: { type: 'boolean' } }),
} as const satisfies Record<keyof LockRequestBodies, JsonSchema>;

const holder = object({ token: count, lease: text, key: name, value: text });
const lock = object({ name, holder: { oneOf: [holder, { type: 'null' }] }, waiters: count });

export const lockSchemas = {
  lockGrant: object({ name, token: count, lease: name, ttlMs: count, key: name }),
  lock,
  locks: object({ locks: list(lock) }, { cursor: name }),
} as const satisfies Record<string, JsonSchema>;
