/**
 * Tells the origin's other tabs of a sign-out, because each has its own copy of the token. An open page gets a message.
 * A tab that shows another page finds a record in localStorage when it returns. The record holds only the token's id.
 */
import { withStorage } from './storage.ts';

const channel = new BroadcastChannel('flotilla.sign-out');
/** In localStorage: when each token was last signed out. In sessionStorage: the same, as this tab knew it at its sign-in. */
const storageKey = 'flotilla.sign-outs';

export function announceSignOut(tokenId: string): void {
  const record = JSON.stringify({ ...signOutsIn('localStorage'), [tokenId]: Date.now() });
  withStorage('localStorage', (storage) => storage.setItem(storageKey, record));
  channel.postMessage(tokenId);
}

/** Replaces the previous listener. */
export function onSignOutElsewhere(listener: (tokenId: unknown) => void): void {
  channel.onmessage = ({ data }) => listener(data);
}

/** Call it at a sign-in, which earlier sign-outs do not end. */
export function ignoreEarlierSignOuts(): void {
  withStorage('sessionStorage', (storage) => storage.setItem(storageKey, JSON.stringify(signOutsIn('localStorage'))));
}

/** Whether some tab has signed the token out since this one signed in. */
export function wasSignedOut(tokenId: string): boolean {
  const last = signOutsIn('localStorage')[tokenId];
  return last !== undefined && last !== signOutsIn('sessionStorage')[tokenId];
}

function signOutsIn(name: 'localStorage' | 'sessionStorage'): Readonly<Record<string, number>> {
  return (
    withStorage(name, (storage) => JSON.parse(storage.getItem(storageKey) ?? '{}') as Record<string, number>) ?? {}
  );
}
