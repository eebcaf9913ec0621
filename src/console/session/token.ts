/**
 * The token is kept in the tab's sessionStorage and sent only in the Authorization header. Unlike a cookie, it is never
 * attached to a request that another site causes.
 */
import { pathPrefix } from '../base-url.ts';

/** One origin may serve several clusters under different prefixes. */
const storageKey = (): string => `flotilla.token${pathPrefix()}`;

type Listener = (reason: 'changed' | 'refused') => void;

let token = withStorage((storage) => storage.getItem(storageKey())) ?? undefined;
let listener: Listener | undefined;

export const currentToken = (): string | undefined => token;

export function onTokenChange(next: Listener): void {
  listener = next;
}

export function setToken(next: string | undefined, reason: 'changed' | 'refused' = 'changed'): void {
  token = next;
  withStorage((storage) =>
    next === undefined ? storage.removeItem(storageKey()) : storage.setItem(storageKey(), next),
  );
  listener?.(reason);
}

/** A late response to an earlier token must not end the current session. */
export function tokenRefused(refused: string): void {
  if (refused === token) setToken(undefined, 'refused');
}

/** Where the browser blocks storage, the token lasts until the page is reloaded. */
function withStorage<T>(use: (storage: Storage) => T): T | undefined {
  try {
    return use(sessionStorage);
  } catch {
    return undefined;
  }
}
