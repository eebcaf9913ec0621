/** Tells the origin's other tabs of a sign-out, because a duplicated tab has its own copy of the token. */
const channel = new BroadcastChannel('flotilla.sign-out');

export const announceSignOut = (tokenId: string): void => channel.postMessage(tokenId);

/** Replaces the previous listener. */
export function onSignOutElsewhere(listener: (tokenId: unknown) => void): void {
  channel.onmessage = ({ data }) => listener(data);
}
