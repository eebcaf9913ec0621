/** The oldest and the newest supported version of each library. */
import { createRequire } from 'node:module';
import type * as RateLimit from 'express-rate-limit';
import type expressSession from 'express-session';
import type Keyv from 'keyv';

// The ES module of Keyv 5.0.0 does not load.
const require = createRequire(import.meta.url);

export const packageNames = {
  'express-session': ['express-session-1.17', 'express-session'],
  'express-rate-limit': ['express-rate-limit-7.0', 'express-rate-limit'],
  keyv: ['keyv-5.0', 'keyv', 'keyv-6'],
};

export const loadSession = (name: string) => require(name) as typeof expressSession;
export const loadRateLimit = (name: string) => require(name) as typeof RateLimit;

/** Typed as Keyv 5.6, whose common methods are the same. */
export function loadKeyv(name: string): typeof Keyv {
  const loaded = require(name) as typeof Keyv & { default?: typeof Keyv };
  return loaded.default ?? loaded;
}
