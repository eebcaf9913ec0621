/**
 * The token is kept in the tab's sessionStorage and sent only in the Authorization header. Unlike a cookie, it is never
 * attached to a request that another site causes.
 *
 * A page serves one token. When the token ends, the page reloads, which discards whatever it has read, drafted or
 * started. No other module has to clean up.
 */
import { pathPrefix } from '../base-url.ts';
import { ignoreEarlierSignOuts } from './sign-outs.ts';
import { withStorage } from './storage.ts';

/** One origin may serve several clusters under different prefixes. */
const storageKey = (): string => `flotilla.token${pathPrefix()}`;
const storedToken = (): string | undefined =>
  withStorage('sessionStorage', (storage) => storage.getItem(storageKey())) ?? undefined;

let token = storedToken();
let hasEnded = false;
let onEnd: (() => void) | undefined;

export const currentToken = (): string | undefined => token;
export const hasSessionEnded = (): boolean => hasEnded;

export function startSession(next: string): void {
  token = next;
  ignoreEarlierSignOuts();
  withStorage('sessionStorage', (storage) => storage.setItem(storageKey(), next));
}

export function endSession(reason: 'signed-out' | 'refused'): void {
  withStorage('sessionStorage', (storage) => storage.removeItem(storageKey()));
  history.replaceState(reason, '');
  discardPage();
}

/** A late response must not end a session twice. */
export function tokenRefused(refused: string): void {
  if (refused === token) endSession('refused');
}

/** Whether the previous page ended because a node refused its token. Only the first call can return true. */
export function takeRefusal(): boolean {
  const wasRefused = history.state === 'refused';
  history.replaceState(null, '');
  return wasRefused;
}

/** `clear` empties the page, which stays visible until the node answers the reload. Call it before any rendering. */
export function guardSession(clear: () => void): void {
  onEnd = clear;
  // The user may have signed out or in while this page was in the back/forward cache.
  window.addEventListener('pageshow', ({ persisted }) => persisted && storedToken() !== token && discardPage());
  // Going to another fragment cancels a reload that is in flight.
  window.addEventListener('hashchange', () => hasEnded && location.reload());
}

function discardPage(): void {
  token = undefined;
  hasEnded = true;
  onEnd?.();
  location.reload();
}
