/**
 * The families of the kind `loop`. Each has `clients` by library, which all offer the same calls, and `operations`.
 *
 * An operation gets a client and a row. It returns `call(caller)`, which checks what it reads, and may return
 * `verify()`, which checks afterwards that the writes took effect. One that times itself returns `run(seconds)` in
 * place of `call`.
 */
import { keyv, limiter, sessions } from './adapter-calls.js';
import { collections } from './collection-calls.js';
import { embedded, level } from './key-calls.js';
import { queue } from './queue-calls.js';

export const loops = { sessions, queue, 'embedded-queue': queue, collections, keyv, limiter, level, embedded };
